"""One node with ever more events: rates, memory, disk, and the start after a kill."""

import argparse
import time
from contextlib import ExitStack
from statistics import median

from local_nodes import stop
from usage import MIB, descriptors, disk_bytes, memory_mib, wait_until_quiet

from .cluster import Cluster
from .figures import Runs, Settings, event_count, print_table, progress

CLIENTS = 64
WORKS = {"decide": "decisions", "conditional": "conditional appends", "update": "appends on ten old events"}

RENEWED_UP_TO = 10**6
"""A turn would multiply the events of a smaller node, so each turn gets a new one."""

BLOCK_CACHE_MIB = 1024
"""Of RocksDB. The default would depend on the machine."""
CACHES_MIB = BLOCK_CACHE_MIB + 3 * 64
"""With the two memtables and the cache of the log."""
BYTES_PER_OPEN_FILE = 40_000

COSTS = {
    "server µs": ("server_cpu_us", ",.0f"),
    "file reads": ("file_reads", ".2f"),
    "bytes from disk": ("disk_read_bytes", ",.0f"),
}


class Node:
    def __init__(self, settings: Settings, events: int, boundaries: int) -> None:
        self.settings, self.events, self.boundaries = settings, events, boundaries
        self.flags = [f"--boundaries={boundaries}"]
        self.cluster: Cluster | None = None
        self.held = ExitStack()
        self.bytes_per_event = 0.0
        self.memory_mib: list[float] = []
        self.open_files: list[int] = []
        self.start_seconds: list[float] = []

    def filled(self) -> Cluster:
        if self.cluster is None or self.events <= RENEWED_UP_TO:
            self.held.close()
            self.cluster = self.held.enter_context(Cluster(self.settings, 1))
            if self.settings.engine == "rocksdb":
                self.cluster.flags.append(f"--storage-block-cache-bytes={BLOCK_CACHE_MIB}MiB")
            self.cluster.start()
            self.cluster.fill(self.events, *self.flags)
            self.bytes_per_event = disk_bytes(self.cluster.directory) / self.events
        return self.cluster

    def restarted(self) -> Cluster:
        """Whatever its size, its events are then in files, and its caches are empty."""
        cluster = self.filled()
        stop(cluster.nodes.values())
        cluster.start()
        wait_until_quiet(cluster.pids())
        return cluster

    def turn(self, runs: Runs) -> None:
        cluster = self.restarted()
        for work in WORKS:
            load = [*self.settings.load(work, CLIENTS), f"--fill={self.events}", *self.flags]
            runs.add((self.events, self.boundaries, work), cluster.run(*load))
        [pid] = cluster.pids()
        self.memory_mib.append(memory_mib(pid))
        self.open_files.append(descriptors(pid))
        saving = cluster.start_load("--work=indexed", *self.flags)
        time.sleep(1)
        cluster.kill()
        saving.kill()
        saving.communicate()
        self.start_seconds.append(cluster.start())
        progress(
            f"{self.memory_mib[-1]:.0f} MiB, {self.bytes_per_event:.0f} B/event, start {self.start_seconds[-1]:.1f} s"
        )

    def line(self, first: Node, runs: Runs) -> list[str]:
        rates = []
        for work in WORKS:
            cell, base = (self.events, self.boundaries, work), (first.events, first.boundaries, work)
            rates.append(runs.ratio(cell, base))
        memory = [f"{max(self.memory_mib):,.0f}", self.memory_target()]
        used = [*memory, f"{self.bytes_per_event:,.0f}", f"{median(self.start_seconds):.1f}"]
        return [f"{self.events:,}", f"{self.boundaries:,}", *rates, *used]

    def memory_target(self) -> str:
        files_mib = max(self.open_files) * BYTES_PER_OPEN_FILE / MIB
        return f"{CACHES_MIB + files_mib:,.0f}" if self.settings.engine == "rocksdb" else "–"

    def cost_line(self, work: str, runs: Runs) -> list[str]:
        cell = self.events, self.boundaries, work
        costs = [format(runs.median(cell, figure), form) for figure, form in COSTS.values()]
        return [WORKS[work], f"{self.events:,}", f"{self.boundaries:,}", runs.shown(cell), *costs]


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
    used = ["memory, MiB", "its target, MiB", "disk, bytes per event", "start after a kill, s"]
    print_table(["events", "boundaries", *WORKS.values(), *used], (node.line(nodes[0], runs) for node in nodes))
    head = ["for each of the", "events", "boundaries", "per second", *COSTS]
    print_table(head, (node.cost_line(work, runs) for work in WORKS for node in nodes))
    print(runs.fsync())
