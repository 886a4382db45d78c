"""Kills the leader of three nodes under load: how long appends wait, and how soon the node serves again."""

import argparse
import time
from dataclasses import dataclass
from functools import partial

from .cluster import Cluster
from .figures import Runs, Settings
from .operations import under_load


@dataclass(frozen=True)
class Failover:
    pause_seconds: float
    restart_seconds: float
    errors: int


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--kills", type=int, default=7)
    parser.add_argument("--rate", type=int, default=2000, help="conditional appends per second")


def kill_leader(cluster: Cluster) -> None:
    cluster.kill(cluster.leader())
    cluster.program.output("put", "bench", "Resumed")
    # The load must outlast the longest pause between two attempts of its clients, or their wait would not count.
    time.sleep(1.5)


def fail_over(cluster: Cluster, rate: int) -> Failover:
    meanwhile, began = under_load(cluster, kill_leader, rate), time.monotonic()
    cluster.start_missing(*cluster.flags)
    return Failover(meanwhile.max_ms / 1000, time.monotonic() - began, meanwhile.errors)


def measure(settings: Settings, options: argparse.Namespace) -> None:
    with Cluster(settings, 3) as cluster:
        cluster.start()
        # Creates the boundary and its index.
        cluster.run("--work=conditional", "--warm-up=0", "--seconds=1")
        runs = Runs().take_turns(options.kills, {"kill": partial(fail_over, cluster, options.rate)})
    pause, restart = (
        f"{runs.median('kill', figure):.1f} s (at most {max(runs.figures('kill', figure)):.1f})"
        for figure in ("pause_seconds", "restart_seconds")
    )
    print(f"In {options.kills} rounds of `kill -9` on the leader under load, appends waited for {pause},")
    print(f"and {sum(runs.figures('kill', 'errors')) or 'none'} failed. The restarted node served after {restart}.")
