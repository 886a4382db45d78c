"""What a read of ten events costs one node, by where the events are, and what a replay costs."""

import argparse
import json
import os
import sys
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from local_nodes import stop
from usage import cpu_seconds, file_reads

from .builds import Build, build
from .cluster import Cluster
from .figures import Runs, Settings, event_count, print_table

SMALL_CACHE = "--storage-block-cache-bytes=64MiB"
WARM_UP_READS = 15_000
REPLAYED_MAX = 200_000


@dataclass(frozen=True)
class Cost:
    micros: float
    file_reads: float


class Node:
    """All builds get their load from the same one."""

    def __init__(self, settings: Settings, server: Path, events: int, running: ExitStack) -> None:
        self.settings, self.events = settings, events
        self.cluster = running.enter_context(Cluster(settings, 1))
        self.cluster.server = replace(self.cluster.program, path=server)
        self.cluster.start()
        self.cluster.fill(events)

    def restart(self, *flags: str) -> None:
        stop(self.cluster.nodes.values())
        self.cluster.flags[1:] = flags
        self.cluster.start()

    def cost(self, work: Callable[[], int]) -> Cost:
        [pid] = self.cluster.pids()
        used, reads = cpu_seconds([pid]), file_reads([pid])
        count = work()
        return Cost((cpu_seconds([pid]) - used) * 1e6 / count, (file_reads([pid]) - reads) / count)

    def read(self, seconds: int, *flags: str) -> int:
        load = self.cluster.start_load("--work=read", f"--fill={self.events}", "--warm-up=0", f"--seconds={seconds}", *flags)
        report = json.loads(load.communicate()[0])
        return sys.exit("a read was wrong") if report["errors"] else int(report["operations"])

    def warm(self, *flags: str) -> Cost:
        self.restart(SMALL_CACHE)
        reads = 0
        while reads < WARM_UP_READS:
            reads += self.read(2, *flags)
        return self.cost(partial(self.read, self.settings.seconds, *flags))

    def cold(self, is_on_disk: bool) -> Cost:
        self.restart()
        for path in self.cluster.directory.rglob("*.sst"):
            with suppress(FileNotFoundError), path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED) if is_on_disk else file.read()
        return self.cost(partial(self.read, 1))

    def replay(self, *query: str) -> Cost:
        def work() -> int:
            events = min(self.events, REPLAYED_MAX)
            replay = self.cluster.program.start("read", "bench", *query, f"--limit={events}")
            return sys.exit("the replay failed") if replay.wait() else events

        return self.cost(work)


CASES: dict[str, Callable[[Node], Cost]] = {
    "on the disk, after a start": lambda node: node.cold(is_on_disk=True),
    "in the page cache, after a start": lambda node: node.cold(is_on_disk=False),
    "in the page cache; 64 MiB of cache are full": lambda node: node.warm(),
    "3,000 busy accounts, 64 MiB of cache": lambda node: node.warm("--busy-accounts=3000"),
    "in the node's cache": lambda node: node.warm("--busy-accounts=500"),
    "one event of a replay": lambda node: node.replay(),
    "one event of a replay by type": lambda node: node.replay("@type=BenchHistory"),
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--events", type=event_count, default=10**6)
    parser.add_argument("--against", type=build, metavar="[NAME=]PATH", help="another build, in turns with this one")


def measure(settings: Settings, options: argparse.Namespace) -> None:
    other: Build | None = options.against
    with ExitStack() as running:
        paths = [settings.tidemark, *([other.path] if other else [])]
        nodes = [Node(settings, path, options.events, running) for path in paths]
        cells = {(name, at): partial(case, node) for name, case in CASES.items() for at, node in enumerate(nodes)}
        runs = Runs().take_turns(settings.runs, cells)

    def line(name: str) -> list[str]:
        own = [name, f"{runs.median((name, 0), 'micros'):.1f}", f"{runs.median((name, 0), 'file_reads'):.2f}"]
        return own + ([runs.ratio((name, 0), (name, 1), "micros"), f"{runs.median((name, 1), 'file_reads'):.2f}"] if other else [])

    compared = [f"time ÷ {other.name}", "its file reads"] if other else []
    print_table([f"read among {options.events:,} events", "server µs", "file reads", *compared], map(line, CASES))
