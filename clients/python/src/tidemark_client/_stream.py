"""One streaming call at one node."""

import asyncio
import contextlib
from time import monotonic

from google.protobuf.message import Message

from tidemark_client._failure import Failure, Outcome
from tidemark_client._link import Link


class Stream[M: Message]:
    """It has no deadline, which would end the whole stream."""

    _timer: asyncio.TimerHandle

    def __init__(self, link: Link, call: int, response: type[M]) -> None:
        self.sent_bytes = 0
        self._link, self._call, self._response = link, call, response
        self._loop = asyncio.get_running_loop()
        self._is_open = True

    async def receive(self, timeout: float) -> M:
        """The streams of the API end only after a message that says so, or with an error.

        The timeout begins anew whenever the link is found to move.
        """
        limit = asyncio.timeout(None)
        self._timer = self._loop.call_later(timeout, self._expire_unless_moving, limit, timeout)
        try:
            async with limit:
                return self._response.FromString(await self._link.read(self._call))
        except TimeoutError:
            raise Failure.no_answer(Outcome.LOST) from None
        finally:
            self._timer.cancel()

    def _expire_unless_moving(self, limit: asyncio.Timeout, timeout: float) -> None:
        left = self._link.moved_at + timeout - monotonic()
        if left > 0:
            self._timer = self._loop.call_later(left, self._expire_unless_moving, limit, timeout)
        else:
            limit.reschedule(self._loop.time())

    async def send(self, message: Message) -> None:
        """If that fails, `receive` says why."""
        encoded = message.SerializeToString()
        # With the prefix that gRPC gives each message.
        self.sent_bytes += 5 + len(encoded)
        await self._link.write(self._call, encoded)

    async def header(self, name: str) -> str | None:
        return await self._link.header(self._call, name)

    def close(self) -> None:
        self._is_open = False
        self._link.end(self._call)

    def __del__(self) -> None:
        # A loop that is left by `break` drops its reader without closing it.
        if self._is_open:
            with contextlib.suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self._link.end, self._call)
