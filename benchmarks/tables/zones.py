"""The round trips between distant members that a decision and a linearizable read take."""

import argparse
from dataclasses import replace
from functools import partial

from local_nodes import free_addresses

from .cluster import Cluster
from .delay import start_proxies
from .figures import Runs, Settings, print_table

LOADS = {
    "a lone decision": ["--work=decide", "--clients=1"],
    "a lone optimistic decision": ["--work=decide", "--clients=1", "--optimistic"],
    "a read, at 50 per second": ["--work=read", "--clients=10", "--rate=50"],
}
LEADERS = {"through the leader": 1, "through a follower": 2}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--round-trip-ms", type=float, default=40)


def measure(settings: Settings, options: argparse.Namespace) -> None:
    runs, timing = Runs(), [f"--seconds={settings.seconds}", "--warm-up=0"]
    with Cluster(settings, 3) as cluster:
        cluster.advertised = free_addresses(3)
        start_proxies(dict(zip(cluster.advertised, cluster.peer_addresses, strict=True)), options.round_trip_ms / 2000)
        # Clients reach only node 1, whichever node leads.
        cluster.flags.append(f"--advertise={cluster.addresses[0]}")
        cluster.program = replace(cluster.program, variables={"TIDEMARK_URL": cluster.addresses[0]})
        cluster.start()
        for way, leader in LEADERS.items():
            cluster.program.output("cluster", "transfer", str(leader))
            runs.take_turns(settings.runs, {(name, way): partial(cluster.run, *LOADS[name], *timing) for name in LOADS})
    rows = ([name, *(f"{runs.median((name, way), 'p50_ms') / options.round_trip_ms:.2f}" for way in LEADERS)] for name in LOADS)
    print_table([f"round trips of {options.round_trip_ms:g} ms", *LEADERS], rows)
