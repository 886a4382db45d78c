"""Conditional saves on one node whose boundary has a limit: whether its size levels off, and the p99 of saves."""

import argparse
import json
import subprocess
import time
from functools import partial

from .cluster import Cluster
from .figures import Runs, Settings, event_count, print_table, progress
from .operations import SETTLE_SECONDS, print_meanwhile, scrub, under_load
from .soak import sample

PARTS = 5
KEY_RETENTION = "10s"
"""Idempotency keys have their own retention, and with its default they would outlast the run."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--saves", type=event_count, default=10**7)
    parser.add_argument("--keep", type=event_count, default=10**6, help="events")


def events(cluster: Cluster) -> tuple[int, int]:
    """How many were saved, and how many remain."""
    shown = json.loads(cluster.program.output("boundary", "show", "bench", "--json"))
    return int((shown["last_position"] or "0/0").split("/")[1]), int(shown["events"])


def save_until(cluster: Cluster, saves: int) -> list[str]:
    """At the peak rate. Returns the highest figures meanwhile, and the rows at the end."""
    flags = ["--work=conditional", "--clients=256", "--warm-up=0", "--seconds=86400", "--stop-with-stdin"]
    saved, samples = 0, []
    with cluster.start_load(*flags, stdin=subprocess.PIPE) as load:
        while saved < saves and load.poll() is None:
            time.sleep(1)
            saved, kept = events(cluster)
            samples.append([kept, *sample(cluster)])
        report = json.loads(load.communicate()[0])
    verified = json.loads(cluster.program.output("cluster", "verify", "--json", "--patience=3600"))
    highest = (max(figure) for figure in zip(*samples, strict=True))
    figures = [saved, report["events_per_second"], report["errors"], verified["replicas"][0]["row_count"], *highest]
    line = [f"{figure:,.0f}" for figure in figures]
    progress(" | ".join(line))
    return line


def two_flushes(_: Cluster) -> None:
    """Flushes and compactions decide the p99, so each run must have the same number of them."""
    time.sleep(20)


def measure(settings: Settings, options: argparse.Namespace) -> None:
    with Cluster(settings, 1) as limited, Cluster(settings, 1) as unlimited:
        for cluster, limit in (unlimited, []), (limited, [f"--keep-events={options.keep}", "--partial-history"]):
            cluster.start()
            cluster.program.output("boundary", "create", "bench", f"--idempotency-retention={KEY_RETENTION}", *limit)
        save_until(unlimited, options.keep)
        lines = [save_until(limited, options.saves * part // PARTS) for part in range(1, PARTS + 1)]
        sizes = ["rows", "events", "memory, MiB", "descriptors", "database, MiB", "log, MiB"]
        print_table(["appends", "per second", "errors", *sizes], lines)

        # Otherwise one node would remove its keys during the turn of the other.
        for cluster in unlimited, limited:
            cluster.program.output("boundary", "change", "bench", "--idempotency-retention=1d")
        time.sleep(SETTLE_SECONDS)
        rate = round(limited.run("--work=conditional", "--seconds=10").per_second / 2)
        nodes = {"no limit": unlimited, "limit": limited}
        cells = {name: partial(under_load, node, two_flushes, rate) for name, node in nodes.items()}
        runs = Runs().take_turns(settings.runs, cells)
        runs.add("limit and scrub", under_load(limited, scrub, rate))
    print_meanwhile(runs)
