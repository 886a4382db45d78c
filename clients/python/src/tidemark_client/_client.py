"""The blocking client: the calls of `AsyncClient`, run in a thread of its own."""

import asyncio
import contextlib
import inspect
from collections.abc import Callable, Coroutine, Iterable, Sequence
from time import monotonic
from typing import Any, Concatenate, Self, Unpack

from google.protobuf.message import Message

from tidemark_client import v1
from tidemark_client._as_of import AsOf
from tidemark_client._async_client import AsyncClient
from tidemark_client._blocking_save import BlockingSaver
from tidemark_client._decide import EVENTS_MAX, Decided, Decider, Decision, DecisionContext
from tidemark_client._erase import ERASE_TIMEOUT, EraseOptions, erase_message, erase_response
from tidemark_client._errors import ApiError, ClosedError
from tidemark_client._events import Duration, Event, Observation, Tracking, Written
from tidemark_client._facts import FactReader, Facts, Found
from tidemark_client._feed import Consistency, Feed
from tidemark_client._loop import LoopThread
from tidemark_client._model import Command, ExecuteOptions, Model, state_of
from tidemark_client._options import DEFAULT_ADDRESS, Target
from tidemark_client._position import Position
from tidemark_client._query import QueryLike
from tidemark_client._reader import AsyncReader
from tidemark_client._request_context import RequestContext, request_context
from tidemark_client._save import save_in_context
from tidemark_client._subscription import AsyncSubscription, CaughtUp
from tidemark_client._typed import Events
from tidemark_client._work import CONCURRENCY, GRACE, Group, Summary, Work
from tidemark_client._worker import AsyncWorker
from tidemark_client.v1._calls import BlockingCalls


def _blocking[**P, S](
    method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, S]],
) -> Callable[Concatenate[Client, P], S]:
    def call(self: Client, /, *args: P.args, **kwargs: P.kwargs) -> S:
        return self._loop.run(method(self._client, *args, **kwargs))

    # With functools.wraps, the API reference would show a coroutine.
    call.__name__, call.__doc__ = method.__name__, method.__doc__
    vars(call)["__signature__"] = inspect.signature(method)
    return call


