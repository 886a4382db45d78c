#!/usr/bin/env python3
"""Saves a killed cluster of three members on each engine, for the tests of all later builds.

    scripts/release/cluster-fixture.py PROGRAM node/tests/fixtures/releases/NAME 127.251.1 127.251.2

  cluster-ENGINE.tar.gz   the directories 1, 2 and 3, and the settings for `tidemark server --config N.toml --data-dir N`
  cluster-ENGINE.json     what commands print about all that was acknowledged, by command line

Member 1 was the leader. It has the longest log and the latest database, and member 3 the shortest log and the earliest
database. The last acknowledged appends are only in the logs of 1 and 2. Member 1 alone has an append to the boundary
`undecided`, which was never acknowledged: a later leader may keep it or drop it.

The members' addresses are stored, so each cluster needs a subnet of its own. Tests choose none after 127.250.
"""

import argparse
import itertools
import json
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

from local_nodes import Program, request, stop, wait_until

MEMBERS = (1, 2, 3)
ENGINES = ("sqlite", "rocksdb")
# Segments are filled with zeros in advance, so they are small.
SETTINGS = """\
engine = "{engine}"
listen = "{host}:7400"
peer_listen = "{host}:7401"

[cluster]
node_id = {number}
initial_members = "{members}"

[raft]
segment_bytes = "1 MiB"

[limits]
max_entry_bytes = "256 KiB"
max_save_bytes = "128 KiB"
max_event_bytes = "64 KiB"
peer_append_bytes = "256 KiB"

[sequencer]
entry_bytes = "128 KiB"
"""
RARE_FLUSHES = "\n[storage]\nflush_interval_ms = 3600000\n"
FIFTY_YEARS_MS = 1_577_880_000_000
UNDECIDED = "never-acknowledged"


class Cluster:
    def __init__(self, tidemark: Path, directory: Path, engine: str, subnet: str) -> None:
        self.directory, self.engine, self.subnet = directory, engine, subnet
        self.program = Program(tidemark, directory)
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.acknowledged: list[str] = []
        """The ids of the events that `append` has written."""

    def write_settings(self, more: str = "") -> None:
        members = ",".join(f"{number}={self.subnet}.{number}:7401" for number in MEMBERS)
        for number in MEMBERS:
            settings = SETTINGS.format(engine=self.engine, host=f"{self.subnet}.{number}", number=number, members=members)
            (self.directory / f"{number}.toml").write_text(settings + more)

    def start(self, *numbers: int) -> None:
        for number in numbers:
            self.nodes[number] = self.program.start("server", f"--config={number}.toml", f"--data-dir={number}")
        for number in numbers:
            self.program.variables["TIDEMARK_URL"] = f"{self.subnet}.{number}:7400"
            wait_until(f"member {number} serves", lambda: self.program.run("boundary", "list").returncode == 0)
        self.program.variables["TIDEMARK_URL"] = ",".join(f"{self.subnet}.{number}:7400" for number in sorted(self.nodes))

    def kill(self, number: int) -> None:
        with self.nodes.pop(number) as process:
            process.kill()

    def close(self) -> None:
        for number in list(self.nodes):
            self.kill(number)

    def run(self, line: str, typed: str = "") -> str:
        return self.program.output(*shlex.split(line), typed=typed)

    def printed(self, line: str) -> list[Any]:
        return [json.loads(value) for value in self.run(line).splitlines()]

    def append(self, boundary: str, event_type: str, data: object, flags: str = "", **fields: object) -> None:
        event_id = f"{event_type}-{len(self.acknowledged) + 1:03}"
        event = {"event_id": event_id, "event_type": event_type, "data": data, **fields}
        self.run(f"append {boundary} {flags}", typed=json.dumps(event))
        self.acknowledged.append(event_id)

    def wait_until_replicated(self) -> None:
        def applied() -> list[int]:
            return [member.get("applied_index") or 0 for member in self.printed("cluster status --json")[0]["members"]]

        wanted = max(applied())
        wait_until("all members have applied the log", lambda: min(applied()) >= wanted)

    def flush_database(self, number: int) -> None:
        """Restarts a member, which makes its database durable for the last time."""
        self.wait_until_replicated()
        stop([self.nodes.pop(number)])
        shutil.copytree(self.directory / f"{number}/kv", self.directory / f"flushed-{number}")
        self.start(number)

    def lose_unsynced_writes(self) -> None:
        """Does to SQLite what a power cut does. A kill alone leaves its writes in the page cache, unlike RocksDB's."""
        for number in MEMBERS:
            shutil.rmtree(self.directory / f"{number}/kv")
            shutil.copytree(self.directory / f"flushed-{number}", self.directory / f"{number}/kv")

    def log_has(self, number: int, event_id: str) -> bool:
        return any(event_id.encode() in segment.read_bytes() for segment in self.directory.glob(f"{number}/log/*.log"))


