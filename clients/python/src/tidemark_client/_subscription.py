"""A subscription that goes on at another node when its node fails."""

import asyncio
import contextlib
from dataclasses import dataclass
from time import monotonic

from tidemark_client import v1
from tidemark_client._cluster import Attempts, Cluster, has_worked
from tidemark_client._credentials import Metadata
from tidemark_client._events import Event, event_of
from tidemark_client._failure import Failure, Outcome
from tidemark_client._feed import Feed
from tidemark_client._identity import Pin
from tidemark_client._node import Node
from tidemark_client._position import START, Position, position_message, position_of

_SUBSCRIBE = "/tidemark.v1.Subscriptions/CatchUpSubscribeToEvents"
INCARNATION = "tidemark-incarnation"
_PREVIOUS_EPOCH = "tidemark-previous-epoch"
_HEARTBEAT_MS = 5000
_SILENCE_MAX = 3 * _HEARTBEAT_MS / 1000


@dataclass(frozen=True, slots=True)
class CaughtUp:
    """The subscriber has every event that its node had. It comes again whenever a lagging subscriber catches up."""

    position: Position


@dataclass(frozen=True, slots=True)
class Arrived:
    events: list[Event]
    has_more: bool
    """As in the latest `v1.EventBatch`."""
    is_caught_up: bool
    position: Position
    incarnation: str
    cluster: str


class AsyncSubscription(Feed[v1.CatchUpSubscribeToEventsResponse, Event | CaughtUp]):
    """The events of a boundary as they come, for `async with` and `async for`. It opens when you ask for the first.

    When its node fails, it goes on at another one, and neither skips nor repeats an event. Cancelling a wait loses
    nothing, and a loop that was left or has raised can be entered again.
    """

    def __init__(self, cluster: Cluster, request: v1.CatchUpSubscribeToEventsRequest) -> None:
        super().__init__(cluster, "subscription")
        request.heartbeat_ms = _HEARTBEAT_MS
        self._request = request
        self._position: Position | None = None
        # The last event that has arrived, or else the start.
        self._last_event = START
        self._started_in: Pin | None = None
        self._epoch = 0
        self._has_more = False
        # Ends the subscription if the boundary is deleted and created again during a break.
        self._incarnation: Metadata = ()

    @property
    def position(self) -> Position | None:
        """The application has taken every matching event up to here; `None` before the first."""
        return self._position

    async def receive(self) -> Event | CaughtUp:
        """Waits for the next item. Unlike `async for`, it also tells when the subscriber has caught up."""
        while self._is_empty():
            await self._wait()
        return self._pop()

    async def commit(self) -> Position | None:
        """Stores `position` under the subscription's name, for `resume`, and returns the stored position."""
        if self._position is None:
            return None
        boundary, name = self._request.boundary, self._request.subscriber_name
        return await commit_position(self._cluster, boundary, name, self._position, self._incarnation)

    async def __anext__(self) -> Event:
        while not isinstance(item := await self.receive(), Event):
            pass
        return item

    async def _batch(self, timeout: float) -> Arrived | None:
        """Takes the message that has arrived, if any. `None` before the start."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await self._wait()
        items = [self._pop() for _ in range(len(self._arrived))]
        if self._started_in is None or self._position is None:
            return None
        events = [item for item in items if isinstance(item, Event)]
        origin = dict(self._incarnation).get(INCARNATION, ""), self._started_in.identity
        return Arrived(events, self._has_more, len(events) < len(items), self._position, *origin)

    def _pop(self) -> Event | CaughtUp:
        item = self._arrived.popleft()
        self._position = item.position
        return item

    async def _fill(self) -> None:
        # A healthy subscription has no time limit: the attempts count from the first failure.
        attempts = started_at = None
        while not self._arrived:
            node = self._next_node()
            try:
                message = await self._receive(node, attempts)
            except Failure as failure:
                self._close_stream()
                if self._has_lost_no_event(failure):
                    self._position = self._last_event
                    continue
                # After a break, the name is free when the lease of the former node has ended.
                is_ours = self._started_in and failure.error.reason in ("SUBSCRIBER_BUSY", "LEASE_LOST")
                if attempts is None or has_worked(started_at):
                    attempts = Attempts(self._cluster)
                started_at = None
                await attempts.failed(node, Failure(Outcome.LOST, failure.error) if is_ours else failure)
            else:
                node.succeeded()
                self._take(message)
                if message.HasField("started"):
                    started_at, self._started_in = monotonic(), node.pin
                else:
                    attempts = None

    def _has_lost_no_event(self, failure: Failure) -> bool:
        """Whether a restore has lost only what heartbeats have passed."""
        return (
            isinstance(lost := failure.error.detail, v1.HistoryLost)
            and self._last_event <= position_of(lost.last_position)
            and self._position not in (None, self._last_event)
        )

    async def _receive(self, node: Node, attempts: Attempts | None) -> v1.CatchUpSubscribeToEventsResponse:
        if self._open is not None:
            return await self._open[1].receive(_SILENCE_MAX)
        deadline = (attempts or Attempts(self._cluster)).next_deadline()
        if self._position is not None:
            self._request.after_position.commit_position, self._request.after_position.prepare_position = self._position
            self._request.resume = False
        # In another cluster, that epoch may be another subscriber's.
        epoch = ((_PREVIOUS_EPOCH, str(self._epoch)),) if self._started_in is node.pin else ()
        response = v1.CatchUpSubscribeToEventsResponse
        stream = await node.stream(_SUBSCRIBE, response, self._request, deadline, self._incarnation + epoch)
        self._open = node, stream
        first = await stream.receive(deadline - monotonic())
        if not self._incarnation and (incarnation := await stream.header(INCARNATION)):
            self._incarnation = ((INCARNATION, incarnation),)
        return first

    def _take(self, message: v1.CatchUpSubscribeToEventsResponse) -> None:
        match message.WhichOneof("item"):
            case "started":
                self._epoch = message.started.epoch
                # The start holds, even if the stored position or the latest event changes before a break.
                if self._position is None and message.started.HasField("after_position"):
                    self._position = self._last_event = position_of(message.started.after_position)
            case "events":
                self._has_more = message.events.has_more
                self._arrived.extend([event_of(event) for event in message.events.events])
                if message.events.events:
                    self._last_event = self._arrived[-1].position
            case "caught_up":
                self._arrived.append(CaughtUp(position_of(message.caught_up.position)))
            case "heartbeat" if message.heartbeat.HasField("position"):
                self._position = position_of(message.heartbeat.position)


async def commit_position(
    cluster: Cluster, boundary: str, name: str, position: Position, extra: Metadata = ()
) -> Position:
    request = v1.CommitPositionRequest(boundary=boundary, subscriber_name=name, position=position_message(position))
    return await send_position(Attempts(cluster), request, extra)


async def send_position(attempts: Attempts, request: v1.CommitPositionRequest, extra: Metadata) -> Position:
    path = "/tidemark.v1.Subscriptions/CommitPosition"
    return position_of((await attempts.unary(path, v1.CommitPositionResponse, request, extra)).position)
