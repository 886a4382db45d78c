"""One node as a client sees it: its calls, and whether it is worth trying."""

from functools import partial
from time import monotonic

import grpc
from google.protobuf.message import Message

from tidemark_client import v1
from tidemark_client._channel import IN_PLAIN_TEXT, Connector, Endpoint
from tidemark_client._credentials import Metadata
from tidemark_client._errors import UnavailableError
from tidemark_client._failure import Failure, Outcome, backoff
from tidemark_client._identity import Pin
from tidemark_client._links import Links
from tidemark_client._room import Room
from tidemark_client._stream import Stream
from tidemark_client._tasks import Tasks, logger

_LOG_IN = "/tidemark.v1.Access/LogIn"
# After a failure a node is left alone for this long, and twice as long after each further one.
_AVOID_FIRST = 0.25
_AVOID_MAX = 10.0
# Where connections have a limit, a burst of calls would otherwise open hundreds of them.
_LIMITED_CALLS_MAX = 128


class Node:
    """Each method makes one attempt, and raises `Failure`. None reaches another cluster than that of `pin`."""

    def __init__(self, endpoint: Endpoint, connector: Connector, tasks: Tasks, pin: Pin, is_configured: bool) -> None:
        self.address, self.pin, self.is_configured = endpoint.address, pin, is_configured
        self.limits: v1.Limits | None = None
        self.links = Links(endpoint, connector, tasks, pin, is_configured)
        self._endpoint, self._connector = endpoint, connector
        self._room: Room | None = None
        self._failures = 0
        self._avoided_until = 0.0
        self._warned_of: str | None = None

    async def unary[M: Message](
        self, path: str, response: type[M], request: bytes, deadline: float, extra: Metadata = ()
    ) -> M:
        authorization: Metadata = ()
        if path == _LOG_IN:
            if not self._endpoint.is_private:
                raise ValueError(IN_PLAIN_TEXT.format(self.address))
        elif (authorizer := self._connector.authorizer) is not None:
            authorization = authorizer.fresh() or await self._authorization(deadline)
        room = None
        try:
            while True:
                if room is not self._room:
                    room = await self._enter_room(deadline)
                try:
                    link = self.links.ready() or await self.links.connect(authorization, deadline)
                    metadata = extra + authorization + self.pin.metadata
                    return response.FromString(await link.call(path, request, metadata, deadline))
                except Failure as failure:
                    if failure.outcome is not Outcome.NO_ROOM or monotonic() >= deadline:
                        raise
                    self._room = self._room or Room(_LIMITED_CALLS_MAX)
        finally:
            if room is not None:
                room.leave()

    async def stream[M: Message](
        self, path: str, response: type[M], request: Message | None, deadline: float, extra: Metadata = ()
    ) -> Stream[M]:
        """Without a `request` the stream goes both ways."""
        authorization = await self._authorization(deadline)
        link = await self.links.connect(authorization, deadline)
        encoded = None if request is None else request.SerializeToString()
        return Stream(link, link.open_stream(path, encoded, extra + authorization + self.pin.metadata), response)

    async def connect(self, deadline: float) -> None:
        await self.links.connect(await self._authorization(deadline), deadline)

    def is_connected(self) -> bool:
        return self.links.ready(needs_room=False) is not None

    def blocking_channel(self) -> grpc.Channel:
        return self._connector.blocking_channel(self._endpoint)

    def succeeded(self) -> None:
        self._failures, self._avoided_until = 0, 0.0

    def failed(self) -> None:
        """Thousands of calls fail together when a connection breaks. While the node is avoided, that counts once."""
        if not self.is_avoided():
            self._failures += 1
            self._avoided_until = monotonic() + backoff(self._failures, _AVOID_FIRST, _AVOID_MAX)

    def belongs_to(self, other: str) -> None:
        self.links.distrust()
        if other != self._warned_of:
            self._warned_of = other
            logger.warning("%s is avoided: it leads to the cluster %s, not %s", self.address, other, self.pin.identity)

    def is_avoided(self) -> bool:
        return monotonic() < self._avoided_until

    async def _enter_room(self, deadline: float) -> Room | None:
        try:
            if self._room and not self._room.try_enter():
                await self._room.wait(deadline)
        except UnavailableError:
            raise Failure.no_answer(Outcome.NOT_SENT) from None
        return self._room

    async def _authorization(self, deadline: float) -> Metadata:
        authorizer = self._connector.authorizer
        return () if authorizer is None else await authorizer.metadata(partial(self._log_in, deadline), deadline)

    async def _log_in(self, deadline: float, request: v1.LogInRequest) -> v1.LogInResponse:
        return await self.unary(_LOG_IN, v1.LogInResponse, request.SerializeToString(), deadline)