def create_boundaries(cluster: Cluster) -> None:
    for boundary in "seats", "reminders", "undecided", "reused":
        cluster.run(f"boundary create {boundary}")
    # The command line of 8900afc has no flag for this retention.
    queue = {"definition": {"name": "jobs", "retention": {"untilSettled": True}}}
    status, body = request(f"{cluster.subnet}.1:7400", "/tidemark.v1.Boundaries/CreateBoundary", queue)
    assert status == 200, body
    cluster.run("index create seats by_seat --field seat --wait")
    cluster.run("group create seats tickets --all --ordered-by seat --max-attempts 1")
    cluster.run("group create jobs workers --all")


def book(cluster: Cluster, seat: str) -> None:
    """Makes two conditional appends, and one whose condition fails."""
    is_free = f"--expect 'none: seat={seat}'"
    cluster.append("seats", "Booked", {"seat": seat}, f"{is_free} --key {seat}")
    seen = cluster.run(f"read seats --query seat={seat} --context").strip()
    # From level 21 on, SQLite keeps a value of this size in another table.
    cluster.append("seats", "Paid", {"seat": seat, "receipt": "x" * 1200}, f"--expect '{seen}: seat={seat}'")
    if cluster.program.run(*shlex.split(f"put seats Booked seat={seat} {is_free}")).returncode == 0:
        sys.exit(f"the seat {seat} was booked twice")


def use_rules_that_depend_on_the_level(cluster: Cluster, label: str) -> None:
    # From level 14 on, the schedule has the sizes of events, a pending event has a hold, and a queue is trimmed in steps.
    cluster.append("reminders", "Reminded", {"seat": label}, delay_ms=FIFTY_YEARS_MS)
    cluster.append("reminders", "Lapsed", {"seat": label}, delay_ms=FIFTY_YEARS_MS, fire_if=["none: @type=Paid"])
    cluster.append("reminders", "Fired", {"seat": label}, delay_ms=200, fire_if=["none: @type=Paid"])
    wait_until("the event happens", lambda: int(cluster.run(f"count reminders --query '@type=Fired and seat={label}'")) == 1)
    queued = int(cluster.run("count jobs"))
    for job in range(3):
        cluster.append("jobs", "Queued", {"job": f"{label}-{job}"})
    cluster.run("consume jobs --group workers --limit 2")
    wait_until("the settled events are removed", lambda: int(cluster.run("count jobs")) == queued + 1)
    # From level 31 on, a quota outlives its boundary.
    cluster.run("boundary quota reused --events-per-second 1000")
    cluster.run("boundary delete reused --confirm reused")
    cluster.run("boundary create reused")
    cluster.append("reused", "Reused", {"round": label})


