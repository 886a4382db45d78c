"""Models whose state outlasts a command: in the client's memory, and as a snapshot in a database (ADR 048)."""

import asyncio
import hashlib
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from copy import deepcopy
from dataclasses import KW_ONLY, dataclass, field
from decimal import Decimal
from typing import Any

import msgspec

from tidemark_client._events import Event
from tidemark_client._fields import validate_model
from tidemark_client._history import History, Mark
from tidemark_client._json import is_pydantic
from tidemark_client._position import Position
from tidemark_client._query import Query, query_message
from tidemark_client._state_text import encode_sorted, encode_state, is_same, models_in
from tidemark_client._states import States
from tidemark_client._store import AsyncStore, Store
from tidemark_client._tasks import logger

_SNAPSHOT_EVENTS = 1000


@dataclass(frozen=True)
class Cached:
    """For `Selection.fold`: the client keeps the state as JSON, and a command reads only the events that are new.

    A state belongs to the name, the version, the key, the boundary, the selection and the initial state, so the fold
    must depend on nothing else. It runs in the client's event loop.
    """

    name: str
    version: int
    """Change it whenever the same events would give another state."""
    _: KW_ONLY
    store: Store[Any] | AsyncStore[Any] | None = None
    """Also keeps snapshots among the checkpoints of this store. A failure of the store is only logged."""
    state_type: Any = None
    """Such as `dict[str, Decimal]`. By default the class of the initial state, or any number if that is one."""
    key: str = ""
    """Stands for the arguments that the fold uses and the selection lacks, such as a currency."""

    def __post_init__(self) -> None:
        if not isinstance(self.name, str) or not isinstance(self.version, int):
            raise TypeError('a cached model needs a name and an integer version: write Cached("balance", 1)')
        if not isinstance(self.key, str):
            raise TypeError(f"the key of a cached model must be a string, not {type(self.key).__name__}")


@dataclass(frozen=True)
class CachedFacts(Query):
    cached: Cached = field(compare=False)
    initial: Any = field(compare=False)
    evolve: Callable[[Any, Event], Any] = field(compare=False)

    def _state_type(self) -> Any:
        """A sum that begins with 0 may become any kind of number."""
        is_number = type(self.initial) in (int, float, Decimal)
        return self.cached.state_type or (int | float | Decimal if is_number else type(self.initial))

    def decode(self, text: str) -> Any:
        text, _, were_set = text.partition("\t")
        state = msgspec.json.decode(text, type=self._state_type(), dec_hook=validate_model)
        for model, names in zip(models_in(state), msgspec.json.decode(were_set), strict=True) if were_set else ():
            object.__setattr__(model, "__pydantic_fields_set__", set(names))
        return state

    def encode(self, state: object) -> str:
        """Raises an exception unless the text gives a faithful copy."""
        seen: dict[int, object] = {}
        if not is_same(state, self.decode(text := encode_state(state).decode()), seen):
            raise TypeError("it would be read back with another value: give Cached its exact state_type")
        if any(map(is_pydantic, {*map(type, seen.values())})):
            # The JSON also has the defaults, which would then count as set.
            text += "\t" + encode_state([one.model_fields_set for one in models_in(state)]).decode()
        return text


class Folding(History):
    """The fold of one command. Each attempt begins with the record, because rules may change their state."""

    def __init__(self, facts: CachedFacts, boundary: str, states: States) -> None:
        super().__init__()
        self._facts, self._states, self.cached = facts, states, facts.cached
        start = encode_sorted(["python", boundary, facts.initial])
        start += query_message(facts).SerializeToString() + (self.cached.key and f"\0{self.cached.key}").encode()
        self.former_name = f"model:{self.cached.name}:{hashlib.sha256(start).hexdigest()[:32]}"
        self.name = f"{self.former_name}:v{self.cached.version}"
        self.record = states.get(self.name)
        self.state: Any = None
        self._unsaved = 0
        self.is_due = self.was_stale = self.is_kept = False

    def resume(self) -> None:
        """Comes before a read, so that the state is not ahead of that read."""
        self.mark, self.record = Mark(), self._states.get(self.name) or self.record
        with suppress(ValueError, TypeError, msgspec.DecodeError):
            _, origin, through, first, last, expires_ms, unsaved, state = self.record.split(" ", 7)
            last, _, appended_ms = last.partition("@")
            self.state, self._unsaved, at = self._facts.decode(state), int(unsaved), Position.parse
            self.mark = Mark(origin, at(through), at(first), at(last), float(expires_ms), int(appended_ms or 0))

    @asynccontextmanager
    async def shared(self) -> AsyncIterator[None]:
        """For a long read: one command makes it, and the others go on from its result."""
        reads, own = self._states.long_reads, asyncio.Event()
        try:
            if (leading := reads.setdefault(self.name, own)) is not own:
                await leading.wait()
            if self._states.get(self.name) not in ("", self.record):
                self.resume()
                self.was_stale = False
                if not self.mark.origin:
                    self.clear()
            yield
            # The end of the attempt logs the failure.
            with suppress(Exception):
                self.keep()
        finally:
            if reads.get(self.name) is own:
                reads.pop(self.name).set()

    def clear(self) -> None:
        super().clear()
        self.state, self._unsaved = deepcopy(self._facts.initial), 0
        self.was_stale |= bool(self.record)

    def keep(self) -> None:
        if not (mark := self.mark).origin:
            return
        state = self._facts.encode(self.state)
        if self._unsaved >= _SNAPSHOT_EVENTS:
            self._unsaved, self.is_due = 0, True
        read = f"{mark.origin} {mark.through} {mark.first} {mark.last}@{mark.appended_ms} {mark.expires_ms}"
        self.record, self.is_kept = f"{self.cached.version} {read} {self._unsaved} {state}", True
        self._states.put(self.name, self.record)

    @contextmanager
    def logged(self) -> Iterator[None]:
        try:
            yield
        except Exception as why:
            logger.warning(
                "cannot load or keep the state of %s, so commands may read all its events: %s", self.name, why
            )

    def _take(self, event: Event) -> None:
        self.state = self._facts.evolve(self.state, event)
        self._unsaved += 1
