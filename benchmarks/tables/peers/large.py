"""One node with millions of events beside Tephra and UmaDB: decisions and uncached contexts, also with file reads of 1 ms."""

import argparse
import subprocess
import sys
from dataclasses import replace
from pathlib import Path
from threading import Timer
from typing import NamedTuple

from usage import disk_bytes, maps_files_of, wait_until_quiet

from ..figures import Run, Runs, Settings, event_count, observe, print_table
from . import other_stores
from .filled import Peer, Server, Tidemark, copy_of, fill_once, read_into_page_cache
from .other_stores import TEPHRA, UMADB
from .slow_disk import SWITCH

CLIENTS = 64
CACHE_MIB = 256
"""Of each store that has a cache: a small part of its events, as in a store that has outgrown its memory."""
BLOCK_EVENTS = 100_000
ACCOUNT_EVENTS = 10
WARM_UP_SECONDS = 3
FAST_SECONDS = 2
"""Of the warm-up. The indexes of a store's files come into its cache before its reads get slow."""
HOLD_EVENTS = "--hold-events"


class Case(NamedTuple):
    title: str
    work: str
    clients: int = CLIENTS
    has_slow_reads: bool = False


CASES = {
    "contexts": Case("uncached contexts", "read"),
    "slow-contexts": Case("uncached contexts, reads of 1 ms", "read", has_slow_reads=True),
    "lone-context": Case("one client's uncached context, reads of 1 ms", "read", clients=1, has_slow_reads=True),
    "decisions": Case("decisions", "decide"),
    "slow-decisions": Case("decisions, reads of 1 ms", "decide", has_slow_reads=True),
    "appends": Case("conditional appends", "conditional"),
}
"""Those that read come first, while each account still has ten events."""
COMPARED = ["contexts", "slow-contexts", "decisions", "slow-decisions"]
STORES = ["tidemark", "holding", "tephra", "umadb"]

PLAIN = "**Tidemark**"
HOLDING = "**Tidemark**, with an index that holds its events"
AGAINST = "Tidemark, the other build"
THREADED_TEPHRA = f"Tephra, with {CLIENTS} threads for reads"


class Row(NamedTuple):
    name: str
    store: str
    """The name of its filled directory, which rows can share."""
    server: Server
    cases: list[str]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--events", type=event_count, default=5 * 10**6, help="in steps of 100,000 [default: 5e6]")
    parser.add_argument("--keep", type=Path, metavar="DIRECTORY", help="keeps the filled stores there, and uses those it has")
    parser.add_argument("--fill-only", action="store_true", help="with --keep: measures nothing")
    parser.add_argument("--stores", nargs="+", choices=STORES, default=STORES, help="holding: the index holds its events")
    parser.add_argument("--only", nargs="+", choices=CASES, default=[*CASES], help="some of the columns")
    parser.add_argument("--against", type=Path, metavar="BINARY", help="another build of the server, with a plain index")
    parser.add_argument("--bench", type=Path, metavar="BINARY", help="loads all builds of Tidemark [default: --tidemark]")
    parser.add_argument("--generator", type=Path, help="loads the other stores [default: builds competitors/]")


def can_hold_events(program: Path, *command: str) -> bool:
    return HOLD_EVENTS in subprocess.check_output([program, *command, "--help"], text=True)


def own_rows(settings: Settings, options: argparse.Namespace) -> list[Row]:
    bench = (options.bench or settings.tidemark).resolve()
    cache = f"--storage-block-cache-bytes={CACHE_MIB}MiB"
    plain = Tidemark(replace(settings, tidemark=bench), settings.tidemark, (cache,))
    rows = [Row(PLAIN, "tidemark", plain, [*CASES])]
    if can_hold_events(bench, "bench") and can_hold_events(settings.tidemark, "index", "create"):
        rows.append(Row(HOLDING, "holding", replace(plain, load_flags=(HOLD_EVENTS,)), [*CASES]))
    rows = [row for row in rows if row.store in options.stores]
    if options.against:
        # It fills a directory of its own, because an older build may not open that of a newer one.
        rows.append(Row(AGAINST, "against", replace(plain, program=options.against.resolve()), [*CASES]))
    return rows


