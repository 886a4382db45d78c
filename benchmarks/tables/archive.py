"""What an archive in a directory costs: the rate of appends, its lag, replay, a restore's memory, and restarts."""

import argparse
import json
import math
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass, replace
from functools import partial

from local_nodes import free_addresses, metric, request, stop, wait_until
from usage import MIB, disk_bytes

from .cluster import Cluster
from .figures import Runs, Settings, event_count, observe, print_table

ARCHIVE = ["--archive-url=archive", "--archive-key-file=archive.key"]
# The smaller restore fills them too, so any difference is growth.
SMALL_CACHES = [f"--storage-memtable-bytes={8 * MIB}", f"--storage-block-cache-bytes={8 * MIB}"]
FILL_STEP = 100_000
SAMPLE_SECONDS = 0.1
IDLE_SECONDS_MIN = 120
RESTART_SECONDS_MAX = 3600
# The default of raft.snapshot_log_bytes, and two segments.
USUAL_LOG_BYTES = 384 * MIB


@dataclass(frozen=True)
class Loaded:
    per_second: float
    fsync_ms: float | None
    replayed_per_second: float | None


class Archived(Cluster):
    def __init__(self, settings: Settings, size: int) -> None:
        super().__init__(settings, size)
        self.archive, self.metrics = self.directory / "archive", free_addresses(size)
        self.archive.mkdir()
        self.program.output("archive", "key", "--to=archive.key")

    def start(self) -> float:
        began = time.monotonic()
        for number, address in enumerate(self.metrics, 1):
            self.start_node(number, *self.flags, *ARCHIVE, f"--metrics-listen={address}")

        def is_ready() -> bool:
            if any(node.poll() is not None for node in self.nodes.values()):
                raise SystemExit("a node has exited")
            return all(request(address, "/readyz")[0] == 200 for address in self.metrics)

        wait_until("the nodes are ready", is_ready, RESTART_SECONDS_MAX)
        return time.monotonic() - began

    def start_archive(self) -> None:
        self.program.output("archive", "start")
        self.flush()

    def flush(self) -> None:
        self.program.output("archive", "flush", "--wait=1h")

    def objects(self) -> int:
        return sum(path.is_file() for path in self.archive.rglob("*"))

    def restore(self, *flags: str) -> tuple[float, float]:
        """Kills the nodes. Returns the events per second and the peak resident MiB of the whole command."""
        self.flush()
        self.kill()
        began, words = time.monotonic(), ["restore", "--archive", "--data-dir=restored", "--json", *ARCHIVE]
        restoring = self.program.start(*words, *self.flags, *flags, stdout=subprocess.PIPE, stderr=None)
        _, status, used = os.wait4(restoring.pid, 0)
        if status != 0:
            raise SystemExit("the restore failed")
        return json.loads(restoring.communicate()[0])["events"] / (time.monotonic() - began), used.ru_maxrss / 1024


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--only", nargs="+", choices=[*PARTS, "idle"], default=[*PARTS, "idle"], help="these parts")
    parser.add_argument("--events", type=event_count, default=4 * FILL_STEP, help="in the smaller restore")
    parser.add_argument(
        "--held-mib", type=int, default=1024, help="of log at the restart; the disk needs four times that"
    )


def rate(settings: Settings, _: argparse.Namespace) -> None:
    lags: dict[int, list[float]] = {1: [], 3: []}
    # Twice as long as in other tables, so that each run has a progress report.
    load = replace(settings, seconds=2 * settings.seconds).load("conditional", 64)

    def run(size: int, is_archived: bool) -> Loaded:
        with ThreadPoolExecutor() as threads, Archived(settings, size) as cluster:
            cluster.start()
            if is_archived:
                cluster.start_archive()
            running = threads.submit(observe, cluster.start_load(*load), cluster.pids())
            while wait([running], SAMPLE_SECONDS).not_done:
                # Also without an archive, so that both pay for the scrapes.
                lag = min(metric(address, "archive_lag_seconds") for address in cluster.metrics)
                lags[size] += [lag] if is_archived else []
            result = running.result()
            return Loaded(result.per_second, result.fsync_ms, cluster.restore()[0] if is_archived else None)

    runs = Runs().take_turns(
        settings.runs, {(size, on): partial(run, size, on) for size in lags for on in (False, True)}
    )

    def line(size: int) -> list[str]:
        off, on, p99 = (size, False), (size, True), sorted(lags[size])[len(lags[size]) * 99 // 100]
        replayed = f"{runs.median(on, 'replayed_per_second'):,.0f}"
        return [str(size), runs.shown(off), runs.shown(on), runs.spread(on, off, "per_second"), f"{p99:.1f}", replayed]

    print_table(["nodes", "appends/s", "with an archive", "ratio", "p99 of the lag, s", "replayed/s"], map(line, lags))
    print(runs.fsync(), end="\n\n")


def memory(settings: Settings, options: argparse.Namespace) -> None:
    def line(half: int) -> list[str]:
        with Archived(settings, 1) as cluster:
            cluster.flags.append(f"--raft-snapshot-bytes-per-second={1024 * MIB}")
            cluster.start()
            cluster.fill(half)
            cluster.start_archive()
            cluster.fill(2 * half)
            figures = cluster.restore(*SMALL_CACHES)
            return [f"{figure:,.0f}" for figure in (2 * half, disk_bytes(cluster.archive) / MIB, *figures)]

    half = whole_steps(options.events / 2)
    print_table(["events restored", "archive, MiB", "events/s", "peak memory, MiB"], map(line, (half, 10 * half)))


def restart(settings: Settings, options: argparse.Namespace) -> None:
    with Archived(settings, 1) as cluster:
        log = cluster.directory / "n1/log"

        def line(name: str) -> list[str]:
            stop(cluster.nodes.values())
            for segment in log.iterdir():
                with segment.open("rb") as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            return [name, f"{disk_bytes(log) / MIB:,.0f}", f"{cluster.start():.1f}"]

        cluster.flags.append(f"--archive-max-log-bytes={2 * options.held_mib * MIB}")
        cluster.start()
        cluster.start_archive()
        cluster.archive.rename(cluster.directory / "unmounted")
        cluster.fill(FILL_STEP)
        cluster.fill(whole_steps(FILL_STEP * options.held_mib * MIB / metric(cluster.metrics[0], "archive_held_bytes")))
        held = line("held for the archive")
        cluster.program.output("archive", "stop")
        wait_until("the log is cut", lambda: disk_bytes(log) <= USUAL_LOG_BYTES)
        print_table(["log", "MiB", "restart, s"], [held, line("after `archive stop`")])


def whole_steps(events: float) -> int:
    return math.ceil(events / FILL_STEP) * FILL_STEP


PARTS = {"rate": rate, "memory": memory, "restart": restart}


def measure(settings: Settings, options: argparse.Namespace) -> None:
    with Archived(settings, 1) as idle:
        idle.start()
        idle.start_archive()
        began, before = time.monotonic(), idle.objects()
        for name, part in PARTS.items():
            if name in options.only:
                part(settings, options)
        if "idle" in options.only:
            time.sleep(max(0, began + IDLE_SECONDS_MIN - time.monotonic()))
            print(
                f"An idle node wrote {(idle.objects() - before) * 60 / (time.monotonic() - began):.1f} objects per minute."
            )
