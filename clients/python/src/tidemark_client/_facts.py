"""Reads the facts of a decision, all as of one position."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from time import monotonic
from typing import TypeAlias

import grpc

from tidemark_client import v1
from tidemark_client._cluster import Attempts, Cluster
from tidemark_client._errors import ConflictError, ContendedError, TooManyEventsError
from tidemark_client._events import Event, event_of, time_at
from tidemark_client._position import NOTHING, Position, position_message, position_of
from tidemark_client._query import QueryLike, query_message
from tidemark_client._reader import AsyncReader

_FULL_PAGE = 2**32 - 1


@dataclass(frozen=True, slots=True)
class Latest:
    """Facts of which only the latest match of each criterion is read; `latest` makes them."""

    query: QueryLike


def latest(query: QueryLike) -> Latest:
    """For `decide`: read only the latest match of each criterion, as for a balance. The whole query is observed."""
    return Latest(query)


Facts: TypeAlias = QueryLike | Latest


@dataclass(slots=True)
class Found:
    """What was read for one query."""

    events: list[Event]
    """All matches in order. For `latest`: the match of each criterion that has one."""
    position: Position = NOTHING
    """The position of the latest match, which a save observes."""
    by_criterion: list[Event | None] = field(default_factory=list)
    """For `latest`: the match of each criterion, or `None`."""


def query_of(facts: Facts) -> QueryLike:
    return facts.query if isinstance(facts, Latest) else facts


async def read_facts(cluster: Cluster, boundary: str, facts: Sequence[Facts], events_max: int) -> list[Found]:
    deadline, attempts = cluster.deadline_after(None), 0
    while (found := await _read_one_state(cluster, boundary, facts, events_max)) is None:
        attempts += 1
        if monotonic() >= deadline:
            why = "no two reads showed the same state"
            conflict = v1.Error(code=grpc.StatusCode.ABORTED.value[0], reason=v1.CONTEXT_CONFLICT, message=why)
            raise ContendedError(attempts, ConflictError(conflict))
    return found


async def _read_one_state(
    cluster: Cluster, boundary: str, facts: Sequence[Facts], events_max: int
) -> list[Found] | None:
    """`None` if the reads do not fit together."""
    pin, head, room = cluster.topology.pin, None, events_max
    read: dict[int, Found] = {}
    expiries: list[datetime] = []
    # An older node cannot read the latest matches as of an earlier position, so those come first.
    for index, one in sorted(enumerate(facts), key=lambda entry: not isinstance(entry[1], Latest)):
        if isinstance(one, Latest):
            found, view = await read_latest(cluster, boundary, one.query, head)
        else:
            found, view = await _read_all(cluster, boundary, one, head, room)
            if len(found.events) > max(room, 0):
                raise TooManyEventsError(events_max)
        if head is not None and found.position > head:
            return None
        if read and (pin is not cluster.topology.pin or (expiries and min(expiries) <= time_at(view.clock_ms))):
            return None
        if view.HasField("removed_to"):
            cut = position_of(view.removed_to)
            if any(event.position <= cut for earlier in read.values() for event in earlier.events):
                return None
        if not read and view.HasField("head_position"):
            head = position_of(view.head_position)
        expiries += [event.expires_at for event in found.events if event.expires_at]
        read[index], room = found, room - len(found.events)
    return [read[index] for index in range(len(facts))]


async def _read_all(
    cluster: Cluster, boundary: str, query: QueryLike, until: Position | None, room: int
) -> tuple[Found, v1.ReadState]:
    """Stops at the first event for which there is no room."""
    events: list[Event] = []
    async with AsyncReader(cluster, v1.ReadEventsRequest(boundary=boundary, query=query_message(query))) as reader:
        async for event in reader:
            if until is not None and event.position > until:
                break
            events.append(event)
            if len(events) > room:
                break
    return Found(events, events[-1].position if events else NOTHING), reader._first_view or v1.ReadState()


async def read_latest(
    cluster: Cluster, boundary: str, query: QueryLike, until: Position | None = None
) -> tuple[Found, v1.ReadState]:
    wanted = query_message(query)
    request = v1.GetLatestByCriteriaRequest(
        boundary=boundary,
        criteria=wanted.criteria,
        text=wanted.text,
        count=_FULL_PAGE,
        until_position=position_message(until),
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
    found = Found([event for event in matches if event], position_of(answer.context_position), matches)
    return found, answer.read_state
