#!/usr/bin/env python3
"""Kills a projection in each language while leaders die, and compares its SQLite table with the fold of the log.

With --measure it times a rebuild against a plain read, and the test fixture, instead.
`tasks projector MODE FILE` prints the seconds that a mode took. The modes are
run, read, rebuild, session (the fixture of one test) or tests (of 100).
"""

import json
import random
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from statistics import median

from client_folders import FOLDERS, parser_of_languages
from local_nodes import Nodes, user_environment, wait_until

KILLS_PER_LEADER = 5
TURNS = 7

Totals = dict[str, tuple[int, int, int]]
"""By account: the number of events, their sum, and a digest that depends on their order."""


class Projector:
    def __init__(self, language: str, directory: Path, variables: dict[str, str]) -> None:
        self.language, self.file, self.variables = language, directory / f"{language}.db", variables
        self.instances: list[subprocess.Popen[bytes]] = []
        self.db = sqlite3.connect(self.file, timeout=60)
        self.db.execute("PRAGMA journal_mode = WAL")
        self.db.execute("CREATE TABLE totals (account TEXT PRIMARY KEY, events INT, total INT, digest INT)")

    def command(self, mode: str) -> list[str | Path]:
        return [FOLDERS[self.language] / "tasks", "projector", mode, self.file]

    def seconds(self, mode: str) -> float:
        return float(subprocess.check_output(self.command(mode), env=self.variables))

    def start(self) -> None:
        self.instances.append(subprocess.Popen(self.command("run"), env=self.variables))

    def kill_oldest(self) -> None:
        with self.instances.pop(0) as instance:
            instance.kill()

    def close(self) -> None:
        while self.instances:
            self.kill_oldest()
        self.db.close()

    def totals(self) -> Totals:
        if any(instance.poll() is not None for instance in self.instances):
            sys.exit(f"{self.language}: the projection has ended by itself")
        return {row[0]: row[1:] for row in self.db.execute("SELECT * FROM totals")}

    def has_applied(self, events: int) -> bool:
        return count(self.totals()) >= events


def count(totals: Totals) -> int:
    return sum(events for events, _, _ in totals.values())


def pay(nodes: Nodes, events: int, note_bytes: int = 0) -> None:
    lines = []
    for _ in range(events):
        note = random.randbytes(note_bytes // 2).hex()
        data = {"account": f"a{random.randrange(1000)}", "amount": random.randrange(10**6), "note": note}
        lines.append(json.dumps({"event_type": "Paid", "data": data}))
    nodes.program.output("append", "payments", typed="\n".join(lines))


def compare_with_log(nodes: Nodes, projectors: list[Projector]) -> int:
    expected: Totals = {}
    for line in nodes.program.output("read", "payments").splitlines():
        data = json.loads(line)["data"]
        (events, total, digest), amount = expected.get(data["account"], (0, 0, 0)), data["amount"]
        expected[data["account"]] = events + 1, total + amount, (digest * 31 + amount) % 1_000_000_007
    for one in projectors:
        wait_until(f"{one.language} has all events", partial(one.has_applied, count(expected)))
        if one.totals() != expected:
            sys.exit(
                f"{one.language}: the table of {count(one.totals())} events differs from the log of {count(expected)}"
            )
    return count(expected)


def kill(nodes: Nodes, projectors: list[Projector], kills: int) -> None:
    done = threading.Event()

    def keep_paying() -> None:
        while not done.is_set():
            pay(nodes, 100)

    with ThreadPoolExecutor() as threads, ExitStack() as at_end:
        at_end.callback(threads.submit(keep_paying).result)
        at_end.callback(done.set)
        for one in projectors:
            one.start()
        for turn in range(kills):
            for one in projectors:
                # The only instance makes progress, so it is the active one when its standby starts.
                wait_until(f"{one.language} makes progress", partial(one.has_applied, count(one.totals()) + 1))
                one.start()
            if turn % KILLS_PER_LEADER == 0:
                nodes.start_missing()
                nodes.kill(nodes.leader())
            for one in random.sample(projectors, len(projectors)):
                time.sleep(random.uniform(0, 0.8))
                one.kill_oldest()
    events, leaders = compare_with_log(nodes, projectors), len(range(0, kills, KILLS_PER_LEADER))
    print(f"each projection equals the fold of {events} events, after {kills} kills of it and {leaders} of the leader")


def measure(nodes: Nodes, projectors: list[Projector], events: int) -> None:
    pay(nodes, events, note_bytes=210)
    print("| client | read, events/s | rebuild, events/s | ratio | fixture: session, ms | each further test, ms |")
    print("| --- " * 6 + "|")
    for one in projectors:
        turns = [[one.seconds(mode) for mode in ("read", "rebuild", "session", "tests")] for _ in range(TURNS)]
        read, rebuild, session, tests = map(median, zip(*turns, strict=True))
        rates = f"{events / read:,.0f} | {events / rebuild:,.0f} | {median(turn[0] / turn[1] for turn in turns):.2f}"
        print(f"| {one.language} | {rates} | {1000 * session:.0f} | {1000 * (tests - session) / 99:.1f} |", flush=True)
    compare_with_log(nodes, projectors)


def main() -> None:
    parser = parser_of_languages(__doc__)
    parser.add_argument("--kills", type=int, default=50)
    parser.add_argument("--measure", type=int, metavar="EVENTS")
    options = parser.parse_args()
    with ExitStack() as at_end:
        directory = Path(at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-projections-")))
        nodes = at_end.enter_context(Nodes(options.tidemark, directory, 3))
        nodes.start_missing()
        nodes.program.output("boundary", "create", "payments")
        variables = user_environment(options.tidemark, directory) | {"TIDEMARK_URL": nodes.url}
        projectors = [at_end.enter_context(closing(Projector(one, directory, variables))) for one in options.languages]
        if options.measure:
            measure(nodes, projectors, options.measure)
        else:
            kill(nodes, projectors, options.kills)


if __name__ == "__main__":
    main()
