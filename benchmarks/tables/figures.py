"""Runs a load generator, and keeps what it and the servers achieved and used."""

import json
import subprocess
import sys
import time
from bisect import bisect
from collections import defaultdict
from collections.abc import Hashable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from .usage import cpu_seconds

SAMPLE_SECONDS = 0.05


@dataclass(frozen=True)
class Settings:
    tidemark: Path
    engine: str
    directory: Path
    runs: int
    seconds: int

    def load(self, work: str, clients: int, batch: int = 1) -> list[str]:
        """The flags that both load generators take."""
        return [
            f"--work={work}",
            f"--clients={clients}",
            f"--batch={batch}",
            f"--seconds={self.seconds}",
            "--warm-up=1",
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
    fsync_ms: float | None


def observe(generator: subprocess.Popen[bytes], servers: Sequence[int]) -> Run:
    """Waits for a generator that prints the JSON of `tidemark bench`."""
    moments, used = [], []
    while generator.poll() is None:
        with suppress(FileNotFoundError, ProcessLookupError):
            used.append((cpu_seconds([generator.pid]), cpu_seconds(servers)))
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
    client, server = ((end - start) * 1e6 / sampled for start, end in zip(used[first], used[last], strict=True))
    latencies = report["p50_ms"], report["p99_ms"]
    return Run(report["events_per_second"], requests, *latencies, client + server, server, report.get("fsync_p50_ms"))


class Runs:
    """All runs of a table, by cell."""

    def __init__(self) -> None:
        self.cells: dict[Hashable, list[Run]] = defaultdict(list)

    def add(self, cell: Hashable, run: Run) -> None:
        self.cells[cell].append(run)
        progress(f"{cell}: {run.per_second:,.0f}/s, {run.cpu_us:.0f} µs, p50 {run.p50_ms:.2f} ms")

    def median(self, cell: Hashable, figure: str = "per_second") -> float:
        return float(median(getattr(run, figure) for run in self.cells[cell]))

    def shown(self, cell: Hashable) -> str:
        """The rate, and the processor time of a request."""
        return f"{self.median(cell):,.0f} ({self.median(cell, 'cpu_us'):,.0f} µs)" if cell in self.cells else "–"

    def ratio(self, cell: Hashable, other: Hashable, figure: str = "requests_per_second") -> str:
        """The median of the turns."""
        if cell not in self.cells or other not in self.cells:
            return "–"
        pairs = zip(self.cells[cell], self.cells[other], strict=True)
        return f"{median(getattr(one, figure) / getattr(two, figure) for one, two in pairs):.2f}"

    def fsync(self) -> str:
        probes = [run.fsync_ms for runs in self.cells.values() for run in runs if run.fsync_ms is not None]
        return f"fsync p50: {median(probes):.2f} ms, from {min(probes):.2f} to {max(probes):.2f}"


def progress(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


def print_table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> None:
    for row in (head, ["---"] * len(head), *rows):
        print(f"| {' | '.join(row)} |")
    print(flush=True)


def event_count(text: str) -> int:
    """Also as 1e7."""
    return int(float(text))
