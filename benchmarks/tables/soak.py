"""Three nodes that are apart, for hours, with events that expire: what each of them uses should stay flat."""

import argparse
import json
import subprocess
import time
from contextlib import ExitStack

from local_nodes import free_addresses
from usage import MIB, descriptors, disk_bytes, memory_mib

from .cluster import Cluster
from .delay import start_proxies
from .figures import Settings, print_table, progress

PARTS = 8
SAMPLE_SECONDS = 10
LIFETIME = "2m"
LOADS = {
    "appends of 64 events": ["--work=indexed", "--batch=64"],
    "conditional appends": ["--work=contended"],
    "reads": ["--work=read"],
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--minutes", type=int, default=120)
    parser.add_argument("--delay-ms", type=float, default=5, help="between two nodes, each way")
    parser.add_argument("--rate", type=int, default=15, help="requests per second of each of three loads")


def sample(cluster: Cluster) -> list[float]:
    """Of the node that uses the most."""

    def disk_mib(part: str) -> float:
        return max(disk_bytes(cluster.directory / f"n{number}" / part) for number in cluster.nodes) / MIB

    pids = cluster.pids()
    return [max(map(memory_mib, pids)), max(map(descriptors, pids)), disk_mib("kv"), disk_mib("log")]


def measure(settings: Settings, options: argparse.Namespace) -> None:
    with Cluster(settings, 3) as cluster, ExitStack() as running:
        cluster.advertised = free_addresses(3)
        start_proxies(dict(zip(cluster.advertised, cluster.peer_addresses, strict=True)), options.delay_ms / 1000)
        # The default cache takes hours to fill at this rate, and its growth would hide a leak.
        cluster.flags.append(f"--storage-block-cache-bytes={16 * MIB}")
        cluster.start()
        cluster.program.output("boundary", "create", "bench", f"--idempotency-retention={LIFETIME}")
        common = [
            f"--rate={options.rate}",
            "--clients=4",
            f"--ttl={LIFETIME}",
            "--seconds=31536000",
            "--stop-with-stdin",
        ]
        loads = {
            name: running.enter_context(cluster.start_load(*common, *flags, stdin=subprocess.PIPE))
            for name, flags in LOADS.items()
        }
        lines, began = [], time.monotonic()
        for part in range(1, PARTS + 1):
            minutes, samples = options.minutes * part / PARTS, [sample(cluster)]
            while time.monotonic() < began + 60 * minutes:
                time.sleep(SAMPLE_SECONDS)
                samples.append(sample(cluster))
            spans = (f"{min(figure):,.0f} to {max(figure):,.0f}" for figure in zip(*samples, strict=True))
            lines.append([f"{minutes:.0f}", *spans])
            progress(" | ".join(lines[-1]))
        print_table(["until minute", "memory, MiB", "descriptors", "database, MiB", "log, MiB"], lines)
        for name, load in loads.items():
            report = json.loads(load.communicate()[0])
            latencies = f"p50 {report['p50_ms']:.1f} ms, p99 {report['p99_ms']:.1f} ms"
            print(f"* {report['operations']:,} {name}, {report['errors']} errors, {latencies}")
        print(f"* {cluster.program.output('cluster', 'verify').splitlines()[-1]}\n")
