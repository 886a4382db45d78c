"""Read, decide, and save if the facts still hold. If they do not, read and decide again."""

import random
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias

from tidemark_client import v1
from tidemark_client._cluster import Attempts, Cluster
from tidemark_client._errors import ConflictError, ContendedError, TooManyEventsError
from tidemark_client._events import Event, NewEvent, Observation, Tracking, Written, event_of
from tidemark_client._failure import backoff
from tidemark_client._position import NOTHING, Position, position_of
from tidemark_client._query import QueryLike, query_message
from tidemark_client._reader import AsyncReader
from tidemark_client._save import save_message

ATTEMPTS_MAX = 10
EVENTS_MAX = 100_000
_PAUSE_FIRST = 0.01
_PAUSE_MAX = 0.5
_FULL_PAGE = 2**32 - 1


@dataclass(frozen=True, slots=True)
class Latest:
    """Facts of which only the latest match of each criterion is read; `latest` makes them."""

    query: QueryLike


def latest(query: QueryLike) -> Latest:
    """For `decide`: read only the latest match of each criterion, as for a balance. The whole query is observed."""
    return Latest(query)


Facts: TypeAlias = QueryLike | Latest
Decision: TypeAlias = NewEvent | Iterable[NewEvent] | None


@dataclass(slots=True)
class Found:
    """What was read for one query."""

    events: list[Event]
    """All matches in order. For `latest`: the match of each criterion that has one."""
    position: Position = NOTHING
    """The position of the latest match, which a save observes."""
    by_criterion: list[Event | None] = field(default_factory=list)
    """For `latest`: the match of each criterion, or `None`."""


@dataclass(slots=True)
class DecisionContext:
    """The events that one attempt at a decision has read."""

    found: list[Found]
    """One for each of the facts."""
    attempt: int = 1
    """One more after each conflict."""

    @property
    def events(self) -> list[Event]:
        """The events of all facts. One that matches several facts appears once for each."""
        return [event for found in self.found for event in found.events]


@dataclass(frozen=True, slots=True)
class Decided:
    """The result of a decision."""

    written: Written | None
    """`None` if there was nothing to save."""
    attempts: int


class Decider:
    """The steps of one decision. Between them, each kind of client decides, saves and waits in its own way."""

    def __init__(
        self,
        cluster: Cluster,
        boundary: str,
        facts: Facts | Sequence[Facts],
        tracking: Tracking | None,
        attempts_max: int,
        events_max: int,
    ) -> None:
        self._cluster, self._boundary, self._tracking = cluster, boundary, tracking
        self._facts = list(facts) if isinstance(facts, Sequence) and not isinstance(facts, str) else [facts]
        if not self._facts:
            raise ValueError("a decision needs facts: give at least one query, or use save()")
        self._attempts_max, self._events_max = attempts_max, events_max
        self._attempts = 0
        self._observations: list[Observation] = []

    async def read(self) -> DecisionContext:
        self._attempts += 1
        self._observations = []
        context = DecisionContext([], self._attempts)
        room = self._events_max
        for facts in self._facts:
            query = facts.query if isinstance(facts, Latest) else facts
            if isinstance(facts, Latest):
                found = await read_latest(self._cluster, self._boundary, query)
            else:
                found = await self._read_all(query, room)
            room -= len(found.events)
            context.found.append(found)
            self._observations.append(Observation(query, found.position))
        return context

    def save_of(self, decision: Decision) -> v1.SaveEventsRequest | None:
        """`None` if there is nothing to save."""
        events = [decision] if isinstance(decision, NewEvent) else [] if decision is None else list(decision)
        return save_message(self._boundary, events, self._observations, self._tracking, None) if events else None

    def decided(self, written: Written | None) -> Decided:
        return Decided(written, self._attempts)

    def pause_after(self, conflict: ConflictError) -> float:
        """The seconds until it is time to read again."""
        if self._attempts >= self._attempts_max:
            raise ContendedError(self._attempts, conflict) from None
        return random.uniform(0, backoff(self._attempts, _PAUSE_FIRST, _PAUSE_MAX))

    async def _read_all(self, query: QueryLike, room: int) -> Found:
        request = v1.ReadEventsRequest(boundary=self._boundary, query=query_message(query))
        events: list[Event] = []
        async with AsyncReader(self._cluster, request) as reader:
            async for event in reader:
                if len(events) >= room:
                    raise TooManyEventsError(self._events_max)
                events.append(event)
            return Found(events, reader.context_position)


async def read_latest(cluster: Cluster, boundary: str, query: QueryLike) -> Found:
    wanted = query_message(query)
    request = v1.GetLatestByCriteriaRequest(
        boundary=boundary, criteria=wanted.criteria, text=wanted.text, count=_FULL_PAGE
    )

    async def ask() -> v1.GetLatestByCriteriaResponse:
        path = "/tidemark.v1.EventStore/GetLatestByCriteria"
        return await Attempts(cluster).unary(path, v1.GetLatestByCriteriaResponse, request)

    answer = page = await ask()
    while page.next_index:
        request.from_index = page.next_index
        page = await ask()
        if page.context_position == answer.context_position:
            answer.results.extend(page.results)
        else:
            # A fact has changed between two pages, and may do so each time. One answer is of one view.
            request.from_index = request.count = 0
            answer = page = await ask()
    matches = [event_of(result.event) if result.HasField("event") else None for result in answer.results]
    return Found([event for event in matches if event], position_of(answer.context_position), matches)
