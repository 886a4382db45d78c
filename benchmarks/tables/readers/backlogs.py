"""How fast a relay, a group and a subscription work off stored events, in turns with another build."""

import argparse
import asyncio
import sys
import time
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from local_nodes import stop, wait_until

from ..cluster import Cluster
from ..delivery import catch_up, consume
from ..failover.writes import ask_nats
from ..figures import Runs, Settings, Timed, event_count, print_table, repeated
from ..peers.other_stores import NATS

RELAY = "a relay fills a stream with three replicas"
FROM_A_CLUSTER = {"a subscription catches up": catch_up, "a consumer group delivers and settles": consume}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("other", type=Path, help="the build to compare with")
    parser.add_argument("--events", type=event_count, default=10**5, help="in the boundary")


def relayed(address: str) -> int:
    """The number of messages in the stream, or 0 while NATS does not say."""
    with suppress(OSError):
        asking = ask_nats(address, "$JS.API.STREAM.INFO.TIDEMARK_bench", {})
        info = asyncio.run(asyncio.wait_for(asking, timeout=1))
        return int(info.get("state", {}).get("messages", 0))
    return 0


def relay(settings: Settings, events: int) -> Timed:
    """The time for all events at the rate after the first of them, which waits for leases and elections."""
    with NATS.running(settings.directory, nats_options="") as (address, _), Cluster(settings, 3) as cluster:
        cluster.start()
        cluster.fill(events)
        stop(cluster.nodes.values())
        cluster.flags += [f"--nats-url=nats://{address}", "--nats-mode=event", "--nats-replicas=3"]
        cluster.start()
        wait_until("the relay begins", lambda: relayed(address) > 0)
        left = events - relayed(address)
        began = time.monotonic()
        if left < events / 2:
            sys.exit("the relay was half done before it could be timed: raise --events")
        wait_until("the stream has every event", lambda: relayed(address) >= events, patience=600, pause=0.05)
        return Timed((time.monotonic() - began) * events / left)


def measure(settings: Settings, options: argparse.Namespace) -> None:
    if not NATS.path():
        sys.exit("there is no nats-server: put the last one that scripts/setup/nats-servers.sh prints on the PATH")
    builds = {"other": replace(settings, tidemark=options.other.resolve()), "this": settings}
    runs = Runs()
    with ExitStack() as running:
        cells = {}
        for build, own in builds.items():
            cluster = running.enter_context(Cluster(own, 3))
            cluster.start()
            cluster.fill(options.events)
            for name, way in FROM_A_CLUSTER.items():
                cells[name, build] = partial(repeated, own, partial(way, cluster, options.events))
        runs.take_turns(settings.runs, cells)
    relays = {(RELAY, build): partial(relay, own, options.events) for build, own in builds.items()}
    runs.take_turns(settings.runs, relays)

    rows = []
    for name in [*FROM_A_CLUSTER, RELAY]:
        rates = [f"{options.events / runs.median((name, build), 'seconds'):,.0f}" for build in builds]
        rows.append([name, *rates, runs.spread((name, "other"), (name, "this"), "seconds")])
    print_table(["backlog", "the other build, events/s", "this build, events/s", "ratio"], rows)
    print(f"NATS was {NATS.version()}.")
