"""Nodes with a boundary of orders, and what operators do to them."""

import json
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Literal

from local_nodes import Nodes, Program, free_addresses, request, stop, wait_until

BOUNDARY = "bench"
HOURS = 4 * 3600
ARCHIVE = ["--archive-url=archive", "--archive-key-file=archive.key"]
KEY_RETENTION = "10s"
"""A large store has idempotency keys only for a small share of its events."""
SHORT_LOG = ["--raft-segment-bytes=4MiB", "--raft-snapshot-log-bytes=4MiB", "--raft-keep-log-bytes=1MiB"]
SHORT_LOG += ["--limits-max-event-bytes=128KiB", "--limits-max-save-bytes=256KiB", "--sequencer-entry-bytes=256KiB"]
SHORT_LOG += ["--limits-max-entry-bytes=1MiB"]
SCALED = ["--storage-table-file-bytes=1MiB", "--storage-compress-above-bytes=4MiB", "--archive-part-bytes=1MiB"]
"""With these two, a store of a few MiB has what a large one has: cuts of the log, many files, and compression."""


def setting_of(flag: str) -> str:
    """Seeded faults add up, so each is a setting of its own."""
    return flag if flag.startswith("--fault=") else flag.partition("=")[0]


class Shop(Nodes):
    """The commands are those of `path`. The nodes are too, unless `server` names another build."""

    def __init__(self, path: Path, directory: Path, size: int, flags: list[str], server: Path | None = None) -> None:
        super().__init__(path, directory, size)
        self.directory, self.flags, self.size = directory, [*flags, *ARCHIVE], size
        self.server = Program(server or path, directory)
        self.archive = directory / "archive"
        self.archive.mkdir()
        self.program.output("archive", "key", "--to=archive.key")

    def ask(self, *words: str) -> Any:
        return json.loads(self.program.output(*words, "--json"))

    def start(self, number: int, *flags: str, build: Program | None = None) -> None:
        """A number above the initial members joins as a learner. Later flags replace earlier ones."""
        while len(self.addresses) < number:
            address, peer_address = free_addresses(2)
            self.addresses, self.peer_addresses = [*self.addresses, address], [*self.peer_addresses, peer_address]
        members = ",".join(f"{member}={self.peer_addresses[member - 1]}" for member in range(1, self.size + 1))
        founder = [f"--node-id={number}", f"--initial-members={members}"]
        role = founder if number <= self.size else [f"--join={self.addresses[0]}", "--learner"]
        listen = [f"--listen={self.address_of(number)}", f"--peer-listen={self.peer_addresses[number - 1]}"]
        chosen = {setting_of(flag): flag for flag in [*self.flags, *flags]}.values()
        with (self.directory / f"n{number}.log").open("ab") as log:
            words = ["server", f"--data-dir=n{number}", *role, *listen, *chosen]
            self.nodes[number] = (build or self.server).start(*words, stderr=log.fileno())

    def log(self, number: int) -> str:
        return (self.directory / f"n{number}.log").read_text()

    def transferred(self, number: int, count: Literal["rchar", "wchar"]) -> int:
        """The bytes that a node has read or written since its start."""
        lines = Path(f"/proc/{self.nodes[number].pid}/io").read_text().splitlines()
        return int(dict(line.split(": ") for line in lines)[count])

    def stop(self, number: int) -> None:
        stop([self.nodes.pop(number)])

    def wait_until_serving(self) -> None:
        wait_until("the nodes respond", lambda: self.program.run("boundary", "list").returncode == 0, HOURS)

    def open(self, *flags: str) -> None:
        """Starts the initial members, and creates the boundary with its second index. The load creates the first."""
        for number in range(1, self.size + 1):
            self.start(number, *flags)
        self.wait_until_serving()
        self.program.output("boundary", "create", BOUNDARY, f"--idempotency-retention={KEY_RETENTION}")
        self.program.output("index", "create", BOUNDARY, "by_customer", "--field=customer:text", "--wait")

    def events(self) -> int:
        return int(self.ask("boundary", "show", BOUNDARY)["events"])

    @contextmanager
    def load(self, *flags: str) -> Iterator[dict[str, Any]]:
        """Appends orders during the block. Afterwards the dictionary has the report of `tidemark bench`."""
        words = ["bench", "--nodes=0", "--json", "--work=order", "--warm-up=0", f"--seconds={HOURS}", "--stop-with-stdin"]
        report: dict[str, Any] = {}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with self.program.start(*words, f"--directory={self.directory}", *flags, **pipes) as running:
            try:
                yield report
            finally:
                report |= json.loads(running.communicate()[0])

    def grow_to(self, events: int) -> None:
        """Sixteen orders share an append. The end is slower, so that it overshoots little."""
        for rate, margin in (10**6, 20_000), (250, 500), (20, 0):
            if self.events() < events - margin:
                with self.load("--batch=16", "--clients=16", f"--rate={rate}"):
                    wait_until("the orders are appended", partial(self._has, events - margin), HOURS, 0.1)

    def _has(self, events: int) -> bool:
        return self.events() >= events

    def member(self, number: int) -> dict[str, Any]:
        members = json.loads(self.program.run("cluster", "status", "--json").stdout or "{}").get("members", [])
        return next((member for member in members if member["node_id"] == number), {})

    def wait_until_caught_up(self, number: int) -> None:
        """Also until all its indexes are ready, whichever build it is."""
        wanted = self.member(1)["applied_index"]
        wait_until(f"node {number} catches up", lambda: self.member(number).get("applied_index", 0) >= wanted, HOURS, 0.2)

        def is_indexed() -> bool:
            status, body = request(self.address_of(number), "/tidemark.v1.Indexes/ListIndexes", {"boundary": BOUNDARY})
            return status == 200 and "INDEX_STATE_BUILDING" not in body

        wait_until(f"node {number} has its indexes", is_indexed, HOURS, 0.2)

    def tables(self, number: int) -> dict[int, Path]:
        """The table files by their inodes, which a scrub's switch keeps."""
        return {path.stat().st_ino: path for path in (self.directory / f"n{number}/kv").glob("db-*/*.sst")}

    def base_bytes(self) -> int:
        return sum(path.stat().st_size for folder in ("base", "parts") for path in self.archive.glob(f"0/{folder}/*/*"))

    def start_archive(self) -> None:
        self.program.output("archive", "start", "--base-every=1d")
        self.program.output("archive", "flush", "--wait=4h")

    def take_base(self) -> None:
        """Shortens the interval until one base is due, but not a second one."""
        before = self.base_ms()
        age = (self.member(1)["clock_ms"] - before) // 1000
        self.program.output("archive", "start", f"--keep={900 * age}s", f"--base-every={age}s", "--yes")
        wait_until("there is another base", lambda: self.base_ms() != before, HOURS, 0.1)
        self.program.output("archive", "start", "--keep=7d", "--base-every=1d")

    def base_ms(self) -> int:
        return int(json.loads(request(self.addresses[0], "/tidemark.v1.Cluster/GetClusterInfo", {})[1])["archive"]["baseAtMs"])

    def customer(self) -> str:
        """One that has orders."""
        return str(json.loads(self.program.output("read", BOUNDARY, "--limit=1").splitlines()[0])["data"]["customer"])


def settle() -> None:
    """Until the idempotency keys have expired, and the nodes have flushed."""
    time.sleep(22)
