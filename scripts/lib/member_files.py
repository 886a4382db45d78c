"""Looks into the files of a member, also where RocksDB has compressed or shortened what they hold."""

import os
import re
import subprocess
import tempfile
from collections.abc import Collection
from functools import cache
from pathlib import Path

from client_folders import ROOT

SST_DUMP = '#include "rocksdb/sst_dump_tool.h"\nint main(int n, char **a) { return rocksdb::SSTDumpTool().Run(n, a); }'


@cache
def sst_dump() -> Path:
    """RocksDB's tool. It is compiled once, and kept beside the prebuilt library."""
    library = Path(subprocess.check_output([ROOT / "scripts/setup/rocksdb-prebuilt.sh"], text=True).strip())
    prefix = library.parent
    program = prefix / "tidemark-sst-dump"
    if not program.exists():
        with tempfile.TemporaryDirectory(dir=prefix) as stage:
            words = ["c++", "-std=c++20", f"-I{prefix}/include", "-xc++", "-", "-xnone", f"-L{library}", "-lrocksdb"]
            words += [f"{prefix}/lib/liblz4.so", f"-Wl,-rpath,{prefix}/lib", f"-o{stage}/sst_dump"]
            # GNU ld 2.40 relaxes calls in this library to wrong addresses.
            subprocess.run([*words, "-Wl,--no-relax"], input=SST_DUMP, text=True, check=True)
            Path(stage, "sst_dump").rename(program)
    return program


def properties(table: Path) -> str:
    return subprocess.check_output([sst_dump(), f"--file={table}", "--show_properties"], text=True, errors="replace")


def is_compressed(table: Path) -> bool:
    """With zstd, which has the number 7 among the algorithms. Younger files have LZ4."""
    return re.search(r"compression algo: (ZSTD|\w+;(..)*07)", properties(table)) is not None


def rows(table: Path) -> bytes:
    """All versions of all rows, in hexadecimal. As text, a key would end at its first zero byte."""
    words = [str(sst_dump()), f"--file={table}", "--command=scan", "--output_hex"]
    ended = subprocess.run(words, capture_output=True, check=True)
    assert b" => " in ended.stdout and not ended.stderr, f"{table} cannot be read: {ended.stderr!r}"
    return ended.stdout


def matches(content: bytes, wanted: Collection[str]) -> set[str]:
    """grep looks for thousands of strings in one pass."""
    with tempfile.NamedTemporaryFile("w") as patterns:
        patterns.write("\n".join(wanted))
        patterns.flush()
        words = ["grep", "--text", "--only-matching", "--fixed-strings", f"--file={patterns.name}"]
        ended = subprocess.run(words, input=content, capture_output=True, env=os.environ | {"LC_ALL": "C"}, check=False)
    assert ended.returncode in (0, 1), ended.stderr
    return set(ended.stdout.decode().splitlines())


def files_with(directory: Path, secrets: Collection[str]) -> dict[Path, set[str]]:
    """The files of a stopped member that have some of the secrets, in their bytes or in their rows."""
    spellings = {spelling: secret for secret in secrets for spelling in (secret, secret.encode().hex().upper())}
    found = {}
    for path in sorted(directory.rglob("*")):
        if not path.is_file() or path.name == "reserve":
            continue
        content = path.read_bytes()
        if path.suffix == ".sst":
            content += rows(path)
        if spelled := matches(content, spellings):
            found[path] = {spellings[spelling] for spelling in spelled}
    return found
