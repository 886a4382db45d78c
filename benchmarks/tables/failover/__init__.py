"""How long writes pause when the leader of three nodes fails, beside etcd and NATS, and how long the rest of Tidemark does."""

import argparse
import signal
import sys
import time
from dataclasses import dataclass
from functools import partial

from ..cluster import Cluster
from ..figures import Runs, Settings, print_table
from ..operations import under_load
from ..peers import other_stores
from . import services, writes

FAULTS = {"leader killed": signal.SIGKILL, "frozen": signal.SIGSTOP, "stopped cleanly": signal.SIGTERM}
PARTS = ["stores", "services", "load"]


@dataclass(frozen=True)
class Failover:
    pause_seconds: float
    restart_seconds: float
    errors: int


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, help="some of the parts")
    parser.add_argument("--kills", type=int, default=7, help="under load")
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


def kill_under_load(settings: Settings, options: argparse.Namespace) -> None:
    with Cluster(settings, 3) as cluster:
        cluster.start()
        # Creates the boundary and its index.
        cluster.run("--work=conditional", "--warm-up=0", "--seconds=1")
        runs = Runs().take_turns(options.kills, {"kill": partial(fail_over, cluster, options.rate)})
    pause, restart = (
        f"{runs.median('kill', figure):.2f} s (at most {max(runs.figures('kill', figure)):.2f})"
        for figure in ("pause_seconds", "restart_seconds")
    )
    print(f"In {options.kills} rounds of `kill -9` on the leader under load, appends waited for {pause},")
    print(f"and {sum(runs.figures('kill', 'errors')) or 'none'} failed. The restarted node served after {restart}.")


def compare_stores(settings: Settings, options: argparse.Namespace) -> list[list[str]]:
    other_stores.install_if_asked()
    stores = {"**Tidemark**": writes.tidemark}
    for store, pause in (other_stores.ETCD, writes.etcd), (other_stores.NATS, writes.nats):
        if store.path():
            stores[f"{store.name} {store.version()}"] = pause
        else:
            note = f"Left out: {store.name}. PEERS=install installs it."
            if options.write:
                sys.exit(note)
            print(note + "\n")
    cells = {(name, fault): partial(stores[name], settings, FAULTS[fault]) for fault in FAULTS for name in stores}
    runs = Runs().take_turns(settings.runs, cells)
    return [[f"writes to {name}", *(shown(runs, (name, fault), "seconds") for fault in FAULTS)] for name in stores]


def watch_services(settings: Settings) -> list[list[str]]:
    cells = {fault: partial(services.fail_over, settings, FAULTS[fault]) for fault in FAULTS}
    runs = Runs().take_turns(settings.runs, cells)
    names = vars(runs.cells["frozen"][0])
    return [[f"Tidemark: {name}", *(shown(runs, fault, name) for fault in FAULTS)] for name in names]


def shown(runs: Runs, cell: str | tuple[str, str], figure: str) -> str:
    return f"{1000 * runs.median(cell, figure):,.0f} ({1000 * max(runs.figures(cell, figure)):,.0f})"


def measure(settings: Settings, options: argparse.Namespace) -> None:
    rows = compare_stores(settings, options) if "stores" in options.only else []
    rows += watch_services(settings) if "services" in options.only else []
    if rows:
        print_table(["pause, ms: median (longest)", *FAULTS], rows)
    if "load" in options.only:
        kill_under_load(settings, options)
