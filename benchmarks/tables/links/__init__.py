"""Writes and catch-ups on slow, lossy and long links and in an MTU black hole, beside etcd. It needs root."""

import argparse
import os
import signal
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from ..failover import writes
from ..figures import Runs, Settings, print_table, progress
from ..peers.other_stores import ETCD
from . import network
from .network import Link
from .scenarios import (
    Cell,
    Scenario,
    black_hole,
    catch_up,
    cut_off,
    elections,
    large_write,
    latency,
)
from .stores import Etcd, Store, Tidemark

MB = 1_000_000
SLOW = Link(megabits=10)
LOSSY = Link(round_trip_ms=30, loss_percent=1)
PARTS = ["latency", "catch-up", "large", "mtu", "cut", "elections", "frozen"]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, help="some of the rows")
    parser.add_argument("--minutes", type=float, default=0.5, help="in which elections are counted")


def scenarios(minutes: float) -> dict[str, dict[str, Scenario]]:
    """The rows of each part, by their titles."""
    distant = Link(round_trip_ms=150)
    # Each packet passes the links of two members.
    distant_and_lossy = Link(round_trip_ms=150, loss_percent=2.53)
    return {
        "latency": {
            "round trip 30 ms: p50": partial(latency, link=Link(round_trip_ms=30), percentile=50),
            "round trip 150 ms: p50": partial(latency, link=distant, percentile=50),
            "the leader loses 5 %: p99": partial(latency, link=Link(loss_percent=5), percentile=99),
            "the leader loses 20 %: p99": partial(latency, link=Link(loss_percent=20), percentile=99),
        },
        "catch-up": {
            "150 ms: 40 MB snapshot": partial(catch_up, link=distant, size=40 * MB, by_snapshot=True),
            "10 Mbit/s: 20 MB catch-up": partial(catch_up, link=SLOW, size=20 * MB),
            "10 Mbit/s: 20 MB snapshot": partial(catch_up, link=SLOW, size=20 * MB, by_snapshot=True),
            "the same, cut for 1.5 s in every 10 s": partial(catch_up, link=SLOW, size=20 * MB, by_snapshot=True, has_outages=True),
            "30 ms, 1 % loss: 6 MB catch-up": partial(catch_up, link=LOSSY, size=6 * MB),
        },
        "large": {
            "10 Mbit/s: pause behind a write of 7 MB": partial(large_write, link=SLOW, size=7 * MB),
            "30 ms, 1 % loss: pause behind a write of 4 MB": partial(large_write, link=LOSSY, size=4 * MB),
        },
        "mtu": {
            "MTU black hole at a follower: pause": partial(black_hole, at_leader=False),
            "MTU black hole at the leader: pause": partial(black_hole, at_leader=True),
            "the same with `tcp_mtu_probing=1`": partial(black_hole, at_leader=True, probes=True),
        },
        "cut": {
            "the leader is cut off for 0.5, 1.5, 3 s: pause": partial(cut_off, everyone=False),
            "all are cut off likewise": partial(cut_off, everyone=True),
        },
        "elections": {
            f"150 ms, 5 % loss: elections in {minutes:g} min": partial(elections, link=distant_and_lossy, seconds=60 * minutes),
        },
    }


def play(settings: Settings, wire: Path, scenario: Scenario, kind: type[Store]) -> Cell:
    """On a new cluster, in a network of its own."""
    with network.connected(wire) as hosts, tempfile.TemporaryDirectory(dir=settings.directory) as directory:
        store = kind(settings, hosts, Path(directory))
        try:
            return scenario(store)
        finally:
            store.kill(*store.processes)


def compare(settings: Settings, wire: Path, title: str, scenario: Scenario) -> list[str]:
    """Both stores play at the same time, because they mostly wait for their links."""
    with ThreadPoolExecutor() as threads:
        ours, theirs = threads.map(partial(play, settings, wire, scenario), (Tidemark, Etcd))
    row = [title, ours.figure, theirs.figure, ours.health]
    progress(" | ".join(row))
    return row


def frozen_leader(settings: Settings) -> list[str]:
    """As in the table `failover`: on loopback, and with the default settings of both."""
    cells = {name: partial(pause, settings, signal.SIGSTOP) for name, pause in (("Tidemark", writes.tidemark), ("etcd", writes.etcd))}
    runs = Runs().take_turns(settings.runs, cells)
    ours, theirs = (runs.median(name, "seconds") for name in cells)
    return [f"the leader is frozen: median pause of {settings.runs}", f"{ours:.2f} s ({ours / theirs:.2f} of etcd's)", f"{theirs:.2f} s", "–"]


def measure(settings: Settings, options: argparse.Namespace) -> None:
    if os.geteuid() != 0:
        sys.exit("the table `links` needs root, for its network namespaces")
    if not ETCD.path():
        sys.exit("etcd is missing: run scripts/system-packages.sh links")
    wire = network.compile_wire(settings.directory)
    parts = (rows for part, rows in scenarios(options.minutes).items() if part in options.only)
    rows = [compare(settings, wire, title, scenario) for part in parts for title, scenario in part.items()]
    if "frozen" in options.only:
        rows.append(frozen_leader(settings))
    print_table(["link", "**Tidemark**", f"etcd {ETCD.version()}", "Tidemark's worst status"], rows)
