"""What operators do to three nodes under load: how long it takes, and the p99 of saves meanwhile."""

import argparse
import json
import os
import shutil
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from statistics import median

from local_nodes import free_addresses, stop

from .cluster import Cluster
from .figures import Settings, event_count, print_table, progress
from .usage import wait_until_quiet

BACKUP = "all.backup"
IDLE = "nothing"
IDLE_SECONDS = 10


@dataclass(frozen=True)
class Meanwhile:
    seconds: float
    saves_per_second: float
    p99_ms: float
    max_ms: float
    fsync_ms: float
    errors: int


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--events", type=event_count, default=2 * 10**6, help="in the cluster before the first run")
    parser.add_argument("--rate", type=int, default=2000, help="conditional saves per second")


def idle(_: Cluster) -> None:
    time.sleep(IDLE_SECONDS)


def back_up(cluster: Cluster) -> None:
    cluster.program.output("backup", f"--to={BACKUP}")


def restore(cluster: Cluster) -> None:
    """Into the directory of a new node, on the same disk."""
    cluster.program.output("restore", BACKUP, "--data-dir=restored", *cluster.flags)


def build_index(cluster: Cluster) -> None:
    cluster.program.output("index", "create", "--boundary=bench", "again", "--field=account:text", "--wait")


def verify(cluster: Cluster) -> None:
    cluster.program.output("cluster", "verify", "--patience=3600")


def join(cluster: Cluster) -> None:
    """Until the new node has caught up and votes."""
    address, peer_address = free_addresses(2)
    place = [f"--listen={address}", f"--peer-listen={peer_address}", "--data-dir=joined", *cluster.flags]
    node = cluster.nodes[0] = cluster.program.start("server", f"--join={cluster.addresses[0]}", *place)
    while sum(member["voter"] is True for member in cluster.members()) <= cluster.size:
        if node.poll() is not None:
            raise SystemExit(f"the new node ended with {node.returncode}")
        time.sleep(0.5)


def clean_up(cluster: Cluster) -> None:
    newest = max(int(str(member["node_id"])) for member in cluster.members())
    cluster.program.output("cluster", "remove", str(newest))
    stop([cluster.nodes.pop(0)])
    cluster.program.output("index", "drop", "--boundary=bench", "again")
    (cluster.directory / BACKUP).unlink()
    for name in ("restored", "joined"):
        shutil.rmtree(cluster.directory / name)


OPERATIONS: dict[str, Callable[[Cluster], None]] = {
    "backup": back_up,
    "restore beside the cluster": restore,
    "`cluster verify`": verify,
    "index build": build_index,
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
        report = json.loads(load.communicate()[0])
    names = ("events_per_second", "p99_ms", "max_ms", "fsync_p50_ms", "errors")
    return Meanwhile(seconds, *(report[name] for name in names))


def settle(cluster: Cluster, rate: int) -> None:
    """Waits out the effects of a fill or a clean-up: cold caches, background work that pauses, and dirty pages."""
    under_load(cluster, idle, rate)
    wait_until_quiet(cluster.pids(), step=IDLE_SECONDS)
    os.sync()


def measure(settings: Settings, options: argparse.Namespace) -> None:
    runs: dict[str, list[Meanwhile]] = defaultdict(list)
    with Cluster(settings, 3) as cluster:
        cluster.start()
        cluster.fill(options.events)
        settle(cluster, options.rate)
        runs[IDLE] = [under_load(cluster, idle, options.rate) for _ in range(settings.runs)]
        progress(f"{IDLE}: {runs[IDLE]}")
        for turn in range(settings.runs):
            if turn > 0:
                clean_up(cluster)
                settle(cluster, options.rate)
            for name, operation in OPERATIONS.items():
                runs[name].append(under_load(cluster, operation, options.rate))
                progress(f"{name}: {runs[name][-1]}")

    def line(name: str) -> list[str]:
        def typical(figure: str) -> float:
            return float(median(getattr(run, figure) for run in runs[name]))

        ratio = typical("p99_ms") / median(run.p99_ms for run in runs[IDLE])
        latencies = [f"{typical('p99_ms'):.1f} **{ratio:.1f}**", f"{max(run.max_ms for run in runs[name]):,.0f}"]
        rest = [str(sum(run.errors for run in runs[name])), f"{typical('fsync_ms'):.2f}"]
        return [name, f"{typical('seconds'):.1f}", f"{typical('saves_per_second'):,.0f}", *latencies, *rest]

    print_table(["meanwhile", "seconds", "saves/s", "p99, ms", "slowest, ms", "errors", "fsync, ms"], map(line, runs))
