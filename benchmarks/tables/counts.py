"""Allocations, context switches, system calls and engine operations per request on one node. Needs root and perf."""

import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from .cluster import Cluster
from .figures import Settings, print_table

FILL = 100_000
KERNEL = {"context switches": "context-switches", "system calls": "raw_syscalls:sys_enter"}
# Rust calls this function of the allocator, and the engines call others.
ALLOCATIONS = {"Rust allocations": "mi_malloc_aligned"}
ENGINES = {
    "rocksdb": {
        "rows written": "rocksdb_writebatch_put_cf",
        "gets": "rocksdb_get_pinned_cf",
        "seeks": "rocksdb_iter_seek",
        "backward seeks": "rocksdb_iter_seek_for_prev",
    },
    "sqlite": {"steps of statements": "sqlite3_step"},
}


@contextmanager
def probes(program: Path, functions: Mapping[str, str]) -> Iterator[dict[str, str]]:
    """Defines a perf event for each function."""
    group = f"tidemark_{os.getpid()}"
    definitions = [f"--add={group}:{function}={function}" for function in functions.values()]
    subprocess.run(["perf", "probe", "--quiet", "--exec", program, *definitions], check=True)
    try:
        yield {title: f"{group}:{function}" for title, function in functions.items()}
    finally:
        subprocess.run(["perf", "probe", "--quiet", "--del", f"{group}:*"], check=True)


def count(cluster: Cluster, events: Mapping[str, str], load: list[str]) -> list[str]:
    """Each event per request, during the measured part of a load."""
    log = cluster.directory / "perf.csv"
    flags = ["-x,", "-I", "50", "-o", str(log), "-p", str(cluster.pids()[0]), "-e", ",".join(events.values())]
    with subprocess.Popen(["perf", "stat", *flags]) as perf:
        try:
            report = json.loads(cluster.start_load(*load).communicate()[0])
        finally:
            ended = time.time()
            perf.send_signal(signal.SIGINT)
    if report["errors"]:
        sys.exit(f"{' '.join(load)} had {report['errors']} errors")
    rows = [line.split(",") for line in log.read_text().splitlines() if line.strip() and not line.startswith("#")]
    # perf counts seconds from its own start, and prints a last interval when it is interrupted.
    began = report["began_unix_seconds"] - (ended - float(rows[-1][0]))
    measured = [row for row in rows if 0 < float(row[0]) - began <= report["seconds"] and row[1].isdigit()]
    totals = (sum(int(row[1]) for row in measured if row[3] == event) for event in events.values())
    return [f"{total / report['operations']:.2f}" for total in totals]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    works = ["read", "save", "conditional", "update"]
    parser.add_argument("--work", nargs="+", default=works, help="workloads of tidemark bench")
    parser.add_argument("--clients", nargs="+", type=int, default=[1, 64])


def require_perf() -> None:
    if os.geteuid() != 0 or not shutil.which("perf"):
        sys.exit("this table needs root and perf: run scripts/system-packages.sh perf, and this command, as root")


def measure(settings: Settings, options: argparse.Namespace) -> None:
    require_perf()
    # With debug information, perf would also probe each inlined copy of a function.
    program = settings.directory / "tidemark"
    subprocess.run(["strip", "--strip-debug", "-o", program, settings.tidemark], check=True)
    lines = []
    with probes(program, ALLOCATIONS | ENGINES[settings.engine]) as calls:
        for work in options.work:
            with Cluster(replace(settings, tidemark=program), 1) as cluster:
                cluster.start()
                events = FILL if work in ("read", "update") else 0
                if events:
                    cluster.fill(events)
                for clients in options.clients:
                    load = [*settings.load(work, clients), f"--fill={events}"]
                    # Probes slow the node down, which changes how often it switches threads.
                    lines.append([work, str(clients), *count(cluster, KERNEL, load), *count(cluster, calls, load)])
    print_table(["work", "clients", *KERNEL, *calls], lines)
