"""One connection to a node, from its first call until it breaks, the node falls silent or the client is closed.

Only a link refers to objects of gRPC, and only until it is dropped: each of them keeps gRPC's threads alive. That goes
for the local variables in a traceback, too.
"""

import asyncio
import contextlib
import enum
import math
import os
from collections.abc import Awaitable
from time import monotonic
from typing import Any, Protocol

import grpc

from tidemark_client import _fork
from tidemark_client._credentials import Metadata
from tidemark_client._failure import Failure, Outcome
from tidemark_client._tasks import Tasks, logger

PING = "/tidemark.v1.EventStore/Ping"
# gRPC's own keepalive notices a silent node too late.
SILENCE_MAX = 0.25
PING_TIMEOUT = 1.75
# When a ping is unanswered for this long, another node is asked who leads.
SUSPICION = 0.2
# A larger request is an upload: on a slow link it may hold pings up, and outlast the timeout of an attempt.
UPLOAD_BYTES_MIN = 64 << 10
# The rate of the slowest link that an upload allows for.
SLOWEST_BYTES_PER_SECOND = 32 << 10
# Pings that reach the node suggest a download, but do not prove it. They count for this long after a message.
_DOWNLOAD_MAX = 60.0
_LATENESS_MAX = 0.25
# As long as a node waits for a handshake.
HANDSHAKE_TIMEOUT = 5.0
SPARE_IDLE_MAX = 5.0
_RELEASE_TIMEOUT = 1.0
_READY = grpc.ChannelConnectivity.READY
_GIVEN_UP = "the connection was given up"


class Pinged(enum.Enum):
    ANSWERED = enum.auto()
    ARRIVED = enum.auto()
    """The node has got the ping, so the answer probably waits behind a download. gRPC hides the bytes of that."""
    REPLACED = enum.auto()
    """The node has led, and another node names a later leader."""
    SILENT = enum.auto()


class Inquiry(Protocol):
    """The ways to learn about the node of a silent link."""

    async def ping(self, silent: Link) -> Pinged: ...

    async def is_uploading(self, silent: Link, is_replaced: bool) -> bool:
        """Whether the node says, over a new connection, that an upload is arriving on the silent one."""