def other_rows(settings: Settings, options: argparse.Namespace) -> list[Row]:
    if not {"tephra", "umadb"} & set(options.stores):
        return []
    other_stores.install_if_asked()
    generator = options.generator or other_stores.build_generator()
    if not generator.is_file():
        return []
    rows = []
    cases = [*COMPARED, "lone-context"]
    if TEPHRA.path():
        # By default it has one for each core, and each waits for one file read at a time.
        threaded = replace(TEPHRA, variables={"TEPHRA__SERVER__READS__WORKER_THREADS": str(CLIENTS)})
        rows.append(Row(TEPHRA.name, "tephra", Peer(settings, TEPHRA, generator), cases))
        rows.append(Row(THREADED_TEPHRA, "tephra", Peer(settings, threaded, generator), COMPARED))
    if UMADB.path():
        # By default it has no cache, and would wait even for the roots of its trees.
        cached = replace(UMADB, variables={"UMADB_PAGE_CACHE_MAX_MB": str(CACHE_MIB)})
        rows.append(Row(UMADB.name, "umadb", Peer(settings, UMADB, generator), cases))
        rows.append(Row("UmaDB, with a cache", "umadb", Peer(settings, cached, generator), cases))
    return [row for row in rows if row.store in options.stores]


def run(settings: Settings, server: Server, directory: Path, events: int, case: Case) -> Run:
    """On a server that has just started, so that no earlier run has left events in its cache."""
    load = settings.load(case.work, case.clients, warm_up=WARM_UP_SECONDS)
    switch = directory / SWITCH
    switch.unlink(missing_ok=True)
    slow_down = Timer(FAST_SECONDS, switch.touch)
    with server.running(directory, case.has_slow_reads) as running:
        wait_until_quiet([running.pid])
        read_into_page_cache(directory)
        slow_down.start()
        try:
            measured = observe(running.start_load(*load, f"--fill={events}"), [running.pid])
        finally:
            slow_down.cancel()
        if case.has_slow_reads and maps_files_of(running.pid, directory):
            sys.exit("a store reads through mmap, which cannot be delayed: leave it out with --stores")
    return measured


def take_turns(settings: Settings, options: argparse.Namespace, rows: list[Row], filled: dict[str, Path]) -> Runs:
    """Each turn of a store begins with the events of its fill, however many an earlier turn has appended."""
    runs = Runs()
    for _ in range(settings.runs):
        for store, original in filled.items():
            names = [name for name in CASES if name in options.only]
            cells = [(row, name) for name in names for row in rows if row.store == store and name in row.cases]
            if not cells:
                continue
            with copy_of(original, settings.directory) as directory:
                for row, name in cells:
                    runs.add((row.name, name), run(settings, row.server, directory, options.events, CASES[name]))
    return runs


def print_rates(runs: Runs, rows: list[Row], events: int) -> None:
    def shown(row: Row, name: str) -> str:
        cell = row.name, name
        own = PLAIN, name
        has_ratio = cell != own and cell in runs.cells and own in runs.cells
        return f"{runs.shown(cell)} ({runs.ratio(cell, own)})" if has_ratio else runs.shown(cell)

    names = [*COMPARED, "appends"]
    head = [f"per second among {events:,} events (ratio to Tidemark)", *(CASES[name].title for name in names)]
    print_table(head, ([row.name, *(shown(row, name) for name in names)] for row in rows))


