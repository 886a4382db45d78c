"""Tidemark beside other stores; those whose servers are not on the PATH are left out."""

import argparse
import subprocess
from dataclasses import dataclass
from pathlib import Path

from .cluster import Cluster
from .figures import Runs, Settings, observe, print_table
from .other_stores import ETCD, NATS, TEPHRA, UMADB, Store

Column = tuple[int, int]
"""Clients, and events in a save."""

SAVES: list[Column] = [(1, 1), (64, 1), (256, 1), (1024, 1), (64, 64)]
READS: list[Column] = [(16, 1), (64, 1)]


@dataclass(frozen=True)
class Row:
    label: str
    system: Store | int
    """A number stands for Tidemark with as many nodes."""
    work: str
    columns: list[Column]


PLAIN_1 = Row("one node, without a condition", 1, "save", SAVES)
CONDITIONAL_1 = Row("one node, with one", 1, "conditional", SAVES[:4])
OF_TEPHRA = Row("Tephra, one node, with one", TEPHRA, "conditional", SAVES)
OF_UMADB = Row("UmaDB, one node, with one", UMADB, "conditional", SAVES)
PLAIN_3 = Row("three nodes, without", 3, "save", SAVES)
CONDITIONAL_3 = Row("three nodes, with one", 3, "conditional", SAVES[:4])
OF_ETCD = Row("etcd, three nodes, with one", ETCD, "conditional", SAVES[:3])
OF_NATS = Row("NATS, three replicas, without", NATS, "save", SAVES[:3])
SAVE_ROWS = [PLAIN_1, CONDITIONAL_1, OF_TEPHRA, OF_UMADB, PLAIN_3, CONDITIONAL_3, OF_ETCD, OF_NATS]
READ_ROWS = [
    Row("one node", 1, "read", READS),
    Row("Tephra", TEPHRA, "read", READS),
    Row("UmaDB", UMADB, "read", READS),
]
DECIDE_ROWS = [
    Row("one node, deciding", 1, "decide", SAVES[:3]),
    Row("Tephra, deciding", TEPHRA, "decide", SAVES[:3]),
    Row("UmaDB, deciding", UMADB, "decide", SAVES[:3]),
    Row("three nodes, deciding", 3, "decide", SAVES[:3]),
    Row("etcd, deciding", ETCD, "decide", SAVES[:3]),
    Row("NATS, deciding", NATS, "decide", SAVES[:3]),
]
TABLES = {
    "saves": ("events/s", SAVES, SAVE_ROWS),
    "reads": ("reads/s of ten events", READS, READ_ROWS),
    "decisions": ("decisions/s", SAVES[:3], DECIDE_ROWS),
}
COMPARED = [(CONDITIONAL_1, OF_TEPHRA), (CONDITIONAL_3, OF_ETCD), (PLAIN_3, OF_NATS), (READ_ROWS[0], READ_ROWS[1])]
COMPARED += [(DECIDE_ROWS[0], DECIDE_ROWS[1]), (DECIDE_ROWS[3], DECIDE_ROWS[4]), (DECIDE_ROWS[3], DECIDE_ROWS[5])]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    generator = Path("benchmarks/competitors/target/release/tidemark-peers")
    parser.add_argument("--generator", type=Path, default=generator, help="loads the other stores")
    parser.add_argument("--only", choices=TABLES, help="one of the tables")


def run_row(settings: Settings, row: Row, generator: Path, runs: Runs) -> None:
    """On new servers."""
    loads = {(row.label, column): settings.load(row.work, *column) for column in row.columns}
    if isinstance(row.system, int):
        with Cluster(settings, row.system) as cluster:
            cluster.start()
            for cell, load in loads.items():
                runs.add(cell, cluster.run(*load))
        return
    with row.system.running(settings.directory) as (address, pids):
        for cell, load in loads.items():
            command = [str(generator), row.system.name.lower(), address, *load]
            runs.add(cell, observe(subprocess.Popen(command, stdout=subprocess.PIPE), pids))


def measure(settings: Settings, options: argparse.Namespace) -> None:
    stores = []
    for store in (TEPHRA, UMADB, ETCD, NATS):
        lacking = store.program if not store.path() else None if options.generator.is_file() else options.generator
        print(f"* {store.name} is left out: there is no {lacking}" if lacking else f"* {store.name}: {store.version()}")
        stores += [] if lacking else [store]
    print()
    tables = [TABLES[options.only]] if options.only else list(TABLES.values())
    rows = [row for _, _, group in tables for row in group if isinstance(row.system, int) or row.system in stores]
    runs = Runs()
    for _ in range(settings.runs):
        for row in rows:
            run_row(settings, row, options.generator, runs)
    for title, columns, group in tables:
        head = [f"{clients:,}" + (f" × {batch} events" if batch > 1 else "") for clients, batch in columns]
        lines = [[row.label, *(runs.shown((row.label, column)) for column in columns)] for row in group if row in rows]
        for own, other in COMPARED:
            if other in group and other in rows and isinstance(other.system, Store):
                ratios = (runs.ratio((own.label, column), (other.label, column)) for column in columns)
                lines.append([f"{own.label} ÷ {other.system.name}", *ratios])
        print_table([f"{title}; clients:", *head], lines)
    for row in (row for row in (PLAIN_1, CONDITIONAL_1) if row in rows):
        p50, fsync = (runs.median((row.label, SAVES[0]), figure) for figure in ("p50_ms", "fsync_ms"))
        print(f"* One client, {row.label}: p50 {p50:.2f} ms, {p50 / fsync:.1f} times the fsync of {fsync:.2f} ms")
    print(f"* {runs.fsync()}")
