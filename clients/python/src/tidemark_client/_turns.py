"""Lets the decisions of one client take turns after they have conflicted. That only saves work: it guards nothing."""

import asyncio
from collections import deque
from collections.abc import Hashable, Iterable, Sequence

# So a slow function, or one that itself decides, delays the others and never blocks them.
TURN_MAX = 1.0


class Queue:
    def __init__(self, queues: dict[Hashable, Queue], keys: Sequence[Hashable]) -> None:
        self._queues, self._keys = queues, keys
        self._waiting: deque[asyncio.Future[None]] = deque()
        self._head: asyncio.Future[None] | None = None
        self._lapse: asyncio.TimerHandle | None = None
        queues.update(dict.fromkeys(keys, self))

    def join(self) -> asyncio.Future[None]:
        """The place is done when its turn begins."""
        place: asyncio.Future[None] = asyncio.Future()
        self._waiting.append(place)
        if self._head is None:
            self._advance()
        return place

    def is_turn_of(self, place: asyncio.Future[None]) -> bool:
        return self._head is place

    def leave(self, place: asyncio.Future[None]) -> None:
        place.cancel()
        if self._head is place:
            self._advance()

    def _advance(self) -> None:
        if self._lapse is not None:
            self._lapse.cancel()
        while self._waiting:
            self._head = self._waiting.popleft()
            if not self._head.cancelled():
                self._lapse = self._head.get_loop().call_later(TURN_MAX, self._advance)
                return self._head.set_result(None)
        self._head = None
        for key in self._keys:
            del self._queues[key]


class Turns:
    """The queues of one client, each under the query and the event of the conflict that has opened it."""

    def __init__(self) -> None:
        self._queues: dict[Hashable, Queue] = {}

    def find(self, keys: Iterable[Hashable]) -> Queue | None:
        return next((self._queues[key] for key in keys if key in self._queues), None) if self._queues else None

    def find_or_open(self, keys: Sequence[Hashable]) -> Queue:
        return self.find(keys) or Queue(self._queues, keys)

    def close(self) -> None:
        for queue in set(self._queues.values()):
            while queue._head is not None:
                queue._advance()
