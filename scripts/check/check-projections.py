#!/usr/bin/env python3
"""Kills a projection of transfers in each language while leaders die and PostgreSQL restarts.

A second connection must never see a sum other than 0, and in the end the table must equal the fold of the log.
A language with a store for PostgreSQL uses that, unless you give --sqlite.

With --measure it times a rebuild against a plain read, and the test fixture, instead.
`tasks projector MODE FILE_OR_URL` prints the seconds that a mode took. The modes are
run, read, rebuild, session (the fixture of one test) or tests (of 100).
"""

import itertools
import json
import math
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

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

import local_postgres
from client_folders import FOLDERS, parser_of_languages
from local_nodes import Nodes, user_environment, wait_until

KILLS_PER_LEADER = 5
TURNS = 7
WITH_POSTGRES = ("python", "go", "java")
CREATE = "CREATE TABLE totals (account TEXT PRIMARY KEY, events BIGINT, total BIGINT, digest BIGINT)"
# A node cuts the batches of a subscription at 1,000 events. No size divides that, and the last one exceeds it.
SAVE_EVENTS = [7, 33, 101] * 5 + [1203]

Totals = dict[str, tuple[int, int, int]]
"""By account: the number of events, their sum, and a digest that depends on their order."""


class Sqlite:
    def __init__(self, file: Path) -> None:
        self.target = str(file)
        with closing(sqlite3.connect(file)) as db:
            db.execute("PRAGMA journal_mode = WAL")
            db.execute(CREATE)

    def totals(self) -> Totals | None:
        with closing(sqlite3.connect(self.target, timeout=60)) as db:
            return {row[0]: row[1:] for row in db.execute("SELECT * FROM totals")}


class Postgres:
    def __init__(self, server: local_postgres.Postgres, name: str) -> None:
        self.target = f"{server.url.rpartition('/')[0]}/{name}"
        self.psql(server.url, f"CREATE DATABASE {name}").check_returncode()
        self.psql(self.target, CREATE).check_returncode()

    def totals(self) -> Totals | None:
        """None while the server restarts."""
        ended = self.psql(self.target, "SELECT * FROM totals")
        rows = (line.split("|") for line in ended.stdout.splitlines())
        return None if ended.returncode else {row[0]: (int(row[1]), int(row[2]), int(row[3])) for row in rows}

    @staticmethod
    def psql(url: str, statement: str) -> subprocess.CompletedProcess[str]:
        command = [local_postgres.program("psql"), "--no-psqlrc", "-At", "--command", statement, url]
        return subprocess.run(command, capture_output=True, text=True, check=False)


class Projector:
    def __init__(self, language: str, database: Sqlite | Postgres, variables: dict[str, str]) -> None:
        self.language, self.database, self.variables = language, database, variables
        self.instances: list[subprocess.Popen[bytes]] = []
        self.seen: set[int] = set()
        """The states that the second connection has seen, by their numbers of events."""

    def command(self, mode: str) -> list[str | Path]:
        return [FOLDERS[self.language] / "tasks", "projector", mode, self.database.target]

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

    def totals(self) -> Totals:
        if any(instance.poll() is not None for instance in self.instances):
            sys.exit(f"{self.language}: the projection has ended by itself")
        totals = self.database.totals() or {}
        if balance := sum(total for _, total, _ in totals.values()):
            sys.exit(f"{self.language}: after {count(totals)} events the sum is {balance}: half a save was committed")
        self.seen.add(count(totals))
        return totals

    def has_applied(self, events: int) -> bool:
        return count(self.totals()) >= events


def count(totals: Totals) -> int:
    return sum(events for events, _, _ in totals.values())