def fill_and_kill(cluster: Cluster) -> dict[str, list[Any]]:
    """Returns what commands have printed after the last acknowledged write."""
    cluster.write_settings(RARE_FLUSHES)
    cluster.start(*MEMBERS)

    def has_agreed_on_level() -> bool:
        [status] = cluster.printed("cluster status --json")
        return all(member.get("feature_level") == status["feature_level"] for member in status["members"])

    wait_until("the members agree on their feature level", has_agreed_on_level)
    create_boundaries(cluster)
    for number in 3, 2, 1:
        book(cluster, f"a{number}")
        cluster.flush_database(number)
    cluster.run("cluster transfer 1")
    book(cluster, "b1")
    use_rules_that_depend_on_the_level(cluster, "b1")
    cluster.run("consume seats --group tickets --limit 2")
    cluster.wait_until_replicated()
    cluster.kill(3)

    book(cluster, "c1")
    use_rules_that_depend_on_the_level(cluster, "c1")
    cluster.program.run(*shlex.split("consume seats --group tickets --limit 1 --exec false"))
    wait_until("an event is parked", lambda: bool(cluster.printed("group parked seats tickets --json")))
    book(cluster, "c2")
    lines = [f"read {boundary}" for boundary in ("seats", "reminders", "jobs", "reused")]
    lines += ["read seats --query seat=c2", "index list seats --json", "schedule list reminders --json"]
    lines += ["group parked seats tickets --json", "boundary quota reused --json"]
    lines += [f"context seats {event['write_id']} --json" for event in cluster.printed("read seats")]
    printed = {line: cluster.printed(line) for line in lines}

    # The command waits for its input, so that it can append before the leader misses its majority.
    words = ["append", "undecided", "--expect=none: seat=d1", f"--url={cluster.subnet}.1:7400"]
    with cluster.program.start(*words, stdin=subprocess.PIPE) as appending:
        assert appending.stdin
        try:
            cluster.kill(2)
            appending.stdin.write(json.dumps({"event_id": UNDECIDED, "event_type": "Booked", "data": {"seat": "d1"}}).encode())
            appending.stdin.close()
            wait_until("the leader has logged the last append", partial(cluster.log_has, 1, UNDECIDED))
        finally:
            appending.kill()
    cluster.kill(1)
    if cluster.engine == "sqlite":
        cluster.lose_unsynced_writes()
    cluster.write_settings()
    return printed


def is_descending(numbers: Iterable[int]) -> bool:
    return all(earlier > later for earlier, later in itertools.pairwise(numbers))


def check_logs(cluster: Cluster) -> None:
    applied, logged = [], []
    for number in MEMBERS:
        [found] = cluster.printed(f"doctor {number} --json")
        applied.append(found["database"]["applied_index"])
        logged.append(found["log"]["last_index"])
    print(f"{cluster.engine}: the members have applied {applied} of {logged} entries")
    assert is_descending(applied) and is_descending(logged) and max(applied) < min(logged)
    for event_id in cluster.acknowledged:
        assert cluster.log_has(1, event_id) and cluster.log_has(2, event_id), event_id
    assert not cluster.log_has(3, cluster.acknowledged[-1])
    assert [cluster.log_has(number, UNDECIDED) for number in MEMBERS] == [True, False, False]


def check_majorities(tidemark: Path, archive: Path, engine: str, subnet: str, printed: dict[str, list[Any]]) -> None:
    """Shows that any two members print all that was acknowledged."""
    for pair in itertools.combinations(MEMBERS, 2):
        with tempfile.TemporaryDirectory() as copy, closing(Cluster(tidemark, Path(copy), engine, subnet)) as cluster:
            shutil.unpack_archive(archive, copy)
            cluster.start(*pair)
            for line, before in printed.items():
                assert (now := cluster.printed(line)) == before, (pair, line, now, before)


def write(tidemark: Path, release: Path, engine: str, subnet: str) -> None:
    with tempfile.TemporaryDirectory() as scratch, closing(Cluster(tidemark, Path(scratch), engine, subnet)) as cluster:
        printed = fill_and_kill(cluster)
        archive = Path(scratch, f"cluster-{engine}.tar.gz")
        files = [f"{number}{suffix}" for number in MEMBERS for suffix in ("", ".toml")]
        flags = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--exclude=admin.token"]
        subprocess.run(["tar", *flags, "-czf", archive, *files], cwd=scratch, check=True)
        check_logs(cluster)
        check_majorities(tidemark, archive, engine, subnet, printed)
        release.mkdir(exist_ok=True)
        shutil.copy(archive, release)
        (release / f"cluster-{engine}.json").write_text(json.dumps(printed, separators=(",", ":")) + "\n")


def loopback_subnet(text: str) -> str:
    if not re.fullmatch(r"127\.25[1-4]\.\d{1,3}", text):
        raise argparse.ArgumentTypeError(f"{text} is not between 127.251.0 and 127.254.255")
    return text


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tidemark", type=Path, help="a binary with both engines")
    parser.add_argument("release", type=Path, help="the folder of its fixtures")
    parser.add_argument("subnets", type=loopback_subnet, nargs=2, metavar="SUBNET", help="for SQLite, and for RocksDB")
    options = parser.parse_args()
    for engine, subnet in zip(ENGINES, options.subnets, strict=True):
        write(options.tidemark, options.release, engine, subnet)


if __name__ == "__main__":
    main()
