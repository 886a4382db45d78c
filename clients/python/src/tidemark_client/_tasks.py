"""The background tasks of one client, which all end when it is closed."""

import asyncio
import logging
from collections.abc import Coroutine
from typing import Any

from tidemark_client._errors import ClosedError

logger = logging.getLogger("tidemark_client")


class Tasks:
    def __init__(self) -> None:
        self.is_closed = False
        self._running: set[asyncio.Task[Any]] = set()

    def spawn[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        if self.is_closed:
            work.close()
            raise ClosedError
        task = asyncio.create_task(work, name="tidemark")
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return task

    async def close(self) -> None:
        self.is_closed = True
        running = list(self._running)
        for task in running:
            task.cancel()
        await asyncio.gather(*running, return_exceptions=True)


def may_be_abandoned[T](task: asyncio.Task[T]) -> asyncio.Task[T]:
    """Keeps asyncio from logging an error that nobody has waited for."""
    task.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
    return task
