"""Applies events to a read model exactly once (ADR 038).

The subscriber name keeps other instances on standby. Correctness rests only on the compare-and-swap of the checkpoint.
"""

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from time import monotonic
from typing import Any, Generic, Protocol, TypeAlias, TypeVar

from tidemark_client._async_client import AsyncClient
from tidemark_client._client import Client
from tidemark_client._errors import ApiError, ProjectionError, UnavailableError
from tidemark_client._events import Event
from tidemark_client._position import START, Position
from tidemark_client._selection import Selection
from tidemark_client._spans import process_span
from tidemark_client._subscription import AsyncSubscription
from tidemark_client._tasks import logger

E = TypeVar("E")
T = TypeVar("T")
Db = TypeVar("Db", covariant=True)

Batch: TypeAlias = list[tuple[E, Event]]
"""Events in the order of the log, each with the stored event that it was decoded from."""

# An idle projection looks for a reset of its checkpoint this often.
_IDLE = 0.5
_STANDBY = 0.25
_REPORT_EVERY = 5.0
_POLL_MAX = 0.05


class Store(Protocol[Db]):
    """A database with the tables of a projection and its checkpoint, which is an opaque string."""

    def checkpoint(self, name: str) -> str:
        """The committed checkpoint of the projection `name`; empty at first."""
        ...

    def advance(self, name: str, expected: str | None, new: str, change: Callable[[Db], object]) -> bool:
        """In one transaction, calls `change` and replaces the checkpoint `expected` (`None`: any) by `new`.

        If another checkpoint is stored, it changes nothing and returns `False`.
        """
        ...


class AsyncStore(Protocol[Db]):
    """A `Store` for asyncio."""

    async def checkpoint(self, name: str) -> str:
        """See `Store.checkpoint`."""
        ...

    async def advance(
        self, name: str, expected: str | None, new: str, change: Callable[[Db], Awaitable[object]]
    ) -> bool:
        """See `Store.advance`."""
        ...


@dataclass
class _Runner:
    """The work of both kinds of projection. For the blocking kind, nothing that it awaits suspends."""

    client: AsyncClient
    boundary: str
    name: str
    events: Selection[Any]
    in_loop: Callable[[Coroutine[Any, Any, Any]], Awaitable[Any]]
    load: Callable[[], Awaitable[str]]
    advance: Callable[[str, str, Batch[Any]], Awaitable[bool]]
    is_stopped: bool = False

    def __post_init__(self) -> None:
        if not self.name:
            raise ValueError("a projection needs a name")

    async def run(self) -> None:
        while not self.is_stopped:
            try:
                await self._follow(None)
            except UnavailableError as error:
                logger.warning("the projection %s waits for the cluster: %s", self.name, error)

    async def catch_up(self) -> None:
        target = await self.in_loop(self._latest_match())
        await self._follow(target)
        while not await self._has_reached(target):
            await self._follow(target)

    async def wait(self, timeout: float) -> None:
        deadline, pause = monotonic() + timeout, 0.001
        target = await self.in_loop(asyncio.wait_for(self._latest_match(), timeout))
        while not await self._has_reached(target):
            if monotonic() >= deadline:
                raise TimeoutError(f"the projection {self.name} has not caught up in time: check that it is running")
            await self.in_loop(asyncio.sleep(pause))
            pause = min(2 * pause, _POLL_MAX)

    async def _follow(self, target: Position | None) -> None:
        """Ends at `target`, or when another instance has the name or has changed the checkpoint."""
        checkpoint = await self.load()
        subscription = self.client.subscribe(self.boundary, self.events, after=_position_in(checkpoint), name=self.name)
        try:
            await self._apply(subscription, checkpoint, target)
        except ApiError as error:
            if error.reason not in ("SUBSCRIBER_BUSY", "LEASE_LOST"):
                raise
            await self.in_loop(asyncio.sleep(_STANDBY))
        finally:
            await self.in_loop(subscription.close())

    async def _apply(self, subscription: AsyncSubscription, checkpoint: str, target: Position | None) -> None:
        reported, report_at = None, 0.0
        while target or not self.is_stopped:
            if not (taken := await self.in_loop(subscription._batch(_IDLE))):
                continue
            (events, position, origin), known = taken, checkpoint.partition(" ")[2]
            if not origin.startswith(known) and not known.startswith(origin):
                raise ProjectionError(
                    f"the checkpoint of the projection {self.name} belongs to another log, such as the one before a "
                    "restore: reset the projection"
                )
            new, batch = f"{position} {max(known, origin)}", [(self.events.decode(event), event) for event in events]
            if new == checkpoint:
                is_ours = await self.load() == new
            else:
                with process_span(events):
                    is_ours = await self.advance(checkpoint, new, batch)
            if not is_ours:
                return
            checkpoint, is_done = new, target is not None and position >= target
            # The cluster's copy of the position holds retention back, and shows the lag.
            if position != reported and (is_done or monotonic() >= report_at):
                await self.in_loop(subscription.commit())
                reported, report_at = position, monotonic() + _REPORT_EVERY
            if is_done:
                return

    async def _latest_match(self) -> Position:
        async with self.client.read(self.boundary, self.events, count=1, descending=True) as reader:
            return max([event.position async for event in reader], default=START)

    async def _has_reached(self, target: Position) -> bool:
        return _position_in(await self.load()) >= target


