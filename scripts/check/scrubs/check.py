#!/usr/bin/env python3
"""Checks that no member's files have an erased or deleted value after a scrub, whatever happened before it.

    scripts/check/scrubs/check.py target/release/tidemark --seed 1 --minutes 30

Each round has three new nodes on loopback and the next seed. With every third seed, one node has SQLite. A round that fails keeps
its files. The search needs RocksDB's sst_dump, which is compiled from the prebuilt library.
"""

import argparse
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))

from member_files import sst_dump

from scrubs import orphans
from scrubs.cluster import MEMBERS, Cluster
from scrubs.workload import Workload

ESSENTIAL = ["snapshots as files", "compressed tables", "finished scrubs"]
"""A long run without one of these has not tested what it is for."""
LONG_ROUNDS, LONG_MINUTES = 3, 5
LOGGED = {
    "snapshots as files": "received a snapshot files=",
    "snapshots as rows": "received a snapshot rows=",
    "rewrites of a member's files": "scrub: this node rewrites its files",
    "copies of a member's database": "scrub: this node copies its database",
}


@contextmanager
def new_cluster(tidemark: Path, counts: Counter[str], sqlite_member: int | None = None) -> Iterator[Cluster]:
    directory = Path(tempfile.mkdtemp(prefix="tidemark-scrubs-"))
    with Cluster(tidemark, directory, counts, sqlite_member) as cluster:
        try:
            yield cluster
        except BaseException:
            print(f"\nFAILED. The files and the logs are in {directory}", file=sys.stderr)
            # The exit of a node explains more than the command that then failed.
            cluster.check_alive()
            raise
        for name, pattern in LOGGED.items():
            counts[name] += sum(cluster.logged(number, pattern) for number in MEMBERS)
    shutil.rmtree(directory)


def run_round(options: argparse.Namespace, seed: int, counts: Counter[str]) -> None:
    sqlite_member = MEMBERS[-1] if seed % 3 == 0 else None
    print(f"seed {seed}" + (f", node {sqlite_member} with SQLite" if sqlite_member else ""))
    with new_cluster(options.tidemark, counts, sqlite_member) as cluster:
        Workload(cluster, seed, options.crowds).run(options.steps)
    counts["rounds"] += 1


def run_rounds(options: argparse.Namespace, counts: Counter[str]) -> None:
    if options.minutes is None:
        for seed in range(options.seed, options.seed + options.rounds):
            run_round(options, seed, counts)
        return
    end = time.monotonic() + 60 * options.minutes
    while not counts["rounds"] or time.monotonic() < end:
        run_round(options, options.seed + counts["rounds"], counts)


def catch_seeded_faults(options: argparse.Namespace, counts: Counter[str]) -> None:
    for head_start in orphans.HEAD_STARTS:
        print(f"{' and '.join(orphans.FAULTS)}, with a head start of {head_start} s", flush=True)
        with new_cluster(options.tidemark, counts) as cluster:
            if orphans.run(cluster, options.seed, head_start):
                return
    sys.exit("the seeded faults were not caught")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tidemark", type=Path, help="a build with both engines")
    parser.add_argument("--seed", type=int, default=1, help="of the first round")
    parser.add_argument("--steps", type=int, default=12, help="of a round, beside one erasure, one snapshot and one scrub")
    parser.add_argument("--crowds", type=int, default=4000, help="the most events with many index entries in one boundary")
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--rounds", type=int, default=1)
    length.add_argument("--minutes", type=float, help="no round begins after this time")
    length.add_argument("--seeded-faults", action="store_true", help="instead checks the judges, with a build that has such faults")
    options = parser.parse_args()
    # The nodes are killed on the way out.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    sst_dump()

    counts = Counter(dict.fromkeys(ESSENTIAL, 0))
    try:
        if options.seeded_faults:
            catch_seeded_faults(options, counts)
        else:
            run_rounds(options, counts)
    finally:
        for name, count in sorted(counts.items()):
            print(f"{count:>9,} {name}")
    is_long = counts["rounds"] >= LONG_ROUNDS or (options.minutes or 0) >= LONG_MINUTES
    if is_long and (missing := [name for name in ESSENTIAL if not counts[name]]):
        sys.exit(f"the run had no {' and no '.join(missing)}")


if __name__ == "__main__":
    main()
