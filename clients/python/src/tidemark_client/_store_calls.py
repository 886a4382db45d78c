"""Calls of a store that the caller can give up, whatever the store and its database do."""

import asyncio
import concurrent.futures
import sqlite3
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextvars import copy_context
from threading import TIMEOUT_MAX, Semaphore, Thread
from typing import TypeVar

from tidemark_client._tasks import may_be_abandoned

T = TypeVar("T")

# The event loop alone would not keep a task alive until it has wound up.
_reading: set[asyncio.Task[str]] = set()


def in_thread(call: Callable[[], T], room: Semaphore, seconds: float) -> Future[T]:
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

    task = may_be_abandoned(asyncio.create_task(run(), name="tidemark-store"))
    _reading.add(task)
    task.add_done_callback(_reading.discard)
    try:
        done, _ = await asyncio.wait([task], timeout=seconds)
        return task.result() if done else None
    finally:
        task.cancel()
