"""Tidemark beside those other stores that are installed. PEERS=install installs them, in about ten minutes."""

import argparse
import subprocess
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from ..cluster import Cluster
from ..figures import Run, Runs, Settings, observe, print_table
from . import other_stores
from .other_stores import ETCD, NATS, TEPHRA, UMADB, Store
from .slow_disk import with_slow_syncs

WORKS = {
    "conditional": "conditional appends",
    "decide": "default decisions",
    "optimistic": "optimistic decisions",
    "read": "reads",
    "save": "plain appends",
}
PARTS = {"saves": ["conditional", "save"], "reads": ["read"], "decisions": ["decide", "optimistic"], "conditions": ["conditional"]}


class Row(NamedTuple):
    nodes: int
    works: list[str]
    store: Store | None = None
    engine: str | None = None

    def name(self) -> str:
        return self.store.name if self.store else "Tidemark on SQLite" if self.engine else "**Tidemark**"


ROWS = [
    Row(1, [*WORKS]),
    Row(1, ["conditional", "decide", "read"], TEPHRA),
    Row(1, ["conditional", "decide", "read"], UMADB),
    Row(1, ["conditional", "decide", "optimistic"], engine="sqlite"),
    Row(3, ["conditional", "decide", "optimistic", "save"]),
    Row(3, ["conditional", "decide"], ETCD),
    Row(3, ["decide", "save"], NATS),
]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--generator", type=Path, help="loads the other stores [default: builds competitors/]")
    parser.add_argument("--only", nargs="+", choices=PARTS, default=[*PARTS], help="some of the columns")
    stores = [row.name() for row in ROWS if row.store]
    parser.add_argument("--beside", nargs="+", choices=stores, help="only these stores, and Tidemark with as many nodes")
    text = "each sync of each store takes 1 ms longer, as on a cloud volume"
    parser.add_argument("--slow-syncs", dest="marker", action="store_const", const="slow-syncs", help=text)
    parser.add_argument("--clients", type=int, nargs="+", default=[64])
    parser.add_argument("--batch", type=int, default=1, help="events in an append")


def run(settings: Settings, options: argparse.Namespace, row: Row, generator: Path, work: str, clients: int) -> Run:
    """On new servers, so that a faster store does not meet the next run with more events."""
    load = settings.load("decide" if work == "optimistic" else work, clients, options.batch)
    load += ["--optimistic"] if work == "optimistic" else []
    program = Path(str(row.store.path())) if row.store else settings.tidemark
    if options.marker:
        program = with_slow_syncs(program, settings.directory)
    if row.store:
        with replace(row.store, program=str(program)).running(settings.directory) as (address, pids):
            command = [str(generator), row.store.name.lower(), address, *load]
            return observe(subprocess.Popen(command, stdout=subprocess.PIPE), list(pids.values()))
    with Cluster(replace(settings, tidemark=program, engine=row.engine or settings.engine), row.nodes) as cluster:
        cluster.start()
        return observe(cluster.start_load(*load), cluster.pids())


def measure(settings: Settings, options: argparse.Namespace) -> None:
    other_stores.install_if_asked()
    generator = options.generator or other_stores.build_generator()
    missing = [row for row in ROWS if row.store and not (row.store.path() and generator.is_file())]
    if missing:
        note = f"Left out: {', '.join(row.name() for row in missing)}. PEERS=install installs them and their load generator."
        if options.write:
            sys.exit(note)
        print(note + "\n")
    works = {work for part in options.only for work in PARTS[part]}
    rows = [row for row in ROWS if row not in missing and row.engine != settings.engine and works & set(row.works)]
    if options.beside:
        sizes = {row.nodes for row in ROWS if row.name() in options.beside}
        rows = [row for row in rows if row.nodes in sizes and row.name() in [ROWS[0].name(), *options.beside]]
    loads = dict.fromkeys([("conditional", 1), *((work, clients) for work in WORKS for clients in options.clients)])
    columns = [column for column in loads if column[0] in works]
    cells = {
        (row.name(), row.nodes, column): partial(run, settings, options, row, generator, *column)
        for column in columns
        for row in rows
        if column[0] in row.works
    }
    runs = Runs().take_turns(settings.runs, cells)

    def shown(row: Row, column: tuple[str, int]) -> str:
        cell, own = (row.name(), row.nodes, column), (ROWS[0].name(), row.nodes, column)
        if row.store and column[0] == "optimistic":
            cell = row.name(), row.nodes, ("decide", column[1])
        if cell not in cells or cell == own:
            return runs.shown(cell)
        return f"{runs.shown(cell)} ({round(runs.median(cell)) / round(runs.median(own)):.2f})"

    head = [f"{WORKS[work]}, {clients:,} client{'s' * (clients > 1)}" for work, clients in columns]
    lines = ([row.name(), str(row.nodes), *(shown(row, column) for column in columns)] for row in rows)
    print_table(["per second (ratio to Tidemark)", "nodes", *head], lines)
    versions = ", ".join(f"{row.name()} {row.store.version()}" for row in rows if row.store)
    print(f"The other stores were {versions}. {runs.fsync()}" if versions else runs.fsync())
