"""Reads the facts of a decision, all as of one position."""

import asyncio
import math
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from time import monotonic
from typing import Any

import grpc

from tidemark_client import v1
from tidemark_client._as_of import AsOf, check_kept, position_at, read_page
from tidemark_client._cached import CachedFacts, Folding
from tidemark_client._cluster import Attempts, Cluster
from tidemark_client._errors import ApiError, ConflictError, ContendedError, TooManyEventsError
from tidemark_client._events import Event, clock_ms_of, event_of
from tidemark_client._history import History
from tidemark_client._position import NOTHING, Position, position_message, position_of
from tidemark_client._query import QueryLike, query_message
from tidemark_client._reader import AsyncReader
from tidemark_client._snapshots import Snapshots
from tidemark_client._topology import is_about_caller

_FULL_PAGE = 2**32 - 1
_FEW_EVENTS = 128
_END = Position(2**63, 0)
_OPTIMISTIC = v1.ReadConsistency(optimistic=v1.Optimistic())


@dataclass(frozen=True, slots=True)
class Latest:
    """Facts of which only the latest match of each criterion is read; `latest` makes them."""

    query: QueryLike


def latest(query: QueryLike) -> Latest:
    """For `decide`: read only the latest match of each criterion, as for a balance. The whole query is observed."""
    return Latest(query)


type Facts = QueryLike | Latest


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


@dataclass(slots=True)
class Folded(Found):
    state: Any = None


