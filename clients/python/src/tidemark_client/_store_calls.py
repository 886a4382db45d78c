"""Calls of a store that the caller can give up, whatever the store and its database do."""

import asyncio
import concurrent.futures
import sqlite3
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import Future
from contextvars import copy_context
from threading import TIMEOUT_MAX, Semaphore, Thread
from typing import Any

from tidemark_client._tasks import may_be_abandoned

# The event loop alone would not keep a task alive until it has wound up.
_running: set[asyncio.Task[Any]] = set()


def in_thread[T](call: Callable[[], T], room: Semaphore, seconds: float) -> Future[T]:
    """The threads of an executor would keep the process from ending."""
    future: Future[T] = Future()

    def run() -> None:
        if future.set_running_or_notify_cancel() and room.acquire(timeout=seconds):
            try:
                future.set_result(call())
            except Exception as error:
                future.set_exception(error)
            finally:
                room.release()

    Thread(target=copy_context().run, args=[run], name="tidemark-store", daemon=True).start()
    return future


def read_within(read: Callable[[], str], room: Semaphore, seconds: float) -> str | None:
    """`None` if the read takes longer. It then goes on, and keeps its place in `room` until it ends."""
    seconds = min(seconds, TIMEOUT_MAX)
    future = in_thread(read, room, seconds)
    done, _ = concurrent.futures.wait([future], seconds)
    try:
        return future.result() if done else None
    except sqlite3.ProgrammingError:
        # The connection serves only the thread that made it. It has a timeout of its own.
        return read()


async def async_read_within(read: Callable[[], Awaitable[str]], seconds: float) -> str | None:
    """`None` if the read takes longer. Its cancellation is not awaited, because a driver asks the server for that."""

    async def run() -> str:
        return await read()

    task = _in_task(run())
    try:
        done, _ = await asyncio.wait([task], timeout=seconds)
        return task.result() if done else None
    finally:
        task.cancel()


async def cancelled_at_most_once[T](call: Coroutine[Any, Any, T]) -> T:
    """Passes the first cancellation on and waits for the call to wind up. A second one ends only that wait."""
    task = _in_task(call)
    try:
        await asyncio.wait([task])
    except asyncio.CancelledError:
        task.cancel()
        await asyncio.wait([task])
        raise
    return task.result()


def _in_task[T](call: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    task = may_be_abandoned(asyncio.create_task(call, name="tidemark-store"))
    _running.add(task)
    task.add_done_callback(_running.discard)
    return task
