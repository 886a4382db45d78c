"""The projection of transfers that each client has, with its database and its events.

`tasks projector MODE FILE_OR_URL` prints the seconds that a mode took. The modes are
run, read, rebuild, session (the fixture of one test) or tests (of 100). commanders.py describes the mode commands.
"""

import json
import math
import random
import sqlite3
import subprocess
import sys
from contextlib import closing
from functools import partial
from pathlib import Path

import local_postgres
from client_folders import FOLDERS
from local_nodes import Nodes, wait_until

CREATE = "CREATE TABLE totals (account TEXT PRIMARY KEY, events BIGINT, total BIGINT, digest BIGINT)"

Totals = dict[str, tuple[int, int, int]]
"""By account: the number of events, their sum, and a digest that depends on their order."""


class Sqlite:
    def __init__(self, file: Path, tables: str = CREATE) -> None:
        self.target = str(file)
        with closing(sqlite3.connect(file)) as db:
            db.execute("PRAGMA journal_mode = WAL")
            db.executescript(tables)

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
