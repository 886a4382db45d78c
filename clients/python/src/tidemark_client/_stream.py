"""One streaming call at one node."""

import asyncio
import contextlib
from typing import Any, Generic, TypeVar

import grpc
from google.protobuf.message import Message

from tidemark_client._failure import Failure, Outcome
from tidemark_client._link import Link

M = TypeVar("M", bound=Message)


class Stream(Generic[M]):
    """It has no deadline, which would end the whole stream."""

    def __init__(self, link: Link, call: Any, response: type[M]) -> None:
        self._link, self._call, self._response = link, call, response
        self._loop = asyncio.get_running_loop()
        self._is_open = True
        link.opened(call)

    async def receive(self, timeout: float) -> M:
        """The streams of the API end only after a message that says so, or with an error."""
        try:
            async with asyncio.timeout(timeout):
                encoded = await self._link.receive(self._call.read())
        except TimeoutError:
            raise Failure.no_answer(Outcome.LOST) from None
        if encoded is grpc.aio.EOF:
            raise Failure.broken("the node has ended the stream without giving a reason")
        return self._response.FromString(encoded)

    async def send(self, message: Message) -> None:
        """If that fails, `receive` says why."""
        with contextlib.suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError):
            await self._call.write(message.SerializeToString())

    async def header(self, name: str) -> str | None:
        value: str | None = (await self._call.initial_metadata()).get(name)
        return value

    def close(self) -> None:
        self._is_open = False
        _end(self._link, self._call)

    def __del__(self) -> None:
        # A loop that is left by `break` drops its reader without closing it.
        if self._is_open:
            with contextlib.suppress(RuntimeError):
                self._loop.call_soon_threadsafe(_end, self._link, self._call)


def _end(link: Link, call: grpc.aio.Call) -> None:
    link.ended(call)
    call.cancel()
