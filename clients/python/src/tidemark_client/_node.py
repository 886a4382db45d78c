"""One node as a client sees it: its link, and whether it is worth trying."""

from functools import partial
from time import monotonic

import grpc
from google.protobuf.message import Message

from tidemark_client import v1
from tidemark_client._channel import IN_PLAIN_TEXT, Connector, Endpoint
from tidemark_client._credentials import Metadata
from tidemark_client._errors import ClosedError
from tidemark_client._failure import Failure, Outcome, backoff
from tidemark_client._link import Link
from tidemark_client._stream import M, Stream
from tidemark_client._tasks import Tasks

_LOG_IN = "/tidemark.v1.Access/LogIn"
# After a failure a node is left alone for this long, and twice as long after each further one.
_AVOID_FIRST = 0.25
_AVOID_MAX = 10.0


class Node:
    """Each method makes one attempt, and raises `Failure`."""

    def __init__(self, endpoint: Endpoint, connector: Connector, tasks: Tasks) -> None:
        self.address = endpoint.address
        self.limits: v1.Limits | None = None
        self._endpoint, self._connector, self._tasks = endpoint, connector, tasks
        self._link: Link | None = None
        self._failures = 0
        self._avoided_until = 0.0

    async def unary(self, path: str, response: type[M], request: bytes, deadline: float, extra: Metadata = ()) -> M:
        if path == _LOG_IN:
            if not self._endpoint.is_private:
                raise ValueError(IN_PLAIN_TEXT.format(self.address))
        elif (authorizer := self._connector.authorizer) is not None:
            extra += authorizer.fresh() or await self._authorization(deadline)
        link = self._link
        if link is None or not link.is_ready():
            link = await self._connect(deadline)
        call = link.unary(path, request, extra or None, deadline)
        link.opened(call)
        try:
            return response.FromString(await link.receive(call))
        finally:
            link.ended(call)

    async def stream(
        self, path: str, response: type[M], request: Message | None, deadline: float, extra: Metadata = ()
    ) -> Stream[M]:
        """Without a `request` the stream goes both ways."""
        extra += await self._authorization(deadline)
        link = await self._connect(deadline)
        if request is None:
            return Stream(link, link.channel.stream_stream(path)(metadata=extra), response)
        method: grpc.aio.UnaryStreamMultiCallable[bytes, bytes] = link.channel.unary_stream(path)
        return Stream(link, method(request.SerializeToString(), metadata=extra), response)

    def is_connected(self) -> bool:
        """Any thread may ask."""
        link = self._link
        return link is not None and link.is_ready()

    def blocking_channel(self) -> grpc.Channel:
        return self._connector.blocking_channel(self._endpoint)

    def succeeded(self) -> None:
        self._failures, self._avoided_until = 0, 0.0

    def failed(self) -> None:
        """Thousands of calls fail together when a connection breaks. While the node is avoided, that counts once."""
        if not self.is_avoided():
            self._failures += 1
            self._avoided_until = monotonic() + backoff(self._failures, _AVOID_FIRST, _AVOID_MAX)

    def is_avoided(self) -> bool:
        return monotonic() < self._avoided_until

    async def disconnect(self) -> None:
        if self._link is not None:
            await self._link.drop()

    async def _authorization(self, deadline: float) -> Metadata:
        authorizer = self._connector.authorizer
        return () if authorizer is None else await authorizer.metadata(partial(self._log_in, deadline), deadline)

    async def _log_in(self, deadline: float, request: v1.LogInRequest) -> v1.LogInResponse:
        return await self.unary(_LOG_IN, v1.LogInResponse, request.SerializeToString(), deadline)

    async def _connect(self, deadline: float) -> Link:
        link = self._link
        try:
            if self._tasks.is_closed:
                raise ClosedError
            if link is None or link.is_dropped:
                channel = self._connector.channel(self._endpoint)
                link = self._link = Link(self.address, channel, self._connector.authorizer, self._tasks)
            if not link.is_ready():
                await link.connect(min(self._connector.options.connect_timeout, deadline - monotonic()))
        except ClosedError as error:
            # The attempts know whether an earlier one may have been written.
            raise Failure.broken(str(error), Outcome.NOT_SENT) from None
        return link
