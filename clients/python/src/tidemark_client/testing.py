"""A real server for tests, and given/when/then for commands. With pytest, ask for the fixture `tidemark`."""

import os
import shutil
import subprocess
import sysconfig
import tempfile
import uuid
from collections.abc import Iterable
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from typing import Self, cast

from tidemark_client import v1
from tidemark_client._cached import CachedFacts
from tidemark_client._client import Client
from tidemark_client._decide import DecisionContext
from tidemark_client._events import NewEvent, Record, add_event
from tidemark_client._facts import Folded, Found
from tidemark_client._json import from_json
from tidemark_client._model import Command
from tidemark_client._query import Query
from tidemark_client._state_text import is_same
from tidemark_client._typed import new_events

__all__ = ["Fixture", "Outcome", "Server"]
# pytest shows the line of the test instead of these.
__tracebackhide__ = True


_SERVING = "serving clients on "
# The shell cleans up when its input ends, so a test process that is killed leaves nothing behind.
_SUPERVISE = '"$@" 2>log & exec >&-; read -r _; kill -9 $! 2>/dev/null; wait; rm -rf "$0"'
_SAVE_EVENTS = 100


class Server:
    """One node in memory, on a free port of the loopback interface. `with` stops it.

    By default `program` is that of the package `tidemark-server`, or else `tidemark` on the `PATH`.
    """

    address: str
    client: Client

    def __init__(self, program: str | os.PathLike[str] = "tidemark") -> None:
        found = shutil.which(program, path=os.pathsep.join([sysconfig.get_path("scripts"), *os.get_exec_path()]))
        if found is None:
            raise FileNotFoundError(f"cannot find {program}: install tidemark-client[server], or put it on the PATH")
        directory = tempfile.mkdtemp(prefix="tidemark-test-")
        command = [os.path.abspath(found), "server", "--engine=memory", "--listen=127.0.0.1:0"]
        self._shell = subprocess.Popen(
            ["/bin/sh", "-c", _SUPERVISE, directory, *command],
            cwd=directory,
            env={"PATH": os.environ.get("PATH", os.defpath)},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
            start_new_session=True,
        )
        line = next((line for line in self._shell.stdout or () if _SERVING in line), None)
        if line is None:
            with self._shell, open(os.path.join(directory, "log")) as log:
                raise RuntimeError(f"{found} did not start: {log.read()}")
        self.address = line.partition(_SERVING)[2].split()[0]
        self.client = Client(self.address)

    def fixture(self) -> Fixture:
        """Creates an empty boundary."""
        boundary = f"test_{uuid.uuid4().hex}"
        self.client.create_boundary(boundary)
        return Fixture(self.client, boundary, self.address)

    def close(self) -> None:
        """Stops the node, and deletes its files."""
        self.client.close()
        if self._shell.returncode is None:
            self._shell.communicate("\n")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


@dataclass(frozen=True)
class Fixture:
    """A boundary for one test."""

    client: Client
    """All tests share it, so do not close it."""
    boundary: str
    address: str
    """For further clients, such as an `AsyncClient`."""

    def strict(self, *classes: type, attributes: Iterable[str] = ()) -> Self:
        """Declares these event classes and makes the boundary strict, so that a misspelt condition fails the test."""
        self.client.declare(self.boundary, *classes, attributes=attributes)
        request = v1.SetSchemaModeRequest(boundary=self.boundary, mode=v1.SchemaMode.SCHEMA_MODE_STRICT)
        while not self.client.call("EventTypes.SetSchemaMode", request).complete:
            pass
        return self

    def given(self, *events: NewEvent | Record) -> Self:
        """Saves the history of a scenario."""
        for start in range(0, len(events), _SAVE_EVENTS):
            self.client.save(self.boundary, events[start : start + _SAVE_EVENTS])
        return self

    def when(self, command: Command) -> Outcome:
        """Executes a command, after it has asserted that each cached model gives the state of a plain fold."""
        for facts in command._model._facts:
            if isinstance(facts, CachedFacts) and (difference := self._difference(facts)):
                raise AssertionError(
                    f"the cached model {facts.cached.name} {difference}: give it a key for the arguments of its fold, "
                    "and let the fold depend on nothing else"
                )
        saved: list[NewEvent] = []

        def record(context: DecisionContext) -> list[NewEvent]:
            saved[:] = new_events(command._decide(context))
            return saved

        try:
            self.client.decide(self.boundary, command._model._facts, record)
        except Exception as error:
            return Outcome([], error)
        return Outcome(saved, None)

    def _difference(self, facts: CachedFacts) -> str:
        found: list[Found] = []
        # The command reports a fold that fails, and warns of a state that cannot be kept.
        with suppress(Exception):
            self.client.decide(self.boundary, [facts, Query(facts._criteria)], lambda seen: found.extend(seen.found))
            plain, copied = deepcopy(facts.initial), deepcopy(facts.initial)
            for event in found[1].events:
                with suppress(Exception):
                    copied = facts.decode(facts.encode(copied))
                plain, copied = facts.evolve(plain, event), facts.evolve(copied, event)
            facts.encode(plain)
            for state in cast(Folded, found[0]).state, copied:
                if not is_same(plain, state, {}):
                    return f"gives {state!r}, but a plain fold {plain!r}"
        return ""


@dataclass(frozen=True)
class Outcome:
    """The events that a command has saved, or its exception."""

    saved: list[NewEvent]
    error: Exception | None

    def then_saves(self, *events: NewEvent | Record) -> None:
        """Asserts that exactly these events were saved. Their ids and metadata are ignored."""
        if self.error is not None:
            raise self.error
        saved, expected = _compared(self.saved), _compared(new_events(events))
        if saved != expected:
            raise AssertionError(f"the events differ\n   saved: {saved}\nexpected: {expected}")

    def then_raises[X: Exception](self, kind: type[X], part: str = "") -> X:
        """Asserts that the command raised such an exception, with `part` in its message."""
        if self.error is None:
            raise AssertionError(f"expected {kind.__name__}, but the command saved {_compared(self.saved)}")
        if not isinstance(self.error, kind) or part not in str(self.error):
            raise AssertionError(f"expected {kind.__name__} with {part!r}, but got {self.error!r}") from self.error
        return self.error


def _compared(events: list[NewEvent]) -> list[dict[str, object]]:
    save = v1.SaveEventsRequest()
    for event in events:
        add_event(save, event)
    return [
        {field.name: value for field, value in event.ListFields() if field.name not in ("event_id", "metadata")}
        | {"data": event.data if event.content_type else from_json(event.data)}
        for event in save.events
    ]
