"""Bounds the saves that are under way, at less cost than a semaphore while there is room."""

import asyncio
import itertools
import queue
from collections import deque
from time import monotonic

from tidemark_client._errors import UnavailableError

_FULL = "the save was not sent in time, because max_in_flight others were under way: raise that, or save less at once"


class Room:
    """For the tasks of one event loop, first come first served."""

    def __init__(self, places: int) -> None:
        self._free = places
        self._waiting: deque[asyncio.Future[None]] = deque()

    def try_enter(self) -> bool:
        if not self._free:
            return False
        self._free -= 1
        return True

    async def wait(self, deadline: float) -> None:
        """Enters after `try_enter` has failed."""
        place: asyncio.Future[None] = asyncio.Future()
        self._waiting.append(place)
        try:
            async with asyncio.timeout(deadline - monotonic()):
                await place
        except (TimeoutError, asyncio.CancelledError) as error:
            if not place.cancelled():
                self.leave()
            if isinstance(error, TimeoutError):
                raise UnavailableError(None, _FULL) from None
            raise

    def leave(self) -> None:
        while self._waiting:
            if not (place := self._waiting.popleft()).cancelled():
                return place.set_result(None)
        self._free += 1


class BlockingRoom:
    """For threads. It takes no lock, so a signal handler may save, too."""

    def __init__(self, places: int) -> None:
        self._places, self._made = places, itertools.count()
        self._free: queue.SimpleQueue[None] = queue.SimpleQueue()

    def enter(self, deadline: float) -> None:
        try:
            self._free.get_nowait()
        except queue.Empty:
            if next(self._made) >= self._places:
                self._wait(deadline)

    def leave(self) -> None:
        self._free.put(None)

    def _wait(self, deadline: float) -> None:
        try:
            self._free.get(timeout=max(deadline - monotonic(), 0))
        except queue.Empty:
            raise UnavailableError(None, _FULL) from None