def print_costs(runs: Runs, rows: list[Row], filled: dict[str, Path], events: int) -> None:
    columns = {
        "context: server µs": ("contexts", "server_cpu_us", ",.0f"),
        "context: client µs": ("contexts", "client_cpu_us", ",.0f"),
        "context: file reads": ("contexts", "file_reads", ".1f"),
        "context: bytes from disk": ("contexts", "disk_read_bytes", ",.0f"),
        "decision: server µs": ("decisions", "server_cpu_us", ",.0f"),
        "decision: client µs": ("decisions", "client_cpu_us", ",.0f"),
        "decision: file reads": ("decisions", "file_reads", ".1f"),
        "one client's context with reads of 1 ms: p50, ms": ("lone-context", "p50_ms", ".1f"),
    }

    def line(row: Row) -> list[str]:
        costs = [
            format(runs.median((row.name, name), figure), form) if (row.name, name) in runs.cells else "–"
            for name, figure, form in columns.values()
        ]
        return [row.name, *costs, f"{disk_bytes(filled[row.store]) / events:,.0f}"]

    print_table(["cost", *columns, "disk, bytes per event"], map(line, rows))


def print_ratios(runs: Runs) -> None:
    """Those that have targets, with their range over the turns."""
    lines = []

    def add(title: str, name: str, row: str, other: str, figure: str = "per_second") -> None:
        if (row, name) in runs.cells and (other, name) in runs.cells:
            lines.append([title, runs.spread((row, name), (other, name), figure)])

    for name in COMPARED:
        tephras = {row: runs.median((row, name)) for row in (TEPHRA.name, THREADED_TEPHRA) if (row, name) in runs.cells}
        faster = max(tephras, key=tephras.__getitem__, default=TEPHRA.name)
        add(f"{CASES[name].title}: a plain index ÷ the faster Tephra", name, PLAIN, faster)
        add(f"{CASES[name].title}: one that holds its events ÷ the faster Tephra", name, HOLDING, faster)
    add("conditional appends: an index that holds its events ÷ a plain one", "appends", HOLDING, PLAIN)
    add(f"time of {CASES['lone-context'].title}: a plain index ÷ the other build", "lone-context", PLAIN, AGAINST, "p50_ms")
    if lines:
        print_table(["ratio", "median (range)"], lines)


def has_read_accounts_twice(runs: Runs, rows: list[Row], settings: Settings, events: int) -> bool:
    rates = [runs.median((row.name, "contexts")) for row in rows if (row.name, "contexts") in runs.cells]
    contexts = max(rates, default=0) * (WARM_UP_SECONDS + settings.seconds)
    return contexts > events / ACCOUNT_EVENTS


def measure(settings: Settings, options: argparse.Namespace) -> None:
    if options.events <= 0 or options.events % BLOCK_EVENTS:
        sys.exit(f"--events must be a positive multiple of {BLOCK_EVENTS:,}")
    if options.fill_only and (options.write or not options.keep):
        sys.exit("--fill-only needs --keep, and has nothing to --write")
    rows = own_rows(settings, options) + other_rows(settings, options)
    missing = [store for store in options.stores if store not in {row.store for row in rows}]
    if missing:
        note = f"Left out: {', '.join(missing)}. PEERS=install installs the other stores; holding needs a build with {HOLD_EVENTS}."
        if options.write:
            sys.exit(note)
        print(note + "\n")

    kept = (options.keep or settings.directory).resolve() / f"{options.events}-events"
    suffixes = {row.store: f"-{settings.engine}" if isinstance(row.server, Tidemark) else "" for row in rows}
    filled = {store: kept / f"{store}{suffix}" for store, suffix in suffixes.items()}
    for row in rows:
        fill_once(row.server, filled[row.store], options.events)
    if options.fill_only:
        return

    runs = take_turns(settings, options, rows, filled)
    print_rates(runs, rows, options.events)
    print_costs(runs, rows, filled, options.events)
    print_ratios(runs)
    if has_read_accounts_twice(runs, rows, settings, options.events):
        print("A run has read accounts twice, so some of its contexts may have been cached: raise --events.")
    peers = [store for store in (TEPHRA, UMADB) if store.name.lower() in filled]
    if peers:
        print(f"The other stores were {', '.join(f'{store.name} {store.version()}' for store in peers)}.")
    if any(isinstance(row.server, Tidemark) for row in rows):
        print(runs.fsync())
