"""Applies events to a read model exactly once (ADR 038)."""

import inspect
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from threading import Semaphore
from typing import Any

from tidemark_client._async_client import AsyncClient
from tidemark_client._client import Client
from tidemark_client._position import Position
from tidemark_client._projection_run import Access, Batch, Runner
from tidemark_client._selection import Selection
from tidemark_client._store import AsyncStore, Store
from tidemark_client._store_calls import async_read_within, read_within

# However many calls of `wait` give up on a database that hangs, only so many of their threads stay behind.
_READS_MAX = 8


class Projection[Db]:
    """Keeps a read model up to date. Of the instances with one `name`, one is active and the others stand by.

    `apply` gets whole saves. It runs in the caller's thread, in the transaction that stores the checkpoint, and must
    not commit. If it raises, the batch is rolled back and the exception ends `run` or `catch_up`. Before that, `apply`
    gets the saves of the batch one by one in a transaction that is rolled back too, so that the position of the
    failing one can be logged and reported to the cluster.

    The events at the positions in `skip` are neither decoded nor applied.
    """

    def __init__[E](
        self,
        client: Client,
        boundary: str,
        name: str,
        events: Selection[E],
        store: Store[Db],
        apply: Callable[[Db, Batch[E]], object],
        *,
        skip: Iterable[Position] = (),
    ) -> None:
        async def in_loop[T](work: Coroutine[Any, Any, T]) -> T:
            return client._loop.run(work)

        async def load() -> str:
            return store.checkpoint(name)

        async def load_within(seconds: float) -> str | None:
            return read_within(lambda: store.checkpoint(name), reads, seconds)

        async def advance(expected: str, new: str, batches: Iterable[Batch[E]]) -> bool:
            def change(db: Any) -> None:
                for batch in batches:
                    _finished(apply(db, batch))

            return store.advance(name, expected, new, change)

        reads = Semaphore(_READS_MAX)
        access = Access(in_loop, load, load_within, advance, getattr(store, "is_transient", None))
        self._store, self._name = store, name
        self._runner = Runner(client._client, boundary, name, events, skip, access)

    @property
    def is_standing_by(self) -> bool:
        """Whether `run` or `catch_up` waits because another instance is active."""
        return self._runner.is_standing_by

    def run(self) -> None:
        """Applies events until `stop` is called. It waits for an unavailable cluster or database for ever.

        Raises `ProjectionError` if the checkpoint belongs to another boundary or log, or to a selection that differs
        on the events before it; and `ApiError` with the reason `HISTORY_LOST` if a restore has lost applied events.
        """
        _drive(self._runner.run())

    def stop(self) -> None:
        """Ends `run` after the current batch, for good. Call it from any thread or signal handler."""
        self._runner.is_stopped = True

    def catch_up(self) -> None:
        """Applies the events that were saved before this call, or waits until the active instance has.

        It waits for an unavailable cluster or database for the client's `request_timeout`.
        """
        _drive(self._runner.catch_up())

    def wait(self, timeout: float = 30) -> None:
        """Waits until the read model shows all events that were saved before this call, or raises `TimeoutError`.

        The projection may run in another process. A checkpoint that does not fit raises the errors of `run`.

        The timeout also holds if the database does not respond. Only an SQLite connection that is bound to its thread
        waits for a lock as long as its own timeout says.
        """
        _drive(self._runner.wait(timeout))

    def reset(self, clear: Callable[[Db], object], *, accept_partial: bool = False) -> None:
        """Calls `clear` and empties the checkpoint in one transaction. The active instance then rebuilds the model.

        If retention has removed events, it raises `ProjectionError` and changes nothing, unless `accept_partial`.
        """

        async def empty() -> None:
            self._store.advance(self._name, None, "", lambda db: _finished(clear(db)))

        _drive(self._runner.reset(empty, accept_partial))

    def accept_selection(self) -> None:
        """Lets the read model go on with this selection, although it was built with one that chose other events."""
        _drive(self._runner.accept_selection())


class AsyncProjection[Db]:
    """A `Projection` for asyncio."""

    def __init__[E](
        self,
        client: AsyncClient,
        boundary: str,
        name: str,
        events: Selection[E],
        store: AsyncStore[Db],
        apply: Callable[[Db, Batch[E]], Awaitable[object]],
        *,
        skip: Iterable[Position] = (),
    ) -> None:
        async def load() -> str:
            return await store.checkpoint(name)

        async def load_within(seconds: float) -> str | None:
            return await async_read_within(load, seconds)

        async def advance(expected: str, new: str, batches: Iterable[Batch[E]]) -> bool:
            async def change(db: Any) -> None:
                for batch in batches:
                    await apply(db, batch)

            return await store.advance(name, expected, new, change)

        if not inspect.iscoroutinefunction(store.advance):
            raise TypeError(f"{type(store).__name__} blocks: give it to a Projection, and run that in a thread")
        access = Access(lambda work: work, load, load_within, advance, getattr(store, "is_transient", None))
        self._store, self._name = store, name
        self._runner = Runner(client, boundary, name, events, skip, access)

    @property
    def is_standing_by(self) -> bool:
        """See `Projection.is_standing_by`."""
        return self._runner.is_standing_by

    async def run(self) -> None:
        """Applies events until its task is cancelled; see `Projection.run`."""
        await self._runner.run()

    async def catch_up(self) -> None:
        """See `Projection.catch_up`."""
        await self._runner.catch_up()

    async def wait(self, timeout: float = 30) -> None:
        """See `Projection.wait`."""
        await self._runner.wait(timeout)

    async def reset(self, clear: Callable[[Db], Awaitable[object]], *, accept_partial: bool = False) -> None:
        """See `Projection.reset`."""
        await self._runner.reset(lambda: self._store.advance(self._name, None, "", clear), accept_partial)

    async def accept_selection(self) -> None:
        """See `Projection.accept_selection`."""
        await self._runner.accept_selection()


def _finished(result: object) -> None:
    """Otherwise the checkpoint would pass events that were never applied."""
    if inspect.iscoroutine(result) or inspect.isgenerator(result):
        result.close()
        raise TypeError("the function of a Projection must not await or yield: for asyncio, use AsyncProjection")


def _drive(work: Coroutine[Any, Any, None]) -> None:
    for _ in work.__await__():
        raise AssertionError("a blocking projection never suspends")
