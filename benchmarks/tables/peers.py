"""Tidemark beside those other stores that are installed. PEERS=install installs them, in about ten minutes."""

import argparse
import os
import subprocess
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from . import other_stores
from .cluster import Cluster
from .figures import Run, Runs, Settings, observe, print_table
from .other_stores import ETCD, NATS, TEPHRA, UMADB, Store

WORKS = {"conditional": "conditional appends", "decide": "decisions", "read": "reads", "save": "plain appends"}
PARTS = {"saves": ["conditional", "save"], "reads": ["read"], "decisions": ["decide"]}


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
    Row(1, ["conditional", "decide"], engine="sqlite"),
    Row(3, ["conditional", "decide", "save"]),
    Row(3, ["conditional", "decide"], ETCD),
    Row(3, ["decide", "save"], NATS),
]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--generator", type=Path, help="loads the other stores [default: builds competitors/]")
    parser.add_argument("--only", choices=PARTS, help="some of the columns")
    parser.add_argument("--clients", type=int, nargs="+", default=[64])
    parser.add_argument("--batch", type=int, default=1, help="events in an append")


def run(settings: Settings, row: Row, generator: Path, load: list[str]) -> Run:
    """On new servers, so that a faster store does not meet the next run with more events."""
    if row.store:
        with row.store.running(settings.directory) as (address, pids):
            command = [str(generator), row.store.name.lower(), address, *load]
            return observe(subprocess.Popen(command, stdout=subprocess.PIPE), pids)
    with Cluster(replace(settings, engine=row.engine or settings.engine), row.nodes) as cluster:
        cluster.start()
        return observe(cluster.start_load(*load), cluster.pids())


def measure(settings: Settings, options: argparse.Namespace) -> None:
    if os.environ.get("PEERS") == "install":
        other_stores.install()
    generator = options.generator or other_stores.build_generator()
    missing = [row for row in ROWS if row.store and not (row.store.path() and generator.is_file())]
    if missing:
        note = f"Left out: {', '.join(row.name() for row in missing)}. PEERS=install installs them and their load generator."
        if options.write:
            sys.exit(note)
        print(note + "\n")
    works = set(PARTS.get(options.only, [*WORKS]))
    rows = [row for row in ROWS if row not in missing and row.engine != settings.engine and works & set(row.works)]
    loads = dict.fromkeys([("conditional", 1), *((work, clients) for work in WORKS for clients in options.clients)])
    columns = [column for column in loads if column[0] in works]
    cells = {
        (row.name(), row.nodes, column): partial(run, settings, row, generator, settings.load(*column, options.batch))
        for column in columns
        for row in rows
        if column[0] in row.works
    }
    runs = Runs().take_turns(settings.runs, cells)

    def shown(row: Row, column: tuple[str, int]) -> str:
        cell, own = (row.name(), row.nodes, column), (ROWS[0].name(), row.nodes, column)
        return runs.shown(cell) + (f" ({runs.ratio(cell, own)})" if cell in cells and cell != own else "")

    head = [f"{WORKS[work]}, {clients:,} client{'s' * (clients > 1)}" for work, clients in columns]
    lines = ([row.name(), str(row.nodes), *(shown(row, column) for column in columns)] for row in rows)
    print_table(["per second (ratio to Tidemark)", "nodes", *head], lines)
    versions = ", ".join(f"{row.name()} {row.store.version()}" for row in rows if row.store)
    print(f"{versions}. {runs.fsync()}" if versions else runs.fsync())
