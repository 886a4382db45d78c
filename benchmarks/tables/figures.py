"""Runs a load generator, and keeps what it and the servers achieved and used."""

import json
import subprocess
import sys
import time
from bisect import bisect
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import mean, median
from typing import Any, Self

from usage import cpu_seconds, disk_read_bytes, file_reads

SAMPLE_SECONDS = 0.05


@dataclass(frozen=True)
class Settings:
    tidemark: Path
    engine: str
    directory: Path
    runs: int
    seconds: int

    def load(self, work: str, clients: int, batch: int = 1, warm_up: int = 1) -> list[str]:
        """The flags that both load generators take."""
        return [
            f"--work={work}",
            f"--clients={clients}",
            *([f"--batch={batch}"] if batch > 1 else []),
            f"--seconds={self.seconds}",
            f"--warm-up={warm_up}",
        ]


@dataclass(frozen=True)
class Run:
    per_second: float
    """Events saved, or reads answered."""
    requests_per_second: float
    """Also those in conflict."""
    p50_ms: float
    p99_ms: float
    cpu_us: float
    """Of the servers and the generator together, for each request."""
    server_cpu_us: float
    client_cpu_us: float
    file_reads: float
    """Of the servers, for each request."""
    disk_read_bytes: float
    fsync_ms: float | None


def observe(generator: subprocess.Popen[bytes], servers: Sequence[int]) -> Run:
    """Waits for a generator that prints the JSON of `tidemark bench`."""
    moments, used = [], []
    while generator.poll() is None:
        with suppress(FileNotFoundError, ProcessLookupError, PermissionError):
            used.append((cpu_seconds([generator.pid]), cpu_seconds(servers), file_reads(servers), disk_read_bytes(servers)))
            moments.append(time.time())
        time.sleep(SAMPLE_SECONDS)
    printed = generator.communicate()[0]
    if generator.returncode != 0:
        sys.exit(f"{generator.args!r} ended with {generator.returncode}")
    report = json.loads(printed)
    if report["errors"]:
        sys.exit(f"{generator.args!r} had {report['errors']} errors")
    first = bisect(moments, report["began_unix_seconds"])
    last = bisect(moments, report["began_unix_seconds"] + report["seconds"]) - 1
    requests = report["operations"] / report["seconds"]
    sampled = requests * (moments[last] - moments[first])
    client, server, reads, from_disk = ((end - start) / sampled for start, end in zip(used[first], used[last], strict=True))
    return Run(
        per_second=report["events_per_second"],
        requests_per_second=requests,
        p50_ms=report["p50_ms"],
        p99_ms=report["p99_ms"],
        cpu_us=(client + server) * 1e6,
        server_cpu_us=server * 1e6,
        client_cpu_us=client * 1e6,
        file_reads=reads,
        disk_read_bytes=from_disk,
        fsync_ms=report.get("fsync_p50_ms"),
    )


class Runs:
    """All runs of a table, by cell. A run is any object whose attributes are figures."""

    def __init__(self) -> None:
        self.cells: dict[Hashable, list[object]] = defaultdict(list)

    def take_turns(self, turns: int, cells: Mapping[Any, Callable[[], object]]) -> Self:
        """Each turn runs every cell once, so that a busy host slows all of them alike."""
        for _ in range(turns):
            for cell, run in cells.items():
                self.add(cell, run())
        return self

    def add(self, cell: Hashable, run: object) -> None:
        self.cells[cell].append(run)
        figures = (f"{name} {value:,.2f}" for name, value in vars(run).items() if value is not None)
        progress(f"{cell}: {', '.join(figures)}")

    def figures(self, cell: Hashable, figure: str) -> list[float]:
        return [getattr(run, figure) for run in self.cells[cell]]

    def median(self, cell: Hashable, figure: str = "per_second") -> float:
        return median(self.figures(cell, figure))

    def shown(self, cell: Hashable) -> str:
        return f"{self.median(cell):,.0f}" if cell in self.cells else "–"

    def ratios(self, cell: Hashable, other: Hashable, figure: str) -> list[float]:
        return [one / two for one, two in zip(self.figures(cell, figure), self.figures(other, figure), strict=True)]

    def ratio(self, cell: Hashable, other: Hashable, figure: str = "requests_per_second") -> str:
        """The median of the turns."""
        return f"{median(self.ratios(cell, other, figure)):.2f}" if cell in self.cells and other in self.cells else "–"

    def spread(self, cell: Hashable, other: Hashable, figure: str) -> str:
        ratios = self.ratios(cell, other, figure)
        return f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"

    def fsync(self) -> str:
        probes = [probe for runs in self.cells.values() for run in runs if (probe := getattr(run, "fsync_ms", None))]
        return f"An fsync took {median(probes):.2f} ms ({min(probes):.2f} to {max(probes):.2f})."


@dataclass(frozen=True)
class Timed:
    seconds: float


def repeated(settings: Settings, seconds_of_one: Callable[[], float]) -> Timed:
    """The mean time of work that is too short for a run, which it repeats until the run is over."""
    end, times = time.monotonic() + settings.seconds, [seconds_of_one()]
    while time.monotonic() < end:
        times.append(seconds_of_one())
    return Timed(mean(times))


def progress(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


def print_table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
    for row in (head, ["---"] * len(head), *rows):
        print(f"| {' | '.join(row)} |")
    print(flush=True)


def event_count(text: str) -> int:
    """Also as 1e7."""
    return int(float(text))
