"""One node with ever more events: rates, memory, disk, and the start after a kill."""

import argparse
import time
from contextlib import ExitStack
from statistics import median

from usage import disk_bytes, memory_mib

from .cluster import Cluster
from .figures import Runs, Settings, event_count, print_table, progress

CLIENTS = 64
WORKS = {"decide": "decisions", "conditional": "conditional appends", "update": "appends on ten old events"}

RENEWED_UP_TO = 10**6
"""A turn would multiply the events of a smaller node, so each turn gets a new one."""


class Node:
    def __init__(self, settings: Settings, events: int, boundaries: int) -> None:
        self.settings, self.events, self.boundaries = settings, events, boundaries
        self.flags = [f"--boundaries={boundaries}"]
        self.cluster: Cluster | None = None
        self.held = ExitStack()
        self.bytes_per_event = 0.0
        self.memory_mib: list[float] = []
        self.start_seconds: list[float] = []

    def filled(self) -> Cluster:
        if self.cluster is None or self.events <= RENEWED_UP_TO:
            self.held.close()
            self.cluster = self.held.enter_context(Cluster(self.settings, 1))
            self.cluster.start()
            self.cluster.fill(self.events, *self.flags)
            self.bytes_per_event = disk_bytes(self.cluster.directory) / self.events
        return self.cluster

    def turn(self, runs: Runs) -> None:
        cluster = self.filled()
        for work in WORKS:
            load = [*self.settings.load(work, CLIENTS), f"--fill={self.events}", *self.flags]
            runs.add((self.events, self.boundaries, work), cluster.run(*load))
        self.memory_mib.append(memory_mib(cluster.pids()[0]))
        saving = cluster.start_load("--work=indexed", *self.flags)
        time.sleep(1)
        cluster.kill()
        saving.kill()
        saving.communicate()
        self.start_seconds.append(cluster.start())
        progress(
            f"{self.memory_mib[-1]:.0f} MiB, {self.bytes_per_event:.0f} B/event, start {self.start_seconds[-1]:.1f} s"
        )

    def line(self, first: "Node", runs: Runs) -> list[str]:
        rates = []
        for work in WORKS:
            cell, base = (self.events, self.boundaries, work), (first.events, first.boundaries, work)
            rates.append(runs.ratio(cell, base))
        used = [f"{max(self.memory_mib):,.0f}", f"{self.bytes_per_event:,.0f}", f"{median(self.start_seconds):.1f}"]
        return [f"{self.events:,}", f"{self.boundaries:,}", *rates, *used]


def size(text: str) -> tuple[int, int]:
    events, _, boundaries = text.partition("/")
    return event_count(events), int(boundaries or 1)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    sizes = [size(text) for text in ("1e5", "1e7")]
    text = "EVENTS or EVENTS/BOUNDARIES; the others are compared with the first. 1e8 needs 40 GB"
    parser.add_argument("sizes", type=size, nargs="*", default=sizes, help=text)


def measure(settings: Settings, options: argparse.Namespace) -> None:
    runs, nodes = Runs(), [Node(settings, *given) for given in options.sizes]
    with ExitStack() as held:
        for node in nodes:
            held.enter_context(node.held)
            if node.events > RENEWED_UP_TO:
                node.filled()
        for _ in range(settings.runs):
            for node in nodes:
                node.turn(runs)
    head = ["events", "boundaries", *WORKS.values(), "memory, MiB", "disk, bytes per event", "start after a kill, s"]
    print_table(head, (node.line(nodes[0], runs) for node in nodes))
    print(runs.fsync())
