"""One run of a worker: keeps a stream open, runs handlers and settles their results."""

import asyncio
import contextlib
import os
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from time import monotonic
from typing import Literal

from tidemark_client import v1
from tidemark_client._cluster import Attempts, Cluster, has_worked
from tidemark_client._consume import ACK, AGAIN, EXTEND, RELEASE, Session, verdict_of
from tidemark_client._errors import ClosedError, UnavailableError
from tidemark_client._events import event_of
from tidemark_client._failure import Failure, Outcome
from tidemark_client._node import Node
from tidemark_client._position import Position, position_of
from tidemark_client._spans import process_span
from tidemark_client._stream import Stream
from tidemark_client._tasks import logger, may_be_abandoned
from tidemark_client._work import Park, RetryAfter, Summary, Work

# An event, whichever delivery has brought it: the incarnation of its boundary, the epoch of its group, its position.
type _Key = tuple[int, int, Position]
type _About = Literal["success", "failure", "parking", "giving back", "time"]

# Three heartbeats of a node.
_SILENCE_MAX = 30.0
_CONFIRM_TIMEOUT = 5.0
# With more unanswered verdicts the worker takes no new events, so that it does not swamp a slow cluster.
_SETTLING_MAX = 4096
_REMEMBERED_MAX = 1024


class RunsOn(asyncio.CancelledError):
    """A handler was cancelled, but cannot be stopped."""

    def __init__(self, ended: asyncio.Future[object]) -> None:
        self.ended = ended


@dataclass(slots=True)
class _Delivery:
    key: _Key
    session: Session
    tag: v1.DeliveryTag
    since: float
    """When its acknowledgement timeout began."""