class _BlockingFeed[F: Feed[Any, Any]]:
    """Only the waits run in the other thread, so an interrupted caller loses no event."""

    def __init__(self, loop: LoopThread, feed: F) -> None:
        self._loop, self._feed = loop, feed

    def close(self) -> None:
        """Ends the stream. It may be called twice, and from any thread."""
        if self._loop.is_inherited():
            return
        with contextlib.suppress(ClosedError):
            self._loop.run(self._feed.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Self:
        return self


class Reader(_BlockingFeed[AsyncReader]):
    """The events of one read, for `for`; see `AsyncReader`."""

    @property
    def context_position(self) -> Position:
        """The largest position of the read, or `NOTHING`. Observe it after an ascending read of all matches."""
        return self._feed.context_position

    @property
    def node_id(self) -> int | None:
        """The node whose state the read shows, once it has answered."""
        return self._feed.node_id

    def __next__(self) -> Event:
        while True:
            # Looked at first: the other thread adds the last events before it sets this.
            is_finished = self._feed._is_finished
            if not self._feed._is_empty():
                return self._feed._arrived.popleft()
            if is_finished:
                raise StopIteration
            self._loop.run(self._feed._wait())


class Subscription(_BlockingFeed[AsyncSubscription]):
    """The events of a boundary as they come, for `with` and `for`; see `AsyncSubscription`."""

    @property
    def position(self) -> Position | None:
        """The application has taken every matching event up to here; `None` before the first."""
        return self._feed.position

    def receive(self, timeout: float | None = None) -> Event | CaughtUp:
        """Waits for the next event or `CaughtUp`. After `timeout` it raises `TimeoutError`, and loses nothing."""
        deadline = None if timeout is None else monotonic() + timeout
        while self._feed._is_empty():
            self._loop.run(self._wait(deadline))
        return self._feed._pop()

    def commit(self) -> Position | None:
        """Stores `position` under the subscription's name, for `resume`, and returns the stored position."""
        return self._loop.run(self._feed.commit())

    def __next__(self) -> Event:
        while not isinstance(item := self.receive(), Event):
            pass
        return item

    async def _wait(self, deadline: float | None) -> None:
        async with asyncio.timeout(None if deadline is None else deadline - monotonic()):
            await self._feed._wait()


class Worker:
    """Handles the events of a consumer group in threads; see `AsyncWorker`."""

    def __init__(self, loop: LoopThread, worker: AsyncWorker) -> None:
        self._loop, self._worker = loop, worker

    @property
    def summary(self) -> Summary:
        """What it has done so far."""
        return self._worker.summary

    def run(self, handler: Callable[[Work], object]) -> Summary:
        """Handles events until `stop()` is called; `AsyncWorker.run` says what becomes of them.

        After `KeyboardInterrupt` or `SystemExit` the worker stops in order, and then raises that again.
        """
        running = self._loop.submit(self._worker.run(handler))
        try:
            running.exception()
        except BaseException:
            self.stop()
            try:
                running.exception()
            finally:
                running.cancel()
            raise
        return running.result()

    def stop(self) -> None:
        """Takes no more events, and gives the handlers `grace` to finish. Call it from any thread or signal handler."""
        self._loop.call_soon(self._worker.stop)


class Client(BlockingCalls):
    """A client of one cluster with blocking calls, for all threads of one process. Make it after any `fork`.

    `with` connects and closes it. Without that, the first call connects. `AsyncClient` documents the calls in full.
    """

    def __init__(self, target: Target = DEFAULT_ADDRESS) -> None:
        self._client = AsyncClient(target)
        self._loop = LoopThread()
        self._saver = BlockingSaver(self._loop, self._client._cluster, self._client._saver)

    @classmethod
    def connect(cls, target: Target = DEFAULT_ADDRESS) -> Self:
        """Makes a client and waits until a node answers. Raises `UnavailableError` after `request_timeout`."""
        return cls(target).__enter__()

    def close(self) -> None:
        """Ends all calls, streams and workers at once, and the client's threads. It may be called twice."""
        self._loop.close(self._client.close(), self._saver.close)

    def __enter__(self) -> Self:
        try:
            self._loop.run(self._client.__aenter__())
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def current_address(self) -> str:
        """`host:port` of the node that the next call goes to: the leader, as far as known."""
        return self._client.current_address

    @property
    def cluster_identity(self) -> str | None:
        """The identity of the cluster that the client keeps to; `None` until a node has told it."""
        return self._client.cluster_identity

    def create_boundary(self, boundary: str | v1.BoundaryDefinition) -> v1.Boundary:
        """Creates a boundary, unless it exists with the same definition, and waits until it is active or has failed."""
        return self._loop.run(self._client.create_boundary(boundary))

    def save(
        self,
        boundary: str,
        events: Events,
        *,
        observe: Observation | Iterable[Observation] | None = None,
        tracking: Tracking | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Written:
        """Appends events, all or none, if what `observe` names still holds.

        Raises `OutcomeUnknownError` if the events may have been written; its `retry()` settles that.
        """
        return self._saver.save(save_in_context(boundary, events, observe, tracking, key), timeout)

    def read(
        self,
        boundary: str,
        query: QueryLike | None = None,
        *,
        from_position: Position | None = None,
        after: Position | None = None,
        count: int | None = None,
        descending: bool = False,
        consistency: Consistency = "linearizable",
    ) -> Reader:
        """Reads the events that match, or all, in order: at most `count`, from `from_position` or after `after`."""
        reader = self._client.read(
            boundary,
            query,
            from_position=from_position,
            after=after,
            count=count,
            descending=descending,
            consistency=consistency,
        )
        return Reader(self._loop, reader)

    def latest(self, boundary: str, query: QueryLike) -> Found:
        """Reads the latest match of each criterion, all from one view."""
        return self._loop.run(self._client.latest(boundary, query))

    def decide(
        self,
        boundary: str,
        facts: Facts | Sequence[Facts],
        decide: Callable[[DecisionContext], Decision],
        *,
        tracking: Tracking | None = None,
        key: str | None = None,
        fingerprint: str | None = None,
        attempts_max: int | None = None,
        events_max: int = EVENTS_MAX,
        optimistic: bool = False,
    ) -> Decided:
        """Reads the facts, calls `decide` in this thread, and saves the events that it returns if the facts still hold.

        After a conflict it reads and decides again, so `decide` must have no side effects.
        """
        decider = Decider(self._client._cluster, boundary, facts, tracking, key, fingerprint, attempts_max, events_max)
        with decider.reader.snapshots:
            try:
                step = self._loop.run(decider.begin(optimistic))
                while isinstance(step, DecisionContext):
                    save = refusal = None
                    with decider.deciding():
                        save = decider.save_of(decide(step))
                    try:
                        if save is not None:
                            return decider.decided(self._saver.save(save, None))
                    except ApiError as error:
                        refusal = error
                    step = self._loop.run(decider.go_on(refusal))
                return step
            finally:
                self._loop.call_soon(decider.end)

    def execute(self, boundary: str, command: Command, **options: Unpack[ExecuteOptions]) -> Decided:
        """Runs a command as `decide` does, with the queries of its models as the facts. Also raises `DecodeError`."""
        if self._client._scans.unknown(boundary, command._model.query):
            self._loop.run(self._client._scans.warn(self._client, boundary, command._model.query))
        return self.decide(boundary, command._model._facts, command._decide, **options)

    def state[S](self, boundary: str, model: Model[S], *, as_of: AsOf | None = None, events_max: int = EVENTS_MAX) -> S:
        """Reads the state of a model, now or `as_of` a point. Unless it is cached, it is folded in this thread."""
        reader = FactReader(self._client._cluster, boundary, model._facts, events_max, as_of)
        with reader.snapshots:
            return state_of(model, self._loop.run(reader.read()))

    def subscribe(
        self,
        boundary: str,
        query: QueryLike | None = None,
        *,
        after: Position | None = None,
        name: str = "",
        resume: bool = False,
        consistency: Consistency = "linearizable",
    ) -> Subscription:
        """Follows the events after `after`: `START` for all, by default the latest match and then new ones.

        With `resume` it begins after the position that was committed under `name`, if there is one.
        """
        feed = self._client.subscribe(boundary, query, after=after, name=name, resume=resume, consistency=consistency)
        return Subscription(self._loop, feed)

    def commit_position(self, boundary: str, name: str, position: Position) -> Position:
        """Stores the position of a subscriber, unless a later one is stored. Returns the stored one."""
        return self._loop.run(self._client.commit_position(boundary, name, position))

    def reaction(
        self, boundary: str, command_for: Callable[[Event], Command | None], *, step: str = ""
    ) -> Callable[[Work], None]:
        """A worker's handler that executes the command for each event in `boundary`, with that event as its cause."""

        def react(work: Work) -> None:
            with request_context(RequestContext.caused_by(work.boundary, work.event)):
                command = command_for(work.event)
                if command is not None and self.execute(boundary, command, key=work.key(step)).written:
                    work._claim(boundary, step, react)

        return react

    def worker(
        self,
        boundary: str,
        group: str,
        *,
        create: Group | None = None,
        change_query: bool = False,
        concurrency: int = CONCURRENCY,
        grace: Duration = GRACE,
        name: str = "",
        pass_context: bool = False,
    ) -> Worker:
        """Makes a worker for a consumer group, which must exist unless `create` defines it."""
        worker = self._client.worker(
            boundary,
            group,
            create=create,
            change_query=change_query,
            concurrency=concurrency,
            grace=grace,
            name=name,
            pass_context=pass_context,
        )
        return Worker(self._loop, worker)

    def erase(
        self, boundary: str, query: QueryLike, *, timeout: float = ERASE_TIMEOUT, **options: Unpack[EraseOptions]
    ) -> v1.EraseResponse:
        """Reports which fields the matching events would lose. With `confirm`, the `erasure.id` of that, erases them.

        After an error the erasure may be incomplete: repeat the call with the same id.
        """
        response = self.call("Erasures.Erase", erase_message(boundary, query, options), timeout=timeout)
        return erase_response(response, query, options)

    head = _blocking(AsyncClient.head)
    count = _blocking(AsyncClient.count)
    tracking = _blocking(AsyncClient.tracking)
    ensure_indexes = _blocking(AsyncClient.ensure_indexes)
    declare = _blocking(AsyncClient.declare)
    check = _blocking(AsyncClient.check)
    create_index = _blocking(AsyncClient.create_index)
    indexes = _blocking(AsyncClient.indexes)
    drop_index = _blocking(AsyncClient.drop_index)
    scheduled = _blocking(AsyncClient.scheduled)
    cancel_scheduled = _blocking(AsyncClient.cancel_scheduled)
    reschedule = _blocking(AsyncClient.reschedule)
    scheduled_outcome = _blocking(AsyncClient.scheduled_outcome)
    parked = _blocking(AsyncClient.parked)
    replay_parked = _blocking(AsyncClient.replay_parked)
    purge_parked = _blocking(AsyncClient.purge_parked)

    def _call(self, method: str, request: Message, timeout: float | None) -> Message:
        return self._loop.run(self._client._call(method, request, timeout))
