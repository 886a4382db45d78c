"""What one operation costs the nodes and its command, while orders arrive."""

import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from shop import Shop
from usage import MIB, cpu_seconds, memory_mib

SAMPLE_SECONDS = 0.25


@dataclass(frozen=True)
class Cost:
    seconds: float
    cpu_seconds: float
    """Of the nodes."""
    written_mib: float
    disk_mib: float
    """The peak of the largest database, with its checkpoints."""
    memory_mib: float
    """The peak of the largest process."""
    p99_ms: float | None


def evict(directory: Path) -> None:
    os.sync()
    for path in directory.rglob("*"):
        # A running node removes files.
        with suppress(FileNotFoundError, IsADirectoryError), path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def linked_mib(directory: Path) -> float:
    """Counts a file with several names once."""
    sizes = {}
    for folder, _, names in os.walk(directory):
        for name in names:
            with suppress(FileNotFoundError):
                found = os.stat(f"{folder}/{name}")
                sizes[found.st_ino] = found.st_blocks * 512
    return sum(sizes.values()) / MIB


def used(pid: int) -> tuple[float, float]:
    """Processor seconds, and MiB passed to `write`. The count for the disk would have a whole large page for each synced append."""
    counts = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
    return cpu_seconds([pid]), int(counts["wchar"]) / MIB


def watch(shop: Shop, operation: Callable[[], object]) -> Cost:
    first = {node.pid: used(node.pid) for node in shop.nodes.values()}
    last, disk, memory, began = dict(first), 0.0, 0.0, time.monotonic()
    with ThreadPoolExecutor() as threads:
        ended, is_over = threads.submit(lambda: (operation(), time.monotonic())[1]), False
        while not is_over:
            is_over = not wait([ended], SAMPLE_SECONDS).not_done
            disk = max(disk, *map(linked_mib, shop.directory.glob("*/kv")))
            for node in list(shop.nodes.values()):
                with suppress(FileNotFoundError, ProcessLookupError, KeyError):
                    last[node.pid], memory = used(node.pid), max(memory, memory_mib(node.pid))
    cpu, written = (sum(last[pid][at] - first.get(pid, (0, 0))[at] for pid in last) for at in (0, 1))
    return Cost(ended.result() - began, cpu, written, disk, memory, None)


def cold(shop: Shop, operation: Callable[[], object], rate: int = 0) -> Cost:
    """With the files evicted from the page cache, and with `rate` orders a second meanwhile."""
    evict(shop.directory)
    if not rate:
        return watch(shop, operation)
    with shop.load(f"--rate={rate}") as report:
        time.sleep(1)
        cost = watch(shop, operation)
    if report["errors"]:
        raise SystemExit(f"{report['errors']} appends failed")
    return replace(cost, p99_ms=report["p99_ms"])
