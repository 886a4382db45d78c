"""Launchers that run a server as if its disk were a cloud volume. slow_disk.c tells how."""

import json
import zlib
from pathlib import Path

from .other_stores import output

SWITCH = "reads-are-slow"
"""Reads are delayed once the server's working directory has this file, so it can start and warm up at full speed."""


def with_slow_syncs(program: Path, directory: Path) -> Path:
    return launcher(program, directory / "slow-syncs")


def with_slow_reads(program: Path, directory: Path) -> Path:
    return launcher(program, directory / "slow-reads", f"-DREADS_ONCE_THERE_IS={json.dumps(SWITCH)}")


def launcher(program: Path, directory: Path, *definitions: str) -> Path:
    # Two builds may have the same name.
    built = directory / f"{program.name}-{zlib.crc32(bytes(program)):08x}"
    if not built.exists():
        directory.mkdir(exist_ok=True)
        source = Path(__file__).with_name("slow_disk.c")
        output("cc", "-O2", f"-DPROGRAM={json.dumps(str(program))}", *definitions, "-o", built, source)
    return built
