"""One channel to a node, from its first call until the node falls silent or the client is closed."""

import asyncio
from collections.abc import Awaitable
from time import monotonic
from typing import Any, TypeVar

import grpc

from tidemark_client._credentials import Authorizer, Metadata
from tidemark_client._failure import Failure, Outcome
from tidemark_client._tasks import Tasks, logger

T = TypeVar("T")

PING = "/tidemark.v1.EventStore/Ping"
# gRPC's own keepalive notices a silent node too late.
SILENCE_MAX = 0.5
PING_TIMEOUT = 1.5
_LATENESS_MAX = 0.5
# As long as a node waits for a handshake.
HANDSHAKE_TIMEOUT = 5.0
_READY = grpc.ChannelConnectivity.READY


class Link:
    def __init__(self, address: str, channel: grpc.aio.Channel, authorizer: Authorizer | None, tasks: Tasks) -> None:
        self.channel = channel
        self.is_dropped = False
        self._address = address
        self._authorizer = authorizer
        self._tasks = tasks
        # Python 3.11 makes a system call each time it looks for the running loop.
        self._loop = asyncio.get_running_loop()
        self._methods: dict[str, grpc.aio.UnaryUnaryMultiCallable[bytes, bytes]] = {}
        self._open: set[grpc.aio.Call] = set()
        self._heard_at = 0.0
        self._is_watched = False
        self._connecting: asyncio.Task[Failure | None] | None = None

    def is_ready(self) -> bool:
        return not self.is_dropped and self.channel.get_state() is _READY

    async def connect(self, timeout: float) -> None:
        """Only a call on a channel that is not ready could not tell whether it was sent."""
        if self._connecting is None or self._connecting.done():
            # Unlike the state of the channel, a failed call names its cause.
            self._connecting = self._tasks.spawn(self._ping(HANDSHAKE_TIMEOUT))
        connecting = self._connecting
        await asyncio.wait([connecting], timeout=timeout)
        if self.is_ready():
            return
        failure = connecting.result() if connecting.done() and not connecting.cancelled() else None
        if failure is None:
            raise Failure.no_answer(Outcome.NOT_SENT)
        raise Failure(Outcome.NOT_SENT, failure.error)

    def unary(self, path: str, request: bytes, metadata: Metadata | None, deadline: float) -> Any:
        method = self._methods.get(path)
        if method is None:
            # As in generated stubs: gRPC then encodes the path only once.
            method = self._methods[path] = self.channel.unary_unary(path, _registered_method=True)  # type: ignore[call-arg]
        return method(request, timeout=deadline - monotonic(), metadata=metadata)

    def opened(self, call: grpc.aio.Call) -> None:
        self._open.add(call)
        if not self._is_watched:
            self._is_watched, self._heard_at = True, monotonic()
            self._tasks.spawn(self._watch())

    def ended(self, call: grpc.aio.Call) -> None:
        self._open.discard(call)

    async def receive(self, answer: Awaitable[T]) -> T:
        """Waits for a message of an open call."""
        task = asyncio.current_task(self._loop)
        assert task is not None
        cancellations = task.cancelling()
        try:
            message = await answer
        except (grpc.aio.AioRpcError, asyncio.CancelledError) as error:
            # gRPC raises either of them, both for a cancelled task and for a call that `drop` has ended.
            if task.cancelling() > cancellations:
                raise asyncio.CancelledError from None
            if isinstance(error, asyncio.CancelledError):
                raise Failure.broken("the connection was given up") from None
            failure = Failure.of_status(error)
            if failure.outcome is Outcome.REFUSED:
                self._heard_at = monotonic()
            raise failure from None
        self._heard_at = monotonic()
        return message

    async def drop(self) -> None:
        """Everything that is open is lost."""
        self.is_dropped = True
        for call in list(self._open):
            call.cancel()
        self._open.clear()
        await self.channel.close(None)

    async def _ping(self, timeout: float) -> Failure | None:
        if self.is_dropped:
            return Failure.no_answer(Outcome.NOT_SENT)
        metadata = self._authorizer.latest if self._authorizer else None
        try:
            await self.receive(self.unary(PING, b"", metadata, monotonic() + timeout))
        except Failure as failure:
            return failure
        return None

    async def _watch(self) -> None:
        is_second_try = False
        while self._open:
            asked_at = monotonic()
            if asked_at < self._heard_at + SILENCE_MAX:
                is_second_try = False
                await asyncio.sleep(self._heard_at + SILENCE_MAX - asked_at)
                continue
            await self._ping(PING_TIMEOUT)
            if self._heard_at >= asked_at:
                continue
            if was_busy(asked_at) and not is_second_try:
                is_second_try = True
                continue
            logger.debug("%s is silent: its connection is given up", self._address)
            await self.drop()
        self._is_watched = False


def was_busy(asked_at: float) -> bool:
    """A ping that has timed out late shows that the process was busy, and may not have read the answer."""
    return monotonic() > asked_at + PING_TIMEOUT + _LATENESS_MAX
