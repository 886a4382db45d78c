"""What an index, three kinds of conditions and access control add to a plain append."""

import argparse
from functools import partial

from .cluster import Cluster
from .figures import Run, Runs, Settings, event_count, print_table

WORKS = {
    "save": "plain",
    "indexed": "with an index",
    "conditional": "and a condition that matches nothing",
    "update": "and a condition on ten old events",
    "contended": "and a condition that fails in one of ten",
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--events", type=event_count, default=10**5, help="in the boundary before each run")
    parser.add_argument("--nodes", type=int, nargs="+", default=[3], help="sizes of the clusters")
    parser.add_argument("--clients", type=int, default=64)


def run(settings: Settings, options: argparse.Namespace, size: int, work: str, is_secured: bool = False) -> Run:
    """On new nodes, because a run would pay for the flushes and compactions of those before it."""
    with Cluster(settings, size) as cluster:
        cluster.start()
        if is_secured:
            cluster.secure()
        cluster.fill(options.events)
        place = "--boundary=plain" if work == "save" else f"--fill={options.events}"
        return cluster.run(*settings.load(work, options.clients), place)


def measure(settings: Settings, options: argparse.Namespace) -> None:
    runs, lines = Runs(), []
    for size in options.nodes:
        cells = {(name, size): partial(run, settings, options, size, work) for work, name in WORKS.items()}
        cells["plain, with TLS and a token", size] = partial(run, settings, options, size, "save", is_secured=True)
        runs.take_turns(settings.runs, cells)
        for cell in cells:
            ratios = (runs.ratio(cell, ("plain", size), figure) for figure in ("requests_per_second", "server_cpu_us"))
            latencies = (f"{runs.median(cell, figure):.1f}" for figure in ("p50_ms", "p99_ms"))
            lines.append([*map(str, cell), *ratios, *latencies])
    print_table(["append", "nodes", "rate", "CPU time of the servers", "p50, ms", "p99, ms"], lines)
    print(runs.fsync())
