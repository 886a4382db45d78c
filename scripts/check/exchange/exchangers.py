"""Talks to `tasks exchanger`, the program of each client that has an event type for each kind.

Its events have the fields `serial` and `datum`. It answers each line of JSON with one, which has `error` if the client
has raised one. Each command has `do`, `kind` and `boundary`:

    declare   declares the type
    write     appends an event with `serial` and `value`
    read      returns the `value` of the event with `serial`. For each of `comparisons`, `matches` says whether a
              selection finds the event by that value, or is null if the client refuses the selection
    check     returns the number of events that `check` calls `undecodable`
"""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

from client_folders import FOLDERS

FIELD = "datum"


class Exchanger:
    def __init__(self, client: str, directory: Path, variables: dict[str, str]) -> None:
        """`pydantic` is the Python client with models in place of dataclasses."""
        self.client = client
        self._log = directory / f"{client}.log"
        self._bytes_seen = 0
        self.warned_of: set[str] = set()
        """The kinds for which it has logged a warning that names the field."""
        folder = FOLDERS["python" if client == "pydantic" else client]
        with self._log.open("w") as log:
            self._process = subprocess.Popen(
                [folder / "tasks", "exchanger", client],
                env=variables,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                encoding="utf-8",
            )

    def close(self) -> None:
        with self._process:
            self._process.kill()

    def ask(self, do: str, kind: str, boundary: str, **arguments: object) -> dict[str, Any]:
        assert self._process.stdin and self._process.stdout
        print(json.dumps({"do": do, "kind": kind, "boundary": boundary, **arguments}), file=self._process.stdin)
        self._process.stdin.flush()
        line = self._process.stdout.readline() or sys.exit(f"{self.client} has ended: {self._log.read_text()[-3000:]}")
        if FIELD in self._new_warnings() and do == "read":
            self.warned_of.add(kind)
        return dict(json.loads(line))

    def _new_warnings(self) -> str:
        with self._log.open("rb") as log:
            log.seek(self._bytes_seen)
            text = log.read()
        self._bytes_seen += len(text)
        return text.decode(errors="replace")