def pay(nodes: Nodes, saves: int, events: int, note_bytes: int = 0) -> None:
    """Only the whole of a save sums to 0."""
    lines = []
    for _ in range(saves):
        credits = [random.randrange(1, 10**6) for _ in range(events - 1)]
        for amount in [*credits, -sum(credits)]:
            note = random.randbytes(note_bytes // 2).hex()
            data = {"account": f"a{random.randrange(1000)}", "amount": amount, "note": note}
            lines.append(json.dumps({"event_type": "Paid", "data": data}))
    nodes.program.output("append", "payments", f"--batch={events}", typed="\n".join(lines))


def compare_with_log(nodes: Nodes, projectors: list[Projector]) -> int:
    expected: Totals = {}
    for line in nodes.program.output("read", "payments").splitlines():
        data = json.loads(line)["data"]
        (events, total, digest), amount = expected.get(data["account"], (0, 0, 0)), data["amount"]
        # The remainder of SQL has the sign of the dividend.
        expected[data["account"]] = events + 1, total + amount, int(math.fmod(digest * 31 + amount, 1_000_000_007))
    for one in projectors:
        wait_until(f"{one.language} has all events", partial(one.has_applied, count(expected)))
        if one.totals() != expected:
            sys.exit(
                f"{one.language}: the table of {count(one.totals())} events differs from the log of {count(expected)}"
            )
    return count(expected)


def kill(nodes: Nodes, postgres: local_postgres.Postgres, projectors: list[Projector], kills: int) -> None:
    done = threading.Event()

    def keep_paying() -> None:
        for events in itertools.cycle(SAVE_EVENTS):
            if done.wait(0.05):
                return
            pay(nodes, 1, events)

    with ThreadPoolExecutor() as threads, ExitStack() as at_end:
        at_end.callback(threads.submit(keep_paying).result)
        at_end.callback(done.set)
        for one in projectors:
            one.start()
        for turn in range(kills):
            for one in projectors:
                # The only instance makes progress, so it is the active one when its standby starts.
                wait_until(f"{one.language} makes progress", partial(one.has_applied, max(one.seen, default=0) + 1))
                one.start()
            if turn % KILLS_PER_LEADER == 0:
                nodes.start_missing()
                nodes.kill(nodes.leader())
            if turn % KILLS_PER_LEADER == 1:
                local_postgres.restart(postgres.directory)
            for one in random.sample(projectors, len(projectors)):
                until = time.monotonic() + random.uniform(0, 0.8)
                while time.monotonic() < until:
                    one.totals()
                    time.sleep(0.02)
                one.kill_oldest()
                one.totals()
    events, leaders = compare_with_log(nodes, projectors), len(range(0, kills, KILLS_PER_LEADER))
    restarts, states = len(range(1, kills, KILLS_PER_LEADER)), sum(len(one.seen) for one in projectors)
    print(
        f"each projection equals the fold of {events} events, after {kills} kills of it, {leaders} of the leader "
        f"and {restarts} of PostgreSQL; all {states} states that were seen sum to 0"
    )


def measure(nodes: Nodes, projectors: list[Projector], events: int) -> None:
    pay(nodes, events // 100, 100, note_bytes=210)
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
    parser.add_argument("--sqlite", action="store_true")
    options = parser.parse_args()
    with ExitStack() as at_end:
        directory = Path(at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-projections-")))
        nodes = at_end.enter_context(Nodes(options.tidemark, directory, 3))
        nodes.start_missing()
        nodes.program.output("boundary", "create", "payments")
        variables = user_environment(options.tidemark, directory) | {"TIDEMARK_URL": nodes.url}
        postgres, projectors = at_end.enter_context(local_postgres.running()), []
        for one in options.languages:
            has_postgres = one in WITH_POSTGRES and not options.sqlite and not options.measure
            database = Postgres(postgres, one) if has_postgres else Sqlite(directory / f"{one}.db")
            projectors.append(at_end.enter_context(closing(Projector(one, database, variables))))
        if options.measure:
            measure(nodes, projectors, options.measure)
        else:
            kill(nodes, postgres, projectors, options.kills)


if __name__ == "__main__":
    main()
