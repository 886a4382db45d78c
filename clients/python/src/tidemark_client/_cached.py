"""Models whose state outlasts a command: in the client's memory, and as a snapshot in a database (ADR 048)."""

from __future__ import annotations

import hashlib
import inspect
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from copy import deepcopy
from dataclasses import KW_ONLY, dataclass, field
from typing import Any

import msgspec

from tidemark_client._events import Event
from tidemark_client._fields import validate_model
from tidemark_client._history import History, Mark
from tidemark_client._json import is_record
from tidemark_client._position import Position
from tidemark_client._query import Query, query_message
from tidemark_client._states import States
from tidemark_client._store import AsyncStore, Store
from tidemark_client._tasks import logger

_SNAPSHOT_EVENTS = 1000


@dataclass(frozen=True)
class Cached:
    """For `Selection.fold`: the client keeps the state as JSON, and a command reads only the events that are new.

    A state belongs to the name, the version, the boundary, the selection and the initial state, so the fold must depend
    on nothing else. It runs in the client's event loop.
    """

    name: str
    version: int
    """Change it whenever the same events would give another state."""
    _: KW_ONLY
    store: Store[Any] | AsyncStore[Any] | None = None
    """Also keeps snapshots among the checkpoints of this store. A failure of the store is only logged."""
    state_type: Any = None
    """Such as `dict[str, Decimal]`. By default the class of the initial state."""

    def __post_init__(self) -> None:
        if not isinstance(self.name, str) or not isinstance(self.version, int):
            raise TypeError('a cached model needs a name and an integer version: write Cached("balance", 1)')


@dataclass(frozen=True)
class CachedFacts(Query):
    cached: Cached = field(compare=False)
    initial: Any = field(compare=False)
    evolve: Callable[[Any, Event], Any] = field(compare=False)


class Folding(History):
    """The fold of one command. Each attempt begins with the record, because rules may change their state."""

    def __init__(self, facts: CachedFacts, boundary: str, states: States) -> None:
        super().__init__()
        self._facts, self._states, self.store = facts, states, facts.cached.store
        start = _encode(["python", boundary, facts.initial], "deterministic") + query_message(facts).SerializeToString()
        self.name = f"model:{facts.cached.name}:{hashlib.sha256(start).hexdigest()[:32]}"
        self.record = states.get(self.name)
        self.state: Any = None
        self._unsaved = 0
        self.is_due = self.was_stale = False
        self.is_kept = False

    def resume(self) -> None:
        """Comes before the first read of an attempt, so that the state is not ahead of that read."""
        self.mark = Mark()
        with suppress(ValueError, TypeError, msgspec.DecodeError):
            record = self._states.get(self.name) or self.record
            version, origin, through, first, last, expires_ms, unsaved, state = record.split(" ", 7)
            if int(version) == self._facts.cached.version:
                self.state, self._unsaved, at = self._decode(state), int(unsaved), Position.parse
                self.mark = Mark(origin, at(through), at(first), at(last), float(expires_ms))

    def clear(self) -> None:
        super().clear()
        self.state, self._unsaved = deepcopy(self._facts.initial), 0
        self.was_stale |= bool(self.record)

    def keep(self) -> None:
        if not (mark := self.mark).origin:
            return
        with _logged(self):
            if not _is_same(self.state, self._decode(state := _encode(self.state).decode())):
                raise TypeError("it would be read back with another value: give Cached its exact state_type")
            if self._unsaved >= _SNAPSHOT_EVENTS:
                self._unsaved, self.is_due = 0, True
            read = f"{mark.origin} {mark.through} {mark.first} {mark.last} {mark.expires_ms}"
            self.record, self.is_kept = f"{self._facts.cached.version} {read} {self._unsaved} {state}", True
            self._states.put(self.name, self.record)

    def _take(self, event: Event) -> None:
        self.state = self._facts.evolve(self.state, event)
        self._unsaved += 1

    def _decode(self, state: str) -> Any:
        state_type = self._facts.cached.state_type or type(self._facts.initial)
        return msgspec.json.decode(state, type=state_type, dec_hook=validate_model)


class Snapshots:
    """Loads them before a block and stores them after it, in the caller's thread or task."""

    def __init__(self, histories: Sequence[History]) -> None:
        self._folds: list[tuple[Folding, Any]] = [
            (one, one.store) for one in histories if isinstance(one, Folding) and one.store is not None
        ]

    async def __aenter__(self) -> None:
        for fold, store in self._folds:
            with _logged(fold):
                fold.record = fold.record or await _result(store.checkpoint(fold.name))

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        for fold, store in self._folds if issubclass(kind or Exception, Exception) else ():
            with _logged(fold):
                # A stale snapshot may hold erased data.
                if fold.is_kept and (fold.is_due or (fold.was_stale and await _result(store.checkpoint(fold.name)))):
                    nothing = _result if inspect.iscoroutinefunction(store.advance) else lambda _: None
                    await _result(store.advance(fold.name, None, fold.record, nothing))

    def __enter__(self) -> None:
        if any(inspect.iscoroutinefunction(store.advance) for _, store in self._folds):
            raise TypeError("the store of this model is for asyncio: use AsyncClient, or a blocking store")
        next(self.__aenter__().__await__(), None)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        next(self.__aexit__(kind).__await__(), None)


async def _result(value: Any) -> Any:
    return await value if inspect.isawaitable(value) else value


@contextmanager
def _logged(fold: Folding) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        logger.warning("cannot load or keep the state of %s, so commands may read all its events: %s", fold.name, error)


def _encode(state: object, order: Any = None) -> bytes:
    return msgspec.json.encode(state, enc_hook=_dump_model, order=order)


def _dump_model(value: Any) -> object:
    if not is_record(type(value)):
        raise TypeError(f"the state of a cached model cannot hold {type(value).__name__}: use a dataclass")
    return value.model_dump(by_alias=True, round_trip=True)


def _is_same(kept: Any, read: Any) -> bool:
    """Stricter than ==, for which a Counter equals a dict, and 1 equals Decimal(1)."""
    if type(kept) is not type(read):
        return False
    if isinstance(kept, dict):
        return _is_same([*kept], [*read]) and _is_same([*kept.values()], [*read.values()])
    if isinstance(kept, list | tuple):
        return len(kept) == len(read) and all(map(_is_same, kept, read))
    if isinstance(kept, set | frozenset):
        return {*map(repr, kept)} == {*map(repr, read)}
    if is_record(type(kept)) and hasattr(kept, "__dict__"):
        return kept == read and _is_same(sorted(vars(kept).items()), sorted(vars(read).items()))
    return bool(kept == read and repr(kept) == repr(read))
