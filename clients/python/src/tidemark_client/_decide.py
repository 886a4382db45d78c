"""Read, decide, and save if the facts still hold. If they do not, read and decide again."""

import asyncio
import inspect
import random
from collections.abc import Hashable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import dataclass, replace
from time import monotonic

from tidemark_client import v1
from tidemark_client._cluster import Cluster
from tidemark_client._errors import ApiError, ConflictError, ContendedError, UnavailableError
from tidemark_client._events import Event, Observation, Tracking, Written, written_of
from tidemark_client._facts import FactReader, Facts, Found, as_fresh_as, query_of
from tidemark_client._position import NOTHING, START
from tidemark_client._query import query_message
from tidemark_client._request_context import stamp
from tidemark_client._reused_key import look_up, warn_of_other_condition
from tidemark_client._save import save_message
from tidemark_client._turns import Queue
from tidemark_client._typed import Events, new_events

EVENTS_MAX = 100_000
_PAUSE_DOUBLINGS_MAX = 5
_PAUSE_MAX = 0.5

type Decision = Events | None


@dataclass(slots=True)
class DecisionContext:
    """The events that one attempt at a decision has read. They show one state of the boundary."""

    found: list[Found]
    """One for each of the facts."""
    attempt: int = 1
    """One more after each conflict."""

    @property
    def events(self) -> list[Event]:
        """The events of all facts, each once, in the order of the log."""
        # The events that a test has made may have no position.
        events = {
            id(event) if event.position == START else event.position: event
            for found in self.found
            for event in found.events
        }
        return sorted(events.values(), key=lambda event: event.position)


@dataclass(frozen=True, slots=True)
class Decided:
    """The result of a decision."""

    written: Written | None
    """`None` if there was nothing to save."""
    attempts: int


class Decider:
    """The steps of one decision. Between them, each kind of client decides and saves in its own way.

    `end` and the coroutines belong to the client's event loop.
    """

    def __init__(
        self,
        cluster: Cluster,
        boundary: str,
        facts: Facts | Sequence[Facts],
        tracking: Tracking | None,
        key: str | None,
        fingerprint: str | None,
        attempts_max: int | None,
        events_max: int,
    ) -> None:
        self._cluster, self._boundary, self._tracking, self._key = cluster, boundary, tracking, key
        self._facts = list(facts) if isinstance(facts, Sequence) and not isinstance(facts, str) else [facts]
        if not self._facts:
            raise ValueError("a decision needs a condition: give at least one query, or use save()")
        if key == "":
            raise ValueError("the key is empty: give one that names the request, or None")
        if fingerprint is not None and not (key and fingerprint):
            raise ValueError("a fingerprint needs a key, and must not be empty: give both, or no fingerprint")
        self._fingerprint = fingerprint or ""
        self._attempts_max, self.reader = attempts_max, FactReader(cluster, boundary, self._facts, events_max)
        self._attempts = self._conflicts_in_turn = 0
        self._observations: list[Observation] = []
        self._began_at = 0.0
        self._deadline: float | None = None
        self._place: tuple[Queue, asyncio.Future[None]] | None = None

    async def begin(self, is_optimistic: bool) -> DecisionContext | Decided:
        """The first attempt, or the result that the key already has."""
        self._cluster.enter()
        if queue := self._cluster.turns.find(map(self._name_of, self._facts)):
            await self._wait_in(queue)
        self.reader.is_optimistic = is_optimistic
        try:
            return await self._read()
        except Exception as error:
            if not is_optimistic or isinstance(error, UnavailableError):
                raise
        self.reader.forget()
        return await self.go_on(None)

    def deciding(self) -> AbstractContextManager[None]:
        return suppress(Exception) if self.reader.is_optimistic else nullcontext()

    async def go_on(self, refusal: ApiError | None) -> DecisionContext | Decided:
        """What follows an attempt that has saved nothing."""
        if self.reader.is_optimistic:
            # Only an append validates the view, so no other result counts.
            self.reader.is_optimistic, self._attempts = False, 0
            return await self._read()
        if refusal is None:
            return self.decided(None)
        if refusal.reason == "IDEMPOTENCY_KEY_REUSED" and (decided := await self._look_up()):
            return decided
        if not isinstance(refusal, ConflictError):
            raise refusal
        now = monotonic()
        if self._attempts_max is None:
            self._deadline = self._deadline or self._cluster.deadline_after(None)
        if now >= self._deadline if self._deadline else self._attempts >= (self._attempts_max or 0):
            raise ContendedError(self._attempts, refusal) from None
        if self._place and self._place[0].is_turn_of(self._place[1]):
            # The rival is another client.
            longest = 2 * (now - self._began_at) * 2 ** min(self._conflicts_in_turn, _PAUSE_DOUBLINGS_MAX)
            self._conflicts_in_turn += 1
            await asyncio.sleep(random.uniform(0, min(longest, _PAUSE_MAX)))
        else:
            names = [self._name_of(self._facts[refusal.observation])]
            if refusal.actual != NOTHING:
                names.append((self._boundary, refusal.actual))
            await self._wait_in(self._cluster.turns.find_or_open(names))
        return await self._read()

    def save_of(self, decision: Decision) -> v1.SaveEventsRequest | None:
        """`None` if there is nothing to save."""
        if inspect.iscoroutine(decision):
            decision.close()
            raise TypeError("the deciding function has returned a coroutine: await it, with AsyncClient")
        if not (events := new_events(decision)):
            return None
        save = save_message(self._boundary, events, self._observations, self._tracking, self._key)
        save.fingerprint = self._fingerprint
        if basis := self.reader.basis():
            save.basis.CopyFrom(basis)
        stamp(save)
        return save

    def decided(self, written: Written | None) -> Decided:
        return Decided(written, self._attempts)

    def end(self) -> None:
        if self._place is not None:
            self._place[0].leave(self._place[1])

    def _name_of(self, facts: Facts) -> Hashable:
        return self._boundary, query_message(query_of(facts)).SerializeToString()

    async def _wait_in(self, queue: Queue) -> None:
        place = queue.join()
        self._place = queue, place
        if not place.done():
            await asyncio.wait([place], timeout=(self._deadline or self._cluster.deadline_after(None)) - monotonic())
            place.cancel()

    async def _read(self) -> DecisionContext | Decided:
        self._attempts += 1
        self._began_at = monotonic()
        found = await self.reader.read()
        self._observations = [
            Observation(query_of(facts), one.position) for facts, one in zip(self._facts, found, strict=True)
        ]
        # In this order the function never sees the events of an earlier call with its key.
        return await self._look_up(self.reader.first) or DecisionContext(found, self._attempts)

    async def _look_up(self, view: v1.ReadState | None = None) -> Decided | None:
        if self._key is None or self.reader.is_optimistic:
            return None
        answer = await look_up(self._cluster, self._boundary, self._key, self._fingerprint, as_fresh_as(view))
        if not answer.HasField("written"):
            return None
        if not answer.fingerprint_matches:
            queries = [query_message(query_of(facts)) for facts in self._facts]
            await warn_of_other_condition(self._cluster, self._boundary, self._key, answer.written.write_id, queries)
        return self.decided(replace(written_of(answer.written), already_applied=True))