class Projection(Generic[Db]):
    """Keeps a read model up to date. Of the instances with one `name`, one is active and the others stand by.

    `apply` runs in the caller's thread, in the transaction that stores the checkpoint, and must not commit. If it
    raises, the batch is rolled back and the exception ends `run` or `catch_up`.
    """

    def __init__(
        self,
        client: Client,
        boundary: str,
        name: str,
        events: Selection[E],
        store: Store[Db],
        apply: Callable[[Db, Batch[E]], object],
    ) -> None:
        async def in_loop(work: Coroutine[Any, Any, T]) -> T:
            return client._loop.run(work)

        async def load() -> str:
            return store.checkpoint(name)

        async def advance(expected: str, new: str, batch: Batch[E]) -> bool:
            return store.advance(name, expected, new, lambda db: _finished(batch and apply(db, batch)))

        self._store, self._runner = store, _Runner(client._client, boundary, name, events, in_loop, load, advance)

    def run(self) -> None:
        """Applies events until `stop` is called. It waits for an unavailable cluster for ever."""
        _drive(self._runner.run())

    def stop(self) -> None:
        """Ends `run` after the current batch, for good. Call it from any thread or signal handler."""
        self._runner.is_stopped = True

    def catch_up(self) -> None:
        """Applies the events that were saved before this call, or waits until the active instance has."""
        _drive(self._runner.catch_up())

    def wait(self, timeout: float = 30) -> None:
        """Waits until the read model shows all events that were saved before this call, or raises `TimeoutError`.

        The projection may run in another process.
        """
        _drive(self._runner.wait(timeout))

    def reset(self, clear: Callable[[Db], object]) -> None:
        """Calls `clear` and empties the checkpoint in one transaction. The active instance then rebuilds the model."""
        self._store.advance(self._runner.name, None, "", lambda db: _finished(clear(db)))


class AsyncProjection(Generic[Db]):
    """A `Projection` for asyncio."""

    def __init__(
        self,
        client: AsyncClient,
        boundary: str,
        name: str,
        events: Selection[E],
        store: AsyncStore[Db],
        apply: Callable[[Db, Batch[E]], Awaitable[object]],
    ) -> None:
        async def advance(expected: str, new: str, batch: Batch[E]) -> bool:
            return await store.advance(name, expected, new, lambda db: apply(db, batch) if batch else asyncio.sleep(0))

        if not inspect.iscoroutinefunction(store.advance):
            raise TypeError(f"{type(store).__name__} blocks: give it to a Projection, and run that in a thread")
        self._store = store
        self._runner = _Runner(
            client, boundary, name, events, lambda work: work, lambda: store.checkpoint(name), advance
        )

    async def run(self) -> None:
        """Applies events until its task is cancelled. It waits for an unavailable cluster for ever."""
        await self._runner.run()

    async def catch_up(self) -> None:
        """See `Projection.catch_up`."""
        await self._runner.catch_up()

    async def wait(self, timeout: float = 30) -> None:
        """See `Projection.wait`."""
        await self._runner.wait(timeout)

    async def reset(self, clear: Callable[[Db], Awaitable[object]]) -> None:
        """See `Projection.reset`."""
        await self._store.advance(self._runner.name, None, "", clear)


def _position_in(checkpoint: str) -> Position:
    return Position.parse(checkpoint.partition(" ")[0]) if checkpoint else START


def _finished(result: object) -> None:
    """Otherwise the checkpoint would pass events that were never applied."""
    if inspect.iscoroutine(result) or inspect.isgenerator(result):
        result.close()
        raise TypeError("the function of a Projection must not await or yield: for asyncio, use AsyncProjection")


def _drive(work: Coroutine[Any, Any, None]) -> None:
    for _ in work.__await__():
        raise AssertionError("a blocking projection never suspends")
