"""The public side of a worker. Its state while it runs is in `_worker_run`."""

import asyncio
import contextvars
import inspect
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tidemark_client import v1
from tidemark_client._cluster import Cluster
from tidemark_client._events import Duration, milliseconds
from tidemark_client._request_context import RequestContext, current
from tidemark_client._tasks import logger
from tidemark_client._work import Summary, Work
from tidemark_client._worker_run import Run, RunsOn

_CONCURRENCY_MAX = 10_000


class AsyncWorker:
    """Handles the events of a consumer group, several at a time.

    An event is delivered again if the worker is lost before its result is stored, so handlers should be idempotent.
    When its node fails, the worker goes on at another one. Once it has started, it waits for its cluster for ever.
    """

    summary: Summary
    """What it has done so far."""

    def __init__(
        self, cluster: Cluster, opening: v1.ConsumeOpen, concurrency: int, grace: Duration, pass_context: bool = False
    ) -> None:
        if not 1 <= concurrency <= _CONCURRENCY_MAX:
            raise ValueError(f"concurrency is {concurrency!r}, but must be from 1 to {_CONCURRENCY_MAX}")
        self.summary = Summary()
        self._cluster, self._opening, self._concurrency = cluster, opening, concurrency
        self._grace = milliseconds("grace", grace) / 1000
        self._passes_context = pass_context
        self._is_stopped = False
        self._differences: set[str] = set()
        self._run: Run | None = None

    async def run(self, handler: Callable[[Work], object]) -> Summary:
        """Handles events until `stop()` is called. A handler that is no coroutine function runs in a thread.

        If the handler returns, the event is acknowledged. If it raises, the event comes again after the group's
        backoff, and is parked after its last attempt; see also `RetryAfter` and `Park`. It may take any time.

        Cancelling the task stops the worker as `stop()` does, and cancelling it again ends it at once. If a node
        refuses the worker, as after its group was deleted, the handlers finish and `ApiError` is raised.
        """
        if self._run is not None:
            raise RuntimeError("this worker runs already: make another one, or raise its concurrency")
        if inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
            raise TypeError("a handler must not yield: its events would be acknowledged before it has run")
        self._cluster.enter()
        if self._is_stopped:
            return self.summary
        threads = ThreadPoolExecutor(self._concurrency, "tidemark-handler")
        call = handler if inspect.iscoroutinefunction(handler) else partial(_in_thread, threads, handler)

        async def handle(work: Work) -> None:
            # Each handler has its own task, which would inherit the context of whoever has started the worker.
            current.set(RequestContext.caused_by(work.boundary, work.event) if self._passes_context else None)
            await call(work)

        run = self._run = Run(self._cluster, self._opening, handle, self._concurrency, self.summary, self._on_start)
        try:
            try:
                await run.work()
            finally:
                await run.finish(self._grace)
        finally:
            self._run = None
            threads.shutdown(wait=False, cancel_futures=True)
            await run.end()
        return self.summary

    def stop(self) -> None:
        """Takes no more events. Handlers have `grace` to finish; then they are cancelled and their events given back.

        A handler in a thread cannot be cancelled: it runs on, and its result is ignored. In an ordered group, its event
        is given back only if it ends within 5 s, and otherwise times out.
        """
        self._is_stopped = True
        if self._run is not None and not self._cluster.is_inherited():
            self._run.stop()

    def _on_start(self, started: v1.ConsumeStarted) -> None:
        difference = started.difference
        # Otherwise the workers of two releases would undo each other's change whenever they reconnect.
        self._opening.change_query = False
        if difference and difference not in self._differences:
            self._differences.add(difference)
            logger.warning("a worker in %s: %s", self._opening.boundary, difference)


async def _in_thread(threads: ThreadPoolExecutor, handler: Callable[[Work], object], work: Work) -> None:
    def handle() -> object:
        try:
            return handler(work)
        except StopIteration as error:
            # A future of asyncio cannot carry it, and would never end.
            raise RuntimeError("the handler raised StopIteration") from error

    running = asyncio.get_running_loop().run_in_executor(threads, contextvars.copy_context().run, handle)
    try:
        result = await asyncio.shield(running)
    except asyncio.CancelledError:
        raise RunsOn(running) from None
    # A lambda may return a coroutine, which has done nothing yet.
    if inspect.isawaitable(result):
        await result