class FactReader:
    """Reads the same facts for each attempt of a decision: with one barrier, and only what is new."""

    def __init__(
        self,
        cluster: Cluster,
        boundary: str,
        facts: Sequence[Facts],
        events_max: int,
        as_of: AsOf | None = None,
    ) -> None:
        self._cluster, self._boundary, self._events_max = cluster, boundary, events_max
        self._facts, self._as_of, self._until = facts, as_of, _END
        self._histories = [
            Folding(one, boundary, cluster.states) if isinstance(one, CachedFacts) else History() for one in facts
        ]
        self._kept = [one for one in self._histories if isinstance(one, Folding) and as_of is None]
        self.snapshots = Snapshots(cluster, self._kept)
        self.first: v1.ReadState | None = None
        """The view that has fixed the position of the latest attempt."""
        self.is_optimistic = False
        """Skips the barrier, if the cluster can check the basis of an append (ADR 060)."""

    def basis(self) -> v1.Basis | None:
        """`None` if the latest attempt has read linearizably, as a node does until it has the cluster's nonce."""
        if not (self.is_optimistic and self.first and self.first.HasField("view_token")):
            return None
        marks = [history.mark for history in self._histories if history.mark.first != NOTHING]
        return v1.Basis(
            view_token=self.first.view_token,
            first_position=position_message(min(mark.first for mark in marks)) if marks else None,
            expires_at_ms=min((int(mark.expires_ms) for mark in marks if mark.expires_ms < math.inf), default=0),
        )

    def forget(self) -> None:
        """A read that failed halfway cannot be continued."""
        for history in self._histories:
            history.mark.origin = ""

    def _consistency(self) -> v1.ReadConsistency | None:
        return _OPTIMISTIC if self.is_optimistic and not self.first else as_fresh_as(self.first)

    async def read(self) -> list[Found]:
        deadline, attempts = self._cluster.deadline_after(None), 0
        if self._as_of is not None:
            self._until = await position_at(self._cluster, self._boundary, self._as_of)
        for fold in self._kept:
            fold.resume()
        while (found := await self._read_one_state()) is None:
            attempts += 1
            if monotonic() >= deadline:
                why = "no two reads showed the same state"
                conflict = v1.Error(code=grpc.StatusCode.ABORTED.value[0], reason=v1.CONTEXT_CONFLICT, message=why)
                raise ContendedError(attempts, ConflictError(conflict))
        for fold in self._kept:
            with fold.logged():
                fold.keep()
        if self._as_of is not None:
            await check_kept(self._cluster, self._boundary, self._until)
        return found

    async def _read_one_state(self) -> list[Found] | None:
        """`None` if the reads do not fit together."""
        pin, self.first = self._cluster.topology.pin, None
        for history in self._histories:
            if not history.mark.origin:
                history.clear()
        found, first = await self._read_one(0)
        self.first = first
        if len(self._facts) == 1:
            return [found]
        others = [asyncio.create_task(self._read_one(index)) for index in range(1, len(self._facts))]
        try:
            reads = [(found, first), *await asyncio.gather(*others)]
        finally:
            for other in others:
                other.cancel()
        lives = {view.incarnation for _, view in reads}
        if (
            pin is not self._cluster.topology.pin
            or len(lives) > 1
            or any(one.position > _head(first) for one, _ in reads)
        ):
            return None
        # A read lacks what had expired or was removed by then, perhaps a part of the same save.
        newest = max((view for _, view in reads), key=lambda view: (view.clock_ms, position_of(view.removed_to)))
        return None if any(one.mark.has_lost_events(newest) for one in self._histories) else [one for one, _ in reads]

    async def _read_one(self, index: int) -> tuple[Found, v1.ReadState]:
        facts, history = self._facts[index], self._histories[index]
        if isinstance(facts, Latest):
            until = min(self._until, _head(self.first) if self.first else _END)
            found, view = await read_latest(self._cluster, self._boundary, facts.query, self._consistency(), until)
            for event in sorted(found.events, key=lambda event: event.position):
                history.add(event)
            return found, view
        view = await self._read_all(query_message(facts), history)
        history.mark.through = min(_head(self.first or view), self._until)
        if isinstance(history, Folding):
            return Folded([], history.mark.last, state=history.state), view
        return Found(history.events.copy(), history.mark.last), view

    async def _read_all(self, query: v1.Query, history: History) -> v1.ReadState:
        seen = self.first
        if page := await self._first_page(query, history):
            seen, events = page.read_state, [*map(event_of, page.events)]
            continues = history.mark.continues_in(seen, events)
            if continues and not (self._add(history, events, seen) and page.has_more):
                return seen
            if not ((continues or self.is_optimistic) and history.mark.origin):
                history.clear()
        # A lagging node must neither replace a cached state nor fill a snapshot.
        seen = None if self.is_optimistic else seen
        async with history.shared() if isinstance(history, Folding) and self._kept else nullcontext():
            while (view := await self._read_rest(query, history, seen)) is None:
                history.clear()
        return view

    async def _first_page(self, query: v1.Query, history: History) -> v1.GetEventsResponse | None:
        """In grpcio a unary call costs 0.6 of a streaming one, and no more than a message on a shared stream."""
        request = v1.GetEventsRequest(
            boundary=self._boundary,
            query=query,
            from_position=history.mark.next(),
            count=_FEW_EVENTS,
            consistency=self._consistency(),
        )
        try:
            return await read_page(self._cluster, request)
        except ApiError as error:
            if is_about_caller(error):
                raise
            # The stream gets the same refusal, unless only a page has that limit.
            return None

    async def _read_rest(self, query: v1.Query, history: History, seen: v1.ReadState | None) -> v1.ReadState | None:
        """`None` if the history is stale."""
        continues, start = bool(history.mark.origin), history.mark.next()
        request = v1.ReadEventsRequest(
            boundary=self._boundary, query=query, from_position=start, consistency=as_fresh_as(seen)
        )
        try:
            async with AsyncReader(self._cluster, request) as reader:
                events, view = await reader._next_page(), reader._first_view or v1.ReadState()
                if not history.mark.continues_in(view, events):
                    return None
                while events and self._add(history, events, view):
                    events = await reader._next_page()
                return view
        except ApiError as error:
            if continues and error.reason in ("HISTORY_REMOVED", "HISTORY_LOST"):
                return None
            raise

    def _add(self, history: History, events: list[Event], view: v1.ReadState) -> bool:
        """Tells whether all of them are within the position of the attempt."""
        head = min(_head(self.first or view), self._until)
        room = self._events_max - sum(len(other.events) for other in self._histories if other is not history)
        new = [event for event in events if history.mark.last < event.position <= head]
        for event in new:
            history.add(event)
            if history.events and len(history.events) > room:
                raise TooManyEventsError(self._events_max)
        if new:
            history.mark.appended_ms = clock_ms_of(new[-1].appended_at)
        return not events or events[-1].position <= head


def _head(view: v1.ReadState) -> Position:
    return position_of(view.head_position) if view.HasField("head_position") else _END


def as_fresh_as(view: v1.ReadState | None) -> v1.ReadConsistency | None:
    """Linearizable without an earlier view, or if its node did not have the cluster's nonce yet."""
    if view is None or not view.HasField("cluster_digest"):
        return None
    earlier = v1.EarlierRead(
        applied_index=view.applied_index,
        applied_event_id=view.applied_event_id,
        clock_ms=view.clock_ms,
        cluster_digest=view.cluster_digest,
    )
    return v1.ReadConsistency(as_fresh_as=earlier)


async def read_latest(
    cluster: Cluster, boundary: str, query: QueryLike, level: v1.ReadConsistency | None = None, until: Position = _END
) -> tuple[Found, v1.ReadState]:
    wanted = query_message(query)
    request = v1.GetLatestByCriteriaRequest(
        boundary=boundary,
        criteria=wanted.criteria,
        text=wanted.text,
        count=_FULL_PAGE,
        until_position=position_message(until) if until < _END else None,
        consistency=level,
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
