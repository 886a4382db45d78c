"""This build against others, in turns: the rate, and the processor time of the servers."""

import argparse
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from local_nodes import stop

from .cluster import Cluster
from .figures import Run, Runs, Settings, event_count, print_table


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


class Build(NamedTuple):
    name: str
    path: Path
    flags: dict[str, str]
    """Of `tidemark bench`, without dashes."""


def build(text: str) -> Build:
    named, *flags = text.split(" --")
    name, _, path = named.rpartition("=")
    if not Path(path).is_file():
        raise argparse.ArgumentTypeError(f"there is no {path}")
    return Build(name or text, Path(path), dict(flag.replace(" ", "=", 1).partition("=")[::2] for flag in flags))


def workload(text: str) -> Case:
    work, *numbers = text.split(",")
    return Case(work, *map(event_count, numbers))


def add_arguments(parser: argparse.ArgumentParser) -> None:
    text = "other builds, the first being the baseline; each may have flags: 'secured=PATH --secure --work=decide'"
    parser.add_argument("others", type=build, nargs="+", metavar="[NAME=]PATH", help=text)
    parser.add_argument(
        "--case", type=workload, action="append", help="WORK,NODES,CLIENTS[,BATCH[,STORED]], instead of the usual cases"
    )


def prepare(settings: Settings, one: Build, case: Case, running: ExitStack) -> Callable[[], Run]:
    usual = settings.load(case.work, case.clients, case.batch) + ([f"--fill={case.stored}"] if case.stored else [])
    flags = dict(flag[2:].partition("=")[::2] for flag in usual) | one.flags
    own = replace(settings, tidemark=one.path, engine=flags.pop("engine", settings.engine))
    cluster = running.enter_context(Cluster(own, int(flags.pop("nodes", case.nodes))))
    cluster.start()
    if case.stored:
        cluster.fill(case.stored)
        # Afterwards the events are in files.
        stop(cluster.nodes.values())
        cluster.start()
    if flags.pop("secure", None) is not None:
        cluster.secure()
    return partial(cluster.run, *(f"--{name}={value}".removesuffix("=") for name, value in flags.items()))


def measure(settings: Settings, options: argparse.Namespace) -> None:
    builds, runs, rows = [*options.others, Build("this build", settings.tidemark, {})], Runs(), []
    for case in options.case or CASES:
        with ExitStack() as running:
            cells = {(case, number): prepare(settings, one, case, running) for number, one in enumerate(builds)}
            runs.take_turns(settings.runs, cells)
        for cell, one in zip(cells, builds, strict=True):
            own = [f"{runs.median(cell, figure):,.1f}" for figure in ("server_cpu_us", "p50_ms", "p99_ms")]
            ratios = [runs.spread(cell, (case, 0), figure) for figure in ("per_second", "server_cpu_us", "p99_ms")]
            rows.append([*map(str, case), one.name, runs.shown(cell), *own, *ratios])
    head = ["build", "per second", "server µs", "p50, ms", "p99, ms", "rate ratio", "CPU ratio", "p99 ratio"]
    print_table([*Case._fields, *head], rows)
    print(runs.fsync())
