"""Restarts three nodes in turn under load. Fails if an append fails, an event is missing, or anything pauses for over a second."""

import argparse
import sys

from local_nodes import stop, wait_until

from .failover.services import RATE, running
from .figures import Settings, print_table, progress

PAUSE_SECONDS_MAX = 1


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--rate", type=int, default=RATE, help="conditional appends per second")


def measure(settings: Settings, options: argparse.Namespace) -> None:
    with running(settings, options.rate) as services:
        cluster = services.cluster
        for number in [1, 2, 3] * settings.runs:
            progress(f"restarting node {number}; node {cluster.leader()} leads")
            stop([cluster.nodes[number]])
            if code := cluster.nodes[number].returncode:
                sys.exit(f"node {number} ended with {code}")
            services.start_node(number)
            services.wait_until_steady()
        pauses = services.finish()

        def is_complete() -> bool:
            stored = len(cluster.program.output("read", "bench", "--json").splitlines())
            return {services.relayed, *map(len, services.delays.values())} == {stored}

        wait_until("all readers and NATS have every event", is_complete, pause=1)
    # One value of an ordered group may wait while the others go on.
    pauses |= {f"{name}, slowest event": max(delays.values()) for name, delays in services.delays.items()}
    head = [f"{3 * settings.runs} restarts, {services.relayed:,} events", "longest pause, ms"]
    print_table(head, ([name, f"{1000 * seconds:,.0f}"] for name, seconds in pauses.items()))
    if late := [name for name, seconds in pauses.items() if seconds > PAUSE_SECONDS_MAX]:
        sys.exit(f"paused for more than {PAUSE_SECONDS_MAX} s: {'; '.join(late)}")
