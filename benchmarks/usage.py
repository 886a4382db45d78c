"""What processes use, as Linux tells it."""

import os
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

MIB = 1 << 20
QUIET_SECONDS = 0.25


def cpu_seconds(pids: Sequence[int]) -> float:
    fields = (Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids)
    return sum(int(own[11]) + int(own[12]) for own in fields) / os.sysconf("SC_CLK_TCK")


def _io_count(pids: Sequence[int], name: str) -> int:
    lines = (line.split(": ") for pid in pids for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return sum(int(count) for own_name, count in lines if own_name == name)


def file_reads(pids: Sequence[int]) -> int:
    """Calls that read, also from the page cache. Those that receive from sockets are not among them."""
    return _io_count(pids, "syscr")


def disk_read_bytes(pids: Sequence[int]) -> int:
    """What the page cache did not have."""
    return _io_count(pids, "read_bytes")


def maps_files_of(pid: int, directory: Path) -> bool:
    return f" {directory}/" in Path(f"/proc/{pid}/maps").read_text()


def memory_mib(pid: int) -> float:
    """Resident memory, without the pages of files."""
    lines = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return int(lines["RssAnon"].split()[0]) / 1024


def descriptors(pid: int) -> int:
    return len(os.listdir(f"/proc/{pid}/fd"))


def disk_bytes(directory: Path) -> int:
    total = 0
    for path in directory.rglob("*"):
        # A running node removes files.
        with suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


def wait_until_quiet(pids: Sequence[int]) -> None:
    """Waits for the end of flushes and compactions, which would disturb the next run."""
    while True:
        before = cpu_seconds(pids)
        time.sleep(QUIET_SECONDS)
        if cpu_seconds(pids) - before <= 0.1 * QUIET_SECONDS * len(pids):
            return