class Run:
    def __init__(
        self,
        cluster: Cluster,
        opening: v1.ConsumeOpen,
        handler: Callable[[Work], Awaitable[object]],
        concurrency: int,
        summary: Summary,
        on_start: Callable[[v1.ConsumeStarted], None],
    ) -> None:
        self._cluster, self._opening, self._handler = cluster, opening, handler
        self._concurrency, self._summary, self._on_start = concurrency, summary, on_start
        self._session: Session | None = None
        self._attempts: Attempts | None = None
        self._started_at: float | None = None
        self._draining: set[asyncio.Task[None]] = set()
        self._worker_id = os.urandom(16)
        self._is_stopping = False
        self._is_abandoning = False
        # The latest delivery of each event whose handler runs.
        self._in_progress: dict[_Key, _Delivery] = {}
        self._handlers: set[asyncio.Task[None]] = set()
        # Handled with success and not known to be acknowledged, the oldest first.
        self._done: dict[_Key, None] = {}
        self._settling = 0
        self._changed = asyncio.Event()
        self._consuming = may_be_abandoned(cluster.tasks.spawn(self._consume()))
        self._consuming.add_done_callback(lambda _: self._changed.set())

    async def work(self) -> None:
        await self._until(lambda: self._is_stopping or self._consuming.done())
        if self._cluster.tasks.is_closed:
            raise ClosedError
        if self._consuming.done():
            self._consuming.result()

    def stop(self) -> None:
        if not self._is_stopping and self._session is not None:
            self._settling += 1
            self._session.leave(partial(self._count, None, "time"))
        self._is_stopping = True
        self._changed.set()

    async def finish(self, grace: float) -> None:
        self.stop()
        await self._until(lambda: not self._in_progress, grace)
        self._cancel_handlers()
        for delivery in list(self._in_progress.values()):
            # In an ordered group, the next event of the value must wait until the handler has ended.
            if not delivery.session.group.definition.ordered_by:
                self._give_back(self._in_progress.pop(delivery.key))
        await self._until(lambda: not (self._settling or self._in_progress), _CONFIRM_TIMEOUT)

    async def end(self) -> None:
        """The end of the stream returns whatever is not settled: in an ordered group, when it times out."""
        self._cancel_handlers()
        self._in_progress = {}
        for receiving in [self._consuming, *self._draining]:
            receiving.cancel()
        await asyncio.wait([self._consuming, *self._draining, *self._handlers], timeout=_CONFIRM_TIMEOUT)

    async def _until(self, holds: Callable[[], bool], timeout: float | None = None) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                while not (holds() or self._cluster.tasks.is_closed):
                    self._changed.clear()
                    await self._changed.wait()

    def _cancel_handlers(self) -> None:
        self._is_abandoning = True
        if self._in_progress:
            for handler in self._handlers:
                handler.cancel()

    async def _consume(self) -> None:
        while True:
            node = self._cluster.topology.preferred
            try:
                await self._serve(node, (self._attempts or Attempts(self._cluster)).next_deadline())
            except UnavailableError as error:
                if self._session is None:
                    raise
                logger.warning("the worker of %s goes on trying: %s", self._opening.group, error)
                self._attempts = None
            except Failure as failure:
                # A lease is lost with its leader, and the next leader has another.
                is_lost = failure.error.reason == "LEASE_LOST"
                if self._attempts is None or has_worked(self._started_at):
                    self._attempts = Attempts(self._cluster)
                self._started_at = None
                await self._attempts.failed(node, Failure(Outcome.LOST, failure.error) if is_lost else failure)

    async def _serve(self, node: Node, deadline: float) -> None:
        """Receives from one node until that fails, or it is time for a new stream."""
        stream = await node.stream("/tidemark.v1.Groups/Consume", v1.ConsumeResponse, None, deadline)
        with contextlib.ExitStack() as at_end:
            at_end.callback(stream.close)
            opening = v1.ConsumeRequest(open=self._opening)
            opening.open.credit = self._wanted()
            opening.open.worker_id = self._worker_id
            if self._session is not None:
                # If the group is gone, somebody has deleted it, and it must stay so.
                opening.open.ClearField("create")
            at_end.callback(self._cluster.tasks.spawn(stream.send(opening)).cancel)
            started = (await stream.receive(deadline - monotonic())).started
            node.succeeded()
            self._on_start(started)
            self._started_at = monotonic()
            session = self._session = Session(stream, started.group, opening.open.credit)
            at_end.callback(session.end)
            at_end.callback(self._cluster.tasks.spawn(session.keep_sending()).cancel)
            at_end.callback(self._cluster.tasks.spawn(self._keep_extending(session)).cancel)
            # After the answer to `leave` no event is in transit, so the next stream can ask for all that is wanted.
            left: list[int] = []
            while not left:
                if session.is_worn() and not session.is_leaving:
                    session.leave(left.append)
                self._ask_for_more()
                await self._receive(stream, session)
                self._attempts = None
            draining, rest = self._cluster.tasks.spawn(self._drain(stream, session)), at_end.pop_all()
            self._draining.add(draining)
            draining.add_done_callback(self._draining.discard)
            draining.add_done_callback(lambda _: rest.close())

    async def _drain(self, stream: Stream[v1.ConsumeResponse], session: Session) -> None:
        """Keeps a replaced stream open until its events are settled."""
        with contextlib.suppress(Failure):
            while session.awaits_answers() or any(each.session is session for each in self._in_progress.values()):
                await self._receive(stream, session)

    async def _receive(self, stream: Stream[v1.ConsumeResponse], session: Session) -> None:
        message = await stream.receive(_SILENCE_MAX)
        for delivery in message.deliveries.deliveries:
            self._take(session, delivery)
        if message.HasField("settled"):
            session.answer(message.settled)

    def _wanted(self) -> int:
        """As many events as there are idle handlers, so that none waits here while another worker is idle."""
        if self._is_stopping or self._settling >= _SETTLING_MAX:
            return 0
        return self._concurrency - len(self._in_progress)

    def _ask_for_more(self) -> None:
        session = self._session
        if session is not None and not session.is_leaving and self._wanted() > session.credit:
            session.add_credit(self._wanted() - session.credit)

    def _take(self, session: Session, message: v1.Delivery) -> None:
        if not message.is_carried_over:
            session.credit -= 1
        key = (session.group.incarnation, session.group.epoch, position_of(message.event.position))
        tag = v1.DeliveryTag(delivery_tag=message.delivery_tag, attempt=message.attempt)
        delivery = _Delivery(key, session, tag, monotonic())
        if key in self._done:
            self._settle(delivery, "success", ACK)
        elif key in self._in_progress:
            # The handler of an earlier delivery still runs, and its result settles this one.
            self._in_progress[key] = delivery
        elif message.is_carried_over:
            # It was lost with the stream, or its failure was. It comes again, with its data.
            self._settle(delivery, "time", AGAIN)
        elif self._is_stopping:
            self._give_back(delivery)
        else:
            self._in_progress[key] = delivery
            boundary, group = self._opening.boundary, self._opening.group
            work = Work(event_of(message.event), message.attempt, boundary=boundary, group=group)
            handler = asyncio.create_task(self._handle(key, work))
            self._handlers.add(handler)
            handler.add_done_callback(self._handlers.discard)

    async def _handle(self, key: _Key, work: Work) -> None:
        error: BaseException | None = None
        try:
            with process_span(work.event):
                await self._handler(work)
        # A handler may also be cancelled by something that it waits for.
        except (Exception, asyncio.CancelledError) as raised:
            error = raised
        if isinstance(error, RunsOn) and key in self._in_progress:
            await asyncio.wait([error.ended])
        delivery = self._in_progress.pop(key, None)
        if delivery is None:
            return
        if self._is_abandoning:
            self._give_back(delivery)
        elif error is None:
            self._done[key] = None
            if len(self._done) > _REMEMBERED_MAX:
                del self._done[next(iter(self._done))]
            self._settle(delivery, "success", ACK)
        else:
            if not isinstance(error, Park | RetryAfter):
                group, position = self._opening.group, work.event.position
                logger.warning("the handler of %s has failed at %s", group, position, exc_info=error)
            self._settle(delivery, "parking" if isinstance(error, Park) else "failure", verdict_of(error))
        self._ask_for_more()
        self._changed.set()

    async def _keep_extending(self, session: Session) -> None:
        """An event is extended when at most half of its time has passed."""
        quarter = session.group.definition.ack_timeout_ms / 4000
        while True:
            await asyncio.sleep(quarter)
            now = monotonic()
            for delivery in self._in_progress.values():
                if delivery.session is session and now >= delivery.since + quarter:
                    delivery.since = now
                    self._settle(delivery, "time", EXTEND)

    def _give_back(self, delivery: _Delivery) -> None:
        self._settle(delivery, "giving back", RELEASE)

    def _settle(self, delivery: _Delivery, about: _About, verdict: v1.SettleRequest) -> None:
        self._settling += 1
        delivery.session.settle(delivery.tag, verdict, partial(self._count, delivery.key, about))

    def _count(self, key: _Key | None, about: _About, result: int) -> None:
        self._settling -= 1
        self._changed.set()
        if about == "giving back":
            self._summary.given_back += 1
        if key is None or about in ("giving back", "time"):
            return
        if result not in (v1.SETTLE_RESULT_DONE, v1.SETTLE_RESULT_PARKED):
            self._summary.unconfirmed += 1
            return
        self._done.pop(key, None)
        if about == "parking" or result == v1.SETTLE_RESULT_PARKED:
            self._summary.parked += 1
        elif about == "success":
            self._summary.acked += 1
        else:
            self._summary.failed += 1
