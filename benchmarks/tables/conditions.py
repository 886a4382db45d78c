"""What an index, three kinds of conditions and access control add to a plain append."""

import argparse
from contextlib import ExitStack
from functools import partial

from .cluster import Cluster
from .figures import Runs, Settings, event_count, print_table

WORKS = {
    "indexed": "with an index",
    "conditional": "and a condition that matches nothing",
    "update": "and a condition on ten old events",
    "contended": "and a condition that fails in one of ten",
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--events", type=event_count, default=10**5, help="in the boundary before the first run")
    parser.add_argument("--nodes", type=int, nargs="+", default=[3], help="sizes of the clusters")
    parser.add_argument("--clients", type=int, default=64)


def measure(settings: Settings, options: argparse.Namespace) -> None:
    runs, lines = Runs(), []
    for size in options.nodes:
        with ExitStack() as running:
            cluster, secured = (running.enter_context(Cluster(settings, size)) for _ in range(2))
            for one in cluster, secured:
                one.start()
                one.fill(options.events)
            secured.secure()
            plain, fill = [*settings.load("save", options.clients), "--boundary=plain"], f"--fill={options.events}"
            cells = {("plain", size): partial(cluster.run, *plain)}
            cells["with TLS and a token", size] = partial(secured.run, *plain)
            for work, name in WORKS.items():
                cells[name, size] = partial(cluster.run, *settings.load(work, options.clients), fill)
            runs.take_turns(settings.runs, cells)
        for cell in cells:
            ratios = (runs.ratio(cell, ("plain", size), figure) for figure in ("requests_per_second", "server_cpu_us"))
            latencies = (f"{runs.median(cell, figure):.1f}" for figure in ("p50_ms", "p99_ms"))
            lines.append([*map(str, cell), *ratios, *latencies])
    print_table(["append", "nodes", "rate", "CPU time of the servers", "p50, ms", "p99, ms"], lines)
    print(runs.fsync())
