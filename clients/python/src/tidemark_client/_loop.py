"""The event loop behind blocking clients, in a thread of its own."""

import asyncio
import concurrent.futures
import contextlib
import os
import threading
from collections.abc import Callable, Coroutine
from typing import Any

from tidemark_client import _fork
from tidemark_client._errors import ClosedError


class LoopThread:
    def __init__(self) -> None:
        self._pid = os.getpid()
        self._loop = asyncio.new_event_loop()
        self._loop.set_exception_handler(_report)
        self._is_closed = False
        # Nothing is submitted after the loop was told to end.
        self._lock = threading.RLock()
        # A daemon, so that a program that forgets `close` can still end.
        self._thread = threading.Thread(target=self._loop.run_forever, name="tidemark", daemon=True)
        self._thread.start()
        self._thread_id = self._thread.ident
        _fork.protect(self)

    def submit[T](self, work: Coroutine[Any, Any, T]) -> concurrent.futures.Future[T]:
        try:
            self.check_caller()
            with self._lock:
                if self._is_closed:
                    raise ClosedError
                return asyncio.run_coroutine_threadsafe(work, self._loop)
        except RuntimeError, ClosedError:
            work.close()
            raise

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        """A caller that is interrupted gives the call up."""
        future = self.submit(work)
        try:
            return future.result()
        except BaseException:
            future.cancel()
            raise

    def call_soon(self, function: Callable[[], None]) -> None:
        """It takes no lock, so a signal handler may call it. After `close` it does nothing."""
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(function)

    def is_inherited(self) -> bool:
        """Then the parent process has the thread, and closes the connections."""
        return os.getpid() != self._pid

    def check_caller(self) -> None:
        _fork.check_process(self._pid)
        if threading.get_ident() == self._thread_id:
            raise RuntimeError("a coroutine cannot use the blocking client that runs it: use AsyncClient")

    def close(self, last: Coroutine[Any, Any, None], end_others: Callable[[], None]) -> None:
        """Runs `last`, which must end all work in the loop, and waits for that. Meanwhile it calls `end_others`."""
        if self.is_inherited():
            return last.close()
        self.check_caller()
        with self._lock:
            was_closed, self._is_closed = self._is_closed, True
        if was_closed:
            return last.close()
        try:
            winding_up = asyncio.run_coroutine_threadsafe(_wind_up(last), self._loop)
            end_others()
            winding_up.result()
        finally:
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._thread.join()
            self._loop.close()


def _report(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    # gRPC wakes all loops of a process by one socket. Those that come second fail to read it.
    if not (isinstance(context.get("exception"), BlockingIOError) and "PollerCompletionQueue" in context["message"]):
        loop.default_exception_handler(context)


async def _wind_up(last: Coroutine[Any, Any, None]) -> None:
    await last
    await asyncio.gather(*(asyncio.all_tasks() - {asyncio.current_task()}), return_exceptions=True)