class Link:
    def __init__(self, address: str, channel: grpc.aio.Channel, tasks: Tasks, inquiry: Inquiry, is_spare: bool) -> None:
        """A spare link is dropped when it is idle."""
        self.name = os.urandom(8).hex()
        """Stands for the link in a probe."""
        self.uploads = 0
        self.moved_at = -math.inf
        """When the node last said that the link works, although nothing came over it."""
        self.opened_at = self._heard_at = monotonic()
        self.is_retired = False
        """It takes no new calls, and is dropped after its last one."""
        self.capacity = math.inf
        """The calls that the other side takes at once, as far as known."""
        self._address, self._tasks, self._inquiry, self._is_spare = address, tasks, inquiry, is_spare
        self._channel: grpc.aio.Channel | None = channel
        self._loop = asyncio.get_running_loop()
        self._methods: dict[str, grpc.aio.UnaryUnaryMultiCallable[bytes, bytes]] = {}
        self._open: dict[int, Any] = {}
        self._last_id = 0
        self._probes = 0
        self._is_watched = False
        self._breaking: asyncio.Task[None] | None = None
        _fork.protect(self)
        if is_spare:
            self._begin_watching()

    def is_connected(self) -> bool:
        """Any thread may ask. A call on a link that is not could not tell whether it was sent."""
        channel = self._channel
        return channel is not None and channel.get_state() is _READY

    def has_room(self) -> bool:
        return len(self._open) < self.capacity

    def has_broken(self) -> bool:
        return self._breaking is not None and not self.is_connected()

    def keep_to_this_connection(self) -> None:
        """gRPC would connect again without a word, perhaps to another cluster."""
        if self._breaking is None:
            self._breaking = self._loop.create_task(self._retire_when_broken(), name="tidemark")

    def retire(self) -> None:
        self.is_retired = True
        if self._channel is not None and not self._is_watched and not self._tasks.is_closed:
            self._begin_watching()

    async def call(self, path: str, request: bytes, metadata: Metadata, deadline: float) -> bytes:
        is_upload = len(request) > UPLOAD_BYTES_MIN
        if is_upload:
            metadata = (*metadata, ("tidemark-link", self.name))
        call = self._opened(self._unary(path, request, metadata, deadline))
        self.uploads += is_upload
        try:
            answer: bytes = await self._receive(self._open[call], call)
        finally:
            self.uploads -= is_upload
            self._open.pop(call, None)
        return answer

    async def probe(self, path: str, metadata: Metadata, timeout: float) -> bytes:
        """A call that is not watched."""
        self._probes += 1
        try:
            answer: bytes = await self._receive(self._unary(path, b"", metadata, monotonic() + timeout))
        finally:
            self._probes -= 1
        return answer

    def open_stream(self, path: str, request: bytes | None, metadata: Metadata) -> int:
        """Without a `request` the stream goes both ways."""
        assert self._channel is not None
        if request is None:
            return self._opened(self._channel.stream_stream(path)(metadata=metadata))
        method: grpc.aio.UnaryStreamMultiCallable[bytes, bytes] = self._channel.unary_stream(path)
        return self._opened(method(request, metadata=metadata))

    async def read(self, stream: int) -> bytes:
        if stream not in self._open:
            raise Failure.broken(_GIVEN_UP)
        encoded = await self._receive(self._open[stream].read(), stream)
        if not isinstance(encoded, bytes):
            raise Failure.broken("the node has ended the stream without giving a reason")
        return encoded

    async def write(self, stream: int, message: bytes) -> None:
        """If that fails, `read` says why."""
        if stream in self._open:
            with contextlib.suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError):
                await self._open[stream].write(message)

    async def header(self, stream: int, name: str) -> str | None:
        return (await self._open[stream].initial_metadata()).get(name) if stream in self._open else None

    def end(self, stream: int) -> None:
        if stream in self._open:
            self._open.pop(stream).cancel()

    @property
    def is_dropped(self) -> bool:
        return self._channel is None

    async def drop(self) -> None:
        """Everything that is open is lost."""
        channel, self._channel, self.is_retired = self._channel, None, True
        for call in list(self._open):
            self.end(call)
        self._methods.clear()
        if channel is not None:
            await channel.close(None)

    async def released(self) -> None:
        """Waits after `drop` until gRPC has closed the connection."""
        if self._breaking is not None and not self._breaking.done():
            await asyncio.wait([self._breaking], timeout=_RELEASE_TIMEOUT)
            self._breaking.cancel()

    def _unary(self, path: str, request: bytes, metadata: Metadata, deadline: float) -> Any:
        method = self._methods.get(path)
        if method is None:
            if self._channel is None:
                raise Failure.broken(_GIVEN_UP, Outcome.NOT_SENT)
            # As in generated stubs: gRPC then encodes the path only once.
            method = self._methods[path] = self._channel.unary_unary(path, _registered_method=True)  # type: ignore[call-arg]
        return method(request, timeout=deadline - monotonic(), metadata=metadata or None)

    def _opened(self, call: grpc.aio.Call) -> int:
        self._last_id += 1
        self._open[self._last_id] = call
        if not self._is_watched:
            self._begin_watching()
        return self._last_id

    async def _receive[T](self, answer: Awaitable[T], call: int = 0) -> T:
        task = asyncio.current_task()
        assert task is not None
        cancellations = task.cancelling()
        try:
            message = await answer
        except (grpc.aio.AioRpcError, asyncio.CancelledError) as error:
            failure = Failure.of_status(error) if isinstance(error, grpc.RpcError) else Failure.broken(_GIVEN_UP)
        else:
            self._heard_at = monotonic()
            return message
        finally:
            del answer
        # gRPC raises either of them, both for a cancelled task and for a call that `drop` has ended.
        if task.cancelling() > cancellations:
            raise asyncio.CancelledError
        if failure.outcome is Outcome.REFUSED:
            self._heard_at = monotonic()
        elif failure.outcome is Outcome.NO_ROOM:
            self.end(call)
            self.capacity = max(len(self._open), 1)
        raise failure

    async def _retire_when_broken(self) -> None:
        with contextlib.suppress(asyncio.CancelledError, grpc.aio.UsageError):
            if self._channel is not None:
                await self._channel.wait_for_state_change(_READY)
            return self.retire()
        # The loop ends, and nobody has closed the client. gRPC must not find it closed when it answers the wait.
        await self.drop()
        await asyncio.sleep(0.01)

    def _begin_watching(self) -> None:
        self._is_watched, self._heard_at = True, monotonic()
        self._tasks.spawn(self._watch())

    def _is_needed(self) -> bool:
        """A spare link may carry the ping of a full one, which would take the loss of it for silence."""
        is_recent = not self.is_retired and monotonic() < self._heard_at + SPARE_IDLE_MAX
        return bool(self._open) or (self._is_spare and (self._probes > 0 or is_recent))

    async def _watch(self) -> None:
        is_second_try = False
        while self._is_needed():
            asked_at = monotonic()
            ping_at = max(self._heard_at, self.moved_at) + SILENCE_MAX
            if not self._open or asked_at < ping_at:
                is_second_try = False
                await asyncio.sleep(ping_at - asked_at if self._open else SILENCE_MAX)
                continue
            pinged = await self._inquiry.ping(self)
            if pinged is Pinged.ANSWERED or self._heard_at >= asked_at:
                self._heard_at = monotonic()
            elif was_busy(asked_at) and not is_second_try:
                is_second_try = True
            elif await self._moves(pinged):
                self.moved_at = monotonic()
            elif not self.is_dropped and self._heard_at < asked_at:
                logger.debug("%s is silent: its connection is given up", self._address)
                await self.drop()
        self._is_watched = False
        if self.is_retired or self._is_spare:
            await self.drop()

    async def _moves(self, pinged: Pinged) -> bool:
        """Whether a transfer explains the silence."""
        if pinged is Pinged.ARRIVED and monotonic() < self._heard_at + _DOWNLOAD_MAX:
            return True
        return self.uploads > 0 and await self._inquiry.is_uploading(self, pinged is Pinged.REPLACED)


def was_busy(asked_at: float, timeout: float = PING_TIMEOUT) -> bool:
    """A ping that has timed out late shows that the process was busy, and may not have read the answer."""
    return monotonic() > asked_at + timeout + _LATENESS_MAX
