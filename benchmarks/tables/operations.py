"""What operators do to three nodes under load: how long it takes, and the p99 of saves meanwhile."""

import argparse
import json
import os
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from local_nodes import free_addresses
from usage import wait_until_quiet

from .cluster import Cluster
from .figures import Runs, Settings, event_count, print_table, progress

BACKUP = "all.backup"
IDLE = "nothing"
JOIN_LOG = "joined.log"
LOG_BYTES_PER_EVENT = 50
"""The log keeps less than the events of the fill, but is cut in whole segments. So a join needs a snapshot from about
300,000 events on."""
SETTLE_SECONDS = 11
"""A node flushes every 10 s, and may cut its log a second later."""


@dataclass(frozen=True)
class Meanwhile:
    seconds: float
    saves_per_second: float
    p99_ms: float
    max_ms: float
    fsync_ms: float
    errors: int


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--events", type=event_count, default=3 * 10**5, help="in the cluster before each turn")
    parser.add_argument("--rate", type=int, default=2000, help="conditional saves per second")
    parser.add_argument("--only", nargs="+", choices=OPERATIONS, default=["backup", "verify", "join"], help="these operations")
    parser.add_argument("--against", type=Path, help="another build, which takes turns with this one")


def idle(cluster: Cluster) -> None:
    time.sleep(cluster.settings.seconds)


def back_up(cluster: Cluster) -> None:
    cluster.program.output("backup", f"--to={BACKUP}")


def restore(cluster: Cluster) -> None:
    """Into the directory of a new node, on the same disk."""
    cluster.program.output("restore", BACKUP, "--data-dir=restored", *cluster.flags)


def build_index(cluster: Cluster) -> None:
    cluster.program.output("index", "create", "--boundary=bench", "again", "--field=account:text", "--wait")


def verify(cluster: Cluster) -> None:
    cluster.program.output("cluster", "verify", "--patience=3600")


def scrub(cluster: Cluster) -> None:
    cluster.program.output("cluster", "scrub", "--wait")


def join(cluster: Cluster) -> None:
    """Until the new node has caught up and votes."""
    address, peer_address = free_addresses(2)
    place = [f"--listen={address}", f"--peer-listen={peer_address}", "--data-dir=joined", *cluster.flags]
    with (cluster.directory / JOIN_LOG).open("wb") as log:
        node = cluster.program.start("server", f"--join={cluster.addresses[0]}", *place, stderr=log.fileno())
    cluster.nodes[0] = node
    while sum(member["voter"] is True for member in cluster.members()) <= cluster.size:
        if node.poll() is not None:
            raise SystemExit(f"the new node ended with {node.returncode}")
        time.sleep(0.5)


OPERATIONS: dict[str, Callable[[Cluster], None]] = {
    "backup": back_up,
    "restore": restore,
    "verify": verify,
    "scrub": scrub,
    "index": build_index,
    "join": join,
}


def under_load(cluster: Cluster, operation: Callable[[Cluster], None], rate: int) -> Meanwhile:
    wait_until_quiet(cluster.pids())
    flags = ["--work=conditional", f"--rate={rate}", "--warm-up=1", "--seconds=86400", "--stop-with-stdin"]
    with cluster.start_load(*flags, stdin=subprocess.PIPE) as load:
        time.sleep(1.2)
        began = time.monotonic()
        operation(cluster)
        seconds = time.monotonic() - began
        time.sleep(max(0, cluster.settings.seconds - seconds))
        report = json.loads(load.communicate()[0])
    names = ("events_per_second", "p99_ms", "max_ms", "fsync_p50_ms", "errors")
    return Meanwhile(seconds, *(report[name] for name in names))


def turn(settings: Settings, options: argparse.Namespace) -> dict[str, Meanwhile]:
    """On new nodes, because the saves of a turn would make the operations of the next one longer."""
    with Cluster(settings, 3) as cluster:
        log_bytes = options.events * LOG_BYTES_PER_EVENT
        cluster.flags += [f"--raft-snapshot-log-bytes={log_bytes}", f"--raft-keep-log-bytes={log_bytes}"]
        cluster.start()
        cluster.fill(options.events)
        # The flush and the dirty pages of the fill would slow the syncs of the baseline down.
        time.sleep(SETTLE_SECONDS)
        os.sync()
        wanted = {*options.only, *(["backup"] if "restore" in options.only else [])}
        chosen = {IDLE: idle} | {name: operation for name, operation in OPERATIONS.items() if name in wanted}
        runs = {name: under_load(cluster, operation, options.rate) for name, operation in chosen.items()}
        if "join" in runs:
            by_snapshot = "received a snapshot" in (cluster.directory / JOIN_LOG).read_text()
            progress("joined by snapshot" if by_snapshot else "joined from the log")
        return runs


def print_meanwhile(runs: Runs) -> None:
    def line(cell: object) -> list[str]:
        seconds, rate, p99 = (runs.median(cell, figure) for figure in ("seconds", "saves_per_second", "p99_ms"))
        slowest, errors = max(runs.figures(cell, "max_ms")), sum(runs.figures(cell, "errors"))
        return [str(cell), f"{seconds:.1f}", f"{rate:,.0f}", f"{p99:.1f}", f"{slowest:,.0f}", str(errors)]

    print_table(["meanwhile", "seconds", "appends/s", "p99, ms", "slowest of all, ms", "errors"], map(line, runs.cells))
    print(runs.fsync())


def measure(settings: Settings, options: argparse.Namespace) -> None:
    builds, runs = {"": settings.tidemark} | ({", other build": options.against} if options.against else {}), Runs()
    for _ in range(settings.runs):
        for label, build in builds.items():
            for name, run in turn(replace(settings, tidemark=build), options).items():
                runs.add(name + label, run)
    print_meanwhile(runs)
