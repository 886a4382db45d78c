"""How fast three nodes deliver stored events to the command line, and how soon a new event arrives."""

import argparse
import json
import subprocess
import sys
import time
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from statistics import quantiles

from .cluster import Cluster
from .figures import Runs, Settings, event_count, print_table, repeated

RATE = 1000


@dataclass(frozen=True)
class Delay:
    p50_ms: float
    p99_ms: float
    fsync_ms: float


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--events", type=event_count, default=3 * 10**5, help="in the boundary")


def timed(cluster: Cluster, *words: str) -> float:
    began = time.monotonic()
    if cluster.program.start(*words, stderr=None).wait() != 0:
        sys.exit(f"tidemark {' '.join(words)} has failed")
    return time.monotonic() - began


def catch_up(cluster: Cluster, events: int) -> float:
    return timed(cluster, "subscribe", "bench", "--all", f"--limit={events}")


def consume(cluster: Cluster, events: int) -> float:
    group = f"g{time.monotonic_ns()}"
    cluster.program.output("group", "create", "bench", group, "--all")
    return timed(cluster, "consume", "bench", f"--group={group}", f"--limit={events}")


def delay(cluster: Cluster) -> Delay:
    """From the time of an event, which the leader rounds down to a millisecond. The first second does not count."""
    following = ["subscribe", "live", "--new", f"--limit={RATE * (cluster.settings.seconds + 1)}"]
    appending = ["--boundary=live", f"--rate={RATE}", "--warm-up=0", "--seconds=86400", "--stop-with-stdin"]
    with (
        cluster.start_load(*appending, stdin=subprocess.PIPE) as load,
        cluster.program.start(*following, stdout=subprocess.PIPE, stderr=None) as subscriber,
    ):
        arrivals = [(time.time(), line) for line in subscriber.stdout or []][RATE:]
        report = json.loads(load.communicate()[0])
    delays = [1000 * (at - datetime.fromisoformat(json.loads(line)["date"]).timestamp()) for at, line in arrivals]
    percentiles = quantiles(delays, n=100)
    return Delay(percentiles[49], percentiles[98], report["fsync_p50_ms"])


def measure(settings: Settings, options: argparse.Namespace) -> None:
    with Cluster(settings, 3) as cluster:
        cluster.start()
        cluster.fill(options.events)
        cluster.program.output("boundary", "create", "live")
        ways = {
            "a subscription catches up": partial(catch_up, cluster, options.events),
            "a consumer group delivers and settles": partial(consume, cluster, options.events),
        }
        cells = {name: partial(repeated, settings, way) for name, way in ways.items()}
        runs = Runs().take_turns(settings.runs, {**cells, "delay": partial(delay, cluster)})
    rows = [[name, f"{options.events / runs.median(name, 'seconds'):,.0f} events/s"] for name in ways]
    p50, p99 = (runs.median("delay", figure) for figure in ("p50_ms", "p99_ms"))
    rows.append([f"a new event arrives, at {RATE:,} per second", f"p50 {p50:.1f} ms, p99 {p99:.1f} ms"])
    print_table(["delivery", "measured"], rows)
    print(runs.fsync())
