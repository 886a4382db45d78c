"""Three members with small files and a short log, and what can happen to them."""

import json
import re
import subprocess
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from threading import Event, Thread

from local_nodes import wait_until
from shop import SCALED, SHORT_LOG, Shop

MEMBERS = (1, 2, 3)
PATIENCE = 180
"""Seconds for anything. No check here is about speed."""
TINY = ["--storage-table-file-bytes=256KiB", "--storage-compress-above-bytes=256KiB", "--storage-memtable-bytes=1MiB"]
FLAGS = [*SHORT_LOG, *SCALED, *TINY, "--storage-flush-interval-ms=200", "--raft-snapshot-bytes-per-second=4MiB"]
VISITS, BALLAST = "visits", "ballast"
SECONDS_BETWEEN_VISITS = 0.05
RECEIVING, INSTALLED = "receiving a snapshot", "installed a snapshot"


def event_line(event_type: str, data: object, **more: object) -> str:
    return json.dumps({"event_type": event_type, "data": data, **more}) + "\n"


class Cluster(Shop):
    def __init__(self, path: Path, directory: Path, counts: Counter[str], sqlite_member: int | None = None) -> None:
        super().__init__(path, directory, len(MEMBERS), FLAGS)
        self.counts = counts
        self.engines = {number: "sqlite" if number == sqlite_member else "rocksdb" for number in MEMBERS}
        self.faults: list[str] = []
        """For the members that start from now on."""

    def command(self, *words: str, typed: str = "") -> str:
        return self.program.output(*words, f"--timeout={PATIENCE}", typed=typed)

    def append(self, boundary: str, lines: Iterable[str], batch: int) -> None:
        self.command("append", boundary, f"--batch={batch}", f"--patience={PATIENCE}", typed="".join(lines))

    def data_dir(self, number: int) -> Path:
        return self.directory / f"n{number}"

    def logged(self, number: int, pattern: str) -> int:
        return len(re.findall(pattern, self.log(number)))

    def check_alive(self) -> None:
        ended = {number: node.returncode for number, node in self.nodes.items() if node.poll() is not None}
        assert not ended, f"nodes have exited by themselves, with these codes: {ended}"

    def revive(self, *numbers: int) -> None:
        for number in numbers:
            self.start(number, f"--engine={self.engines[number]}", *(f"--fault={fault}" for fault in self.faults))

    def crash(self, number: int) -> None:
        self.check_alive()
        self.kill(number)
        self.counts["kills"] += 1

    def start_all(self) -> None:
        self.revive(*MEMBERS)
        self.wait_until_level()

    def found(self) -> None:
        self.start_all()
        for boundary in VISITS, BALLAST:
            self.command("boundary", "create", boundary)

    @contextmanager
    def stopped(self) -> Iterator[None]:
        """All members stop together, so that none has time to tidy up while another is examined."""
        self.check_alive()
        for node in self.nodes.values():
            node.terminate()
        for number in MEMBERS:
            code = self.nodes[number].wait(PATIENCE)
            del self.nodes[number]
            assert code == 0, f"node {number} has stopped with {code}"
        yield
        self.start_all()

    def wait_until_at(self, numbers: Iterable[int], figure: str, least: int) -> None:
        """`figure` is one of a member in `cluster status`."""

        def have_reached() -> bool:
            self.check_alive()
            return all((self.member(number).get(figure) or 0) >= least for number in numbers)

        wait_until(f"the nodes {numbers} have a {figure} of {least}", have_reached, PATIENCE, 0.1)

    def wait_until_level(self) -> None:
        """Until all members have applied what is committed now."""
        self.command("boundary", "list")
        committed = max(self.member(number).get("committed_index") or 0 for number in MEMBERS)
        self.wait_until_at(MEMBERS, "applied_index", max(committed, 1))

    def wait_until_logged(self, number: int, pattern: str, before: int) -> None:
        def has_logged() -> bool:
            self.check_alive()
            return self.logged(number, pattern) > before

        wait_until(f"node {number} logs `{pattern}`", has_logged, PATIENCE)

    def lead(self, number: int) -> None:
        def has_taken_over() -> bool:
            self.check_alive()
            return self.program.run("cluster", "transfer", str(number)).returncode == 0

        wait_until(f"node {number} leads", has_taken_over, PATIENCE, 0.1)

    def leave_behind(self, number: int) -> None:
        """Kills a member, and appends until the others have cut the entries that it needs."""
        self.crash(number)
        others = [other for other in MEMBERS if other != number]
        self.command("put", BALLAST, "Marked")
        missed = max(self.member(other).get("last_log_index") or 0 for other in others)
        # More than two segments. It compresses to nearly nothing, and expires.
        self.append(BALLAST, [event_line("Filled", {"text": "." * 100_000}, ttl_ms=1000)] * 100, batch=2)
        self.wait_until_at(others, "first_log_index", missed + 2)

    @contextmanager
    def scrubbing(self, *flags: str) -> Iterator[None]:
        """The block runs beside a scrub, which is finished afterwards."""
        words = ["cluster", "scrub", "--wait", f"--timeout={PATIENCE}", *flags]
        with self.program.start(*words, stderr=subprocess.PIPE) as waiting:
            try:
                yield
                complaint = waiting.communicate(timeout=PATIENCE)[1].decode()
            finally:
                waiting.kill()
        assert waiting.returncode == 0, f"tidemark {' '.join(words)} ended with {waiting.returncode}: {complaint}"
        self.counts["finished scrubs"] += 1

    def scrub(self) -> None:
        with self.scrubbing():
            pass

    @contextmanager
    def visited(self) -> Iterator[None]:
        """A light load of numbered events, all of which must be there afterwards. It also slows the removal of indexes down."""
        words = ["append", VISITS, "--batch=1", f"--patience={10 * PATIENCE}"]
        is_over, sent = Event(), list[int]()
        with (self.directory / "visits.log").open("wb") as log:
            appending = self.program.start(*words, stdin=subprocess.PIPE, stderr=log.fileno())

        def send() -> None:
            assert appending.stdin
            with appending.stdin as pipe:
                while not is_over.wait(SECONDS_BETWEEN_VISITS):
                    pipe.write(event_line("Visited", {"number": len(sent)}).encode())
                    pipe.flush()
                    sent.append(len(sent))

        Thread(target=send, daemon=True).start()
        try:
            yield
            is_over.set()
            assert appending.wait(PATIENCE) == 0, "an append has failed: see visits.log"
        finally:
            is_over.set()
            appending.kill()
            appending.wait()
        stored = [json.loads(line)["data"]["number"] for line in self.command("read", VISITS).splitlines()]
        assert stored == sent, f"{len(sent)} visits were acknowledged, {len(stored)} are stored; lost: {set(sent) - set(stored)}"
        self.counts["acknowledged visits"] += len(sent)
