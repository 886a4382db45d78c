"""The shares of the processor time of servers and client, by part of the code. Needs root and perf."""

import argparse
import os
import re
import subprocess
import time
from collections import Counter

from .cluster import Cluster
from .counts import require_perf
from .figures import Settings, print_table

HERTZ = 999
CLIENT, BACKGROUND, REST = "the benchmark's client", "RocksDB's flushes and compactions", "the runtime, and the rest"
# The innermost frame that matches decides.
PARTS = {
    "the engine's writes and searches": r"rocksdb|sqlite3",
    "the log": r"tidemark_raft::(log|vfs)",
    "apply, with the decoding of entries": r"tidemark_state_machine::(apply|chunk)|tidemark_raft::machine",
    "the history check": r"history_check",
    "reads": r"tidemark_server::(reads|api::read)",
    "the sequencer and consensus": r"tidemark_server::write_path|openraft|tidemark_raft::(network|group|handle)",
    "the API: validation and encoding": r"tidemark_server::(api|access|convert)",
    "gRPC and sockets, for clients and peers": r"\b(h2|hyper|tonic)::|tcp_(send|recv)msg",
}
ROWS = [CLIENT, *reversed(PARTS), BACKGROUND, REST]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--work", nargs="+", default=["conditional", "decide"], help="workloads of tidemark bench")
    parser.add_argument("--clients", type=int, default=64)


def part_of(sample: str, client: int) -> str:
    thread, *frames = sample.strip().splitlines()
    if thread.split()[-1] == str(client):
        return CLIENT
    if thread.startswith("rocksdb:"):
        return BACKGROUND
    return next((part for frame in frames for part, names in PARTS.items() if re.search(names, frame)), REST)


def shares(settings: Settings, work: str, nodes: int, clients: int) -> list[str]:
    seconds, file = settings.runs * settings.seconds, settings.directory / "perf.data"
    with Cluster(settings, nodes) as cluster:
        cluster.start()
        with cluster.start_load(f"--work={work}", f"--clients={clients}", f"--seconds={seconds + 1}") as load:
            time.sleep(2)
            pids = ",".join(map(str, [load.pid, *cluster.pids()]))
            flags = ["--quiet", "--no-buildid", "-g", "-e", "cpu-clock", f"--freq={HERTZ}", f"--pid={pids}", f"--output={file}"]
            subprocess.run(["perf", "record", *flags, "sleep", str(seconds)], check=True)
            load.communicate()
    samples = subprocess.check_output(["perf", "script", "--no-inline", "-F", "comm,pid,ip,sym", "-i", file], text=True)
    counts = Counter(part_of(sample, load.pid) for sample in samples.strip().split("\n\n"))
    idle = 1 - counts.total() / (HERTZ * seconds * len(os.sched_getaffinity(0)))
    busy = (counts[part] / counts.total() for part in ROWS)
    return [f"{100 * share:.0f}" for share in (*busy, idle)]


def measure(settings: Settings, options: argparse.Namespace) -> None:
    require_perf()
    cases = [(work, nodes) for work in options.work for nodes in (1, 3)]
    columns = [shares(settings, work, nodes, options.clients) for work, nodes in cases]
    names = [*ROWS, "*idle, of all time*"]
    head = [f"`{work}`, {nodes} node{'s' * (nodes > 1)}" for work, nodes in cases]
    print_table(["% of the busy time", *head], zip(names, *columns, strict=True))
