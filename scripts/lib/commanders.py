"""The mode `commands` of each client's projector.

For a line `ACCOUNT VERSION KEY` it executes a command on three models. The first folds the payments of the account,
and is cached with snapshots unless the version is 0. The others read the account `other`. In each attempt it prints the
number of payments, their digest, and how many events it has folded for this command. It then reads the amount to pay,
and prints `done` when that is appended.
"""

import json
import subprocess
import sys
import uuid
from pathlib import Path
from typing import NamedTuple

from local_nodes import Nodes
from projectors import CREATE, Projector, Sqlite


class Attempt(NamedTuple):
    events: int
    digest: int
    folded: int


class Commander:
    def __init__(
        self,
        language: str,
        directory: Path,
        variables: dict[str, str],
        tables: str = CREATE,
    ) -> None:
        self.language = language
        self.projector = Projector(
            language, Sqlite(directory / f"{language}.db", tables), variables
        )
        self.start()

    def start(self) -> None:
        command, variables = (
            self.projector.command("commands"),
            self.projector.variables,
        )
        self.process = subprocess.Popen(
            command,
            env=variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def close(self) -> None:
        with self.process:
            self.process.kill()

    def begin(self, account: str, version: int) -> Attempt:
        return self.send(f"{account} {version} {uuid.uuid4()}") or sys.exit(
            f"{self.language} has not run its rules"
        )

    def send(self, line: object) -> Attempt | None:
        """None if the command is done."""
        assert self.process.stdin and self.process.stdout
        print(line, file=self.process.stdin, flush=True)
        words = self.process.stdout.readline().split() or sys.exit(
            f"{self.language} has ended"
        )
        return None if words == ["done"] else Attempt(*map(int, words))


def create_payments(nodes: Nodes, *flags: str) -> None:
    nodes.program.output("boundary", "create", "payments", "--partial-history", *flags)
    nodes.program.output(
        "index", "create", "payments", "by_account", "--field=account", "--wait"
    )


def append_payments(
    nodes: Nodes, account: str, amounts: range | list[int], **options: int
) -> None:
    events = (
        {
            "event_type": "Paid",
            "data": {"account": account, "amount": amount},
            **options,
        }
        for amount in amounts
    )
    nodes.program.output(
        "append", "payments", "--batch=1000", typed="\n".join(map(json.dumps, events))
    )
