"""The client for asyncio."""

import inspect
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Self, Unpack

from google.protobuf.message import Message

from tidemark_client import v1
from tidemark_client._call import call
from tidemark_client._cluster import Cluster
from tidemark_client._decide import EVENTS_MAX, Decided, Decider, Decision, DecisionContext
from tidemark_client._erase import ERASE_TIMEOUT, EraseOptions, erase_message
from tidemark_client._errors import ApiError
from tidemark_client._events import Duration, NewEvent, Observation, Tracking, Written
from tidemark_client._facts import Facts, Found, read_latest
from tidemark_client._feed import Consistency, consistency_message
from tidemark_client._options import DEFAULT_ADDRESS, Options, Target
from tidemark_client._position import Position, position_message
from tidemark_client._query import QueryLike, optional_query_message
from tidemark_client._reader import AsyncReader
from tidemark_client._save import Saver, save_message
from tidemark_client._subscription import AsyncSubscription, commit_position
from tidemark_client._work import CONCURRENCY, GRACE, Group, open_message
from tidemark_client._worker import AsyncWorker
from tidemark_client.v1._calls import AsyncCalls


class AsyncClient(AsyncCalls):
    """A client of one cluster, for all tasks of one event loop.

    `async with` connects and closes it. Without that, the first call connects. To give a call up, cancel its task; a
    save may then have been written.
    """

    def __init__(self, target: Target = DEFAULT_ADDRESS) -> None:
        self._cluster = Cluster(target if isinstance(target, Options) else Options(target))
        self._saver = Saver(self._cluster)

    @classmethod
    async def connect(cls, target: Target = DEFAULT_ADDRESS) -> Self:
        """Makes a client and waits until a node answers. Raises `UnavailableError` after `request_timeout`."""
        return await cls(target).__aenter__()

    async def close(self) -> None:
        """Ends all calls, streams and workers at once. It may be called twice."""
        await self._cluster.close()

    async def __aenter__(self) -> Self:
        try:
            await self._cluster.connect()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @property
    def current_address(self) -> str:
        """`host:port` of the node that the next call goes to: the leader, as far as known."""
        return self._cluster.topology.preferred.address

    @property
    def cluster_identity(self) -> str | None:
        """The identity of the cluster that the client keeps to; `None` until a node has told it."""
        return self._cluster.topology.pin.identity or None

    async def create_boundary(self, boundary: str | v1.BoundaryDefinition) -> v1.Boundary:
        """Creates a boundary, unless it exists with the same definition, and waits until it is active or has failed."""
        definition = v1.BoundaryDefinition(name=boundary) if isinstance(boundary, str) else boundary
        return (await self.call("Boundaries.CreateBoundary", v1.CreateBoundaryRequest(definition=definition))).boundary

    async def save(
        self,
        boundary: str,
        events: NewEvent | Iterable[NewEvent],
        *,
        observe: Observation | Iterable[Observation] | None = None,
        tracking: Tracking | None = None,
        key: str | None = None,
        timeout: float | None = None,
    ) -> Written:
        """Appends events, all or none, if what `observe` names still holds.

        A second save with the same `key` and content returns the result of the first. By default the client makes a
        key, which covers its own retries. `timeout` replaces `Options.request_timeout`.

        Raises `OutcomeUnknownError` if the events may have been written; its `retry()` settles that. After
        `ConflictError`, `ApiError` and `UnavailableError` they were not.
        """
        save = save_message(boundary, events, observe, tracking, key)
        return await self._saver.save(save, self._cluster.deadline_after(timeout))

    def read(
        self,
        boundary: str,
        query: QueryLike | None = None,
        *,
        from_position: Position | None = None,
        count: int | None = None,
        descending: bool = False,
        consistency: Consistency = "linearizable",
    ) -> AsyncReader:
        """Reads the events that match, or all, in order: at most `count`, beginning with that at `from_position`."""
        if count is not None and count < 1:
            raise ValueError(f"count is {count}, but must be at least 1, or None for all events")
        request = v1.ReadEventsRequest(
            boundary=boundary,
            query=optional_query_message(query),
            from_position=position_message(from_position),
            count=count,
            direction=v1.DIRECTION_DESCENDING if descending else v1.DIRECTION_ASCENDING,
            consistency=consistency_message(consistency),
        )
        return AsyncReader(self._cluster, request)

    async def latest(self, boundary: str, query: QueryLike) -> Found:
        """Reads the latest match of each criterion, all from one view."""
        found, _ = await read_latest(self._cluster, boundary, query)
        return found

    async def decide(
        self,
        boundary: str,
        facts: Facts | Sequence[Facts],
        decide: Callable[[DecisionContext], Decision | Awaitable[Decision]],
        *,
        tracking: Tracking | None = None,
        key: str | None = None,
        attempts_max: int | None = None,
        events_max: int = EVENTS_MAX,
    ) -> Decided:
        """Reads the facts, calls `decide`, and saves the events that it returns if the facts still hold.

        All facts are read as of one position. After a conflict it reads and decides again, so `decide` must have no
        side effects. What `decide` raises comes out unchanged, and nothing is written.

        `key` names the request: if a decision with it has saved before, that result is returned, and `decide` is not
        called. Raises `ContendedError` after `attempts_max` conflicts, or by default if they go on for
        `request_timeout`; `TooManyEventsError` if more than `events_max` events match; and the errors of `save`.
        """
        decider = Decider(self._cluster, boundary, facts, tracking, key, attempts_max, events_max)
        try:
            step = await decider.begin()
            while isinstance(step, DecisionContext):
                decision = decide(step)
                save = decider.save_of(await decision if inspect.isawaitable(decision) else decision)
                try:
                    return decider.decided(None if save is None else await self._saver.save(save))
                except ApiError as error:
                    refusal = error
                step = await decider.go_on(refusal)
            return step
        finally:
            decider.end()

    def subscribe(
        self,
        boundary: str,
        query: QueryLike | None = None,
        *,
        after: Position | None = None,
        name: str = "",
        resume: bool = False,
        consistency: Consistency = "linearizable",
    ) -> AsyncSubscription:
        """Follows the events after `after`: `START` for all, by default the latest match and then new ones.

        Only one subscriber at a time can have a `name`. With `resume` it begins after the position that was committed
        under that name, if there is one.
        """
        request = v1.CatchUpSubscribeToEventsRequest(
            boundary=boundary,
            query=optional_query_message(query),
            after_position=position_message(after),
            subscriber_name=name,
            resume=resume,
            consistency=consistency_message(consistency),
        )
        return AsyncSubscription(self._cluster, request)

    async def commit_position(self, boundary: str, name: str, position: Position) -> Position:
        """Stores the position of a subscriber, unless a later one is stored. Returns the stored one."""
        return await commit_position(self._cluster, boundary, name, position)

    def worker(
        self,
        boundary: str,
        group: str,
        *,
        create: Group | None = None,
        concurrency: int = CONCURRENCY,
        grace: Duration = GRACE,
        name: str = "",
    ) -> AsyncWorker:
        """Makes a worker for a consumer group, which must exist unless `create` defines it.

        `concurrency` handlers run at a time, and they have `grace` to finish at the end. `name` is only shown.
        """
        return AsyncWorker(self._cluster, open_message(boundary, group, name, create), concurrency, grace)

    async def erase(
        self, boundary: str, query: QueryLike, *, timeout: float = ERASE_TIMEOUT, **options: Unpack[EraseOptions]
    ) -> v1.EraseResponse:
        """Reports which fields the matching events would lose. With `confirm`, the `erasure.id` of that, erases them.

        After an error the erasure may be incomplete: repeat the call with the same id.
        """
        return await self.call("Erasures.Erase", erase_message(boundary, query, options), timeout=timeout)

    async def _call(self, method: str, request: Message, timeout: float | None) -> Message:
        return await call(self._cluster, method, request, timeout)
