"""This build against an earlier one, in turns: the rate, and the processor time of the servers."""

import argparse
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from statistics import median
from typing import NamedTuple

from local_nodes import stop

from .cluster import Cluster
from .figures import Runs, Settings, event_count, print_table


class Case(NamedTuple):
    work: str
    nodes: int
    clients: int
    batch: int = 1
    stored: int = 0


CASES = [
    *(Case("conditional", nodes, clients) for nodes in (1, 3) for clients in (1, 64, 256)),
    Case("conditional", 1, 1024, batch=100),
    Case("update", 1, 64, stored=10**7),
    Case("read", 1, 64, stored=10**5),
    *(Case("save", nodes, 64, batch) for nodes in (1, 3) for batch in (1, 100)),
]


def workload(text: str) -> Case:
    work, *numbers = text.split(",")
    return Case(work, *map(event_count, numbers))


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("others", type=Path, nargs="+", help="other builds; the first one is the baseline")
    parser.add_argument(
        "--case", type=workload, action="append", help="WORK,NODES,CLIENTS[,BATCH[,STORED]], instead of the usual cases"
    )


def take_turns(settings: Settings, builds: list[Path], case: Case, runs: Runs) -> None:
    load = settings.load(case.work, case.clients, case.batch) + ([f"--fill={case.stored}"] if case.stored else [])
    with ExitStack() as running:
        clusters = [running.enter_context(Cluster(replace(settings, tidemark=path), case.nodes)) for path in builds]
        for cluster in clusters:
            cluster.start()
            if case.stored:
                cluster.fill(case.stored)
                # Afterwards the events are in files.
                stop(cluster.nodes.values())
                cluster.start()
        for _ in range(settings.runs):
            for number, cluster in enumerate(clusters):
                runs.add((case, number), cluster.run(*load))


def measure(settings: Settings, options: argparse.Namespace) -> None:
    builds, runs, rows = [*options.others, settings.tidemark], Runs(), []
    for case in options.case or CASES:
        take_turns(settings, builds, case, runs)
        for number, path in enumerate(builds[1:], 1):
            cell = case, number
            own = [f"{runs.median(cell):,.0f}", f"{runs.median(cell, 'server_cpu_us'):,.0f}"]
            ratios = [runs.ratio(cell, (case, 0), figure) for figure in ("per_second", "server_cpu_us", "p99_ms")]
            spread = median(run.p99_ms / run.p50_ms for run in runs.cells[cell])
            rows.append([*map(str, case), path.name, *own, *ratios, f"{spread:.2f}"])
    head = ["build", "per second", "server µs", "rate ratio", "CPU ratio", "p99 ratio", "p99 ÷ p50"]
    print_table([*Case._fields, *head], rows)
    print(runs.fsync())
