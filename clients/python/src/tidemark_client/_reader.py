"""Reads many events over a stream, and goes on at another node when it breaks."""

from copy import copy
from itertools import takewhile
from time import monotonic

import grpc

from tidemark_client import v1
from tidemark_client._cluster import Attempts, Cluster
from tidemark_client._errors import local_error
from tidemark_client._events import Event, event_of
from tidemark_client._failure import Failure, Outcome
from tidemark_client._feed import Feed
from tidemark_client._identity import Pin, other_cluster
from tidemark_client._position import NOTHING, Position

_READ = "/tidemark.v1.EventStore/ReadEvents"


class AsyncReader(Feed[v1.ReadEventsResponse, Event]):
    """The events of one read, for `async for`. Its end is fixed when the first message arrives.

    After a break it goes on at another node, and neither skips nor repeats an event. The application may take any time
    between two events.
    """

    def __init__(self, cluster: Cluster, request: v1.ReadEventsRequest) -> None:
        super().__init__(cluster, "reader")
        # For the next stream: its start advances and its count shrinks.
        self._request = request
        self._first_view: v1.ReadState | None = None
        self._began_at: Pin | None = None
        self._is_resumed = False
        self._context = NOTHING
        self._is_finished = False

    @property
    def context_position(self) -> Position:
        """The largest position of the read, or `NOTHING`. Observe it after an ascending read of all matches."""
        if not self._is_finished or self._arrived:
            raise RuntimeError("the context position is known only after the last event was read")
        return self._context

    @property
    def node_id(self) -> int | None:
        """The node whose state the read shows, once it has answered. With `discovery` that is usually the leader."""
        return None if self._first_view is None else self._first_view.node_id

    async def __anext__(self) -> Event:
        while self._is_empty():
            if self._is_finished:
                raise StopAsyncIteration
            await self._wait()
        return self._arrived.popleft()

    async def _next_page(self) -> list[Event]:
        """All events that have arrived; none at the end."""
        events = [first, *self._arrived] if (first := await anext(self, None)) else []
        self._arrived.clear()
        return events

    async def _fill(self) -> None:
        attempts = Attempts(self._cluster)
        while not (self._arrived or self._is_finished):
            node, deadline = self._next_node(), attempts.next_deadline()
            if self._began_at is not None and self._began_at is not node.pin:
                raise other_cluster(node.pin.identity, self._began_at.identity)
            try:
                if self._open is None:
                    self._is_resumed = self._first_view is not None
                    self._open = node, await node.stream(_READ, v1.ReadEventsResponse, self._request, deadline)
                has_moved = self._take(await self._open[1].receive(deadline - monotonic()))
            except Failure as failure:
                self._close_stream()
                await attempts.failed(node, failure)
            else:
                node.succeeded()
                self._began_at = node.pin
                if has_moved:
                    attempts = Attempts(self._cluster)

    def _take(self, message: v1.ReadEventsResponse) -> bool:
        """Tells whether the search has moved on."""
        request = self._request
        if message.HasField("read_state"):
            self._check_view(message.read_state)
        events = [event_of(event) for event in message.events]
        is_last = not message.HasField("next_position")
        if self._is_resumed and self._first_view is not None:
            end = self._first_view.applied_event_id
            if request.direction == v1.DIRECTION_DESCENDING:
                events = [event for event in events if event.position.prepare <= end]
            else:
                events = list(takewhile(lambda event: event.position.prepare <= end, events))
                is_last |= len(events) < len(message.events)
        self._context = max([self._context, *(event.position for event in events)])
        self._arrived.extend(events)
        if is_last or 0 < request.count <= len(events):
            self._is_finished = True
            self._close_stream()
            return True
        if request.count:
            request.count -= len(events)
        has_moved = message.next_position != request.from_position
        request.from_position.CopyFrom(message.next_position)
        return has_moved

    def _check_view(self, view: v1.ReadState) -> None:
        """Remembers the first view, and checks that any other has at least as much."""
        first, consistency = self._first_view, self._request.consistency
        if first is None:
            self._first_view = copy(view)
            if consistency.WhichOneof("level") in ("local", "at_least"):
                consistency.at_least.CopyFrom(v1.Position(prepare_position=view.applied_event_id))
        # A view with an earlier clock hides events that had already happened.
        elif view.applied_event_id < first.applied_event_id or view.clock_ms < first.clock_ms:
            why = "the node lags behind the one that began the read"
            raise Failure(Outcome.REFUSED, local_error(grpc.StatusCode.UNAVAILABLE, why, v1.NOT_CAUGHT_UP))
