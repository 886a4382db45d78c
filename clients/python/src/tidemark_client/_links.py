"""The connections to one node. Each shows who is at its other end before it carries a call.

There is one, unless the node or a proxy limits the calls of a connection.
"""

import asyncio
import math
from dataclasses import dataclass
from time import monotonic

import grpc

from tidemark_client import v1
from tidemark_client._channel import Connector, Endpoint
from tidemark_client._credentials import Metadata
from tidemark_client._errors import ClosedError
from tidemark_client._failure import Again, Failure, Outcome
from tidemark_client._identity import SERVER_INFO, Pin, foreign_identity
from tidemark_client._link import HANDSHAKE_TIMEOUT, PING, PING_TIMEOUT, Link
from tidemark_client._tasks import Tasks

# A connection to another cluster serves further questions for this long. A new one may lead elsewhere.
_FOREIGN_KEPT_FOR = 1.0


@dataclass(slots=True)
class _Entry:
    link: Link
    tls: grpc.ChannelCredentials | None
    checked_for: str | None = None
    """The pinned identity at the time of the handshake."""
    handshake: asyncio.Task[Failure | None] | None = None
    authorization: Metadata = ()
    """That of the handshake."""


class Links:
    def __init__(self, endpoint: Endpoint, connector: Connector, tasks: Tasks, pin: Pin, is_configured: bool) -> None:
        self._endpoint, self._connector, self._tasks = endpoint, connector, tasks
        self._pin, self._is_configured = pin, is_configured
        self._entries: list[_Entry] = []
        self._is_closed = False

    def ready(self, needs_room: bool = True) -> Link | None:
        """The link for the next call, if there is nothing to wait for. Any thread may ask."""
        for entry in self._entries:
            link = entry.link
            if not link.is_retired and (link.has_room() or not needs_room):
                is_current = entry.checked_for == self._pin.identity and entry.tls is self._endpoint.credentials()
                return link if is_current and link.is_connected() else None
        return None

    async def connect(self, authorization: Metadata, deadline: float) -> Link:
        """Raises `Failure`, for a call that was not sent."""
        while (link := self.ready()) is None:
            entry = self._next_entry()
            failure = await self._shake_hands(entry, authorization, deadline)
            if failure is not None and failure.rule().again is not Again.NO:
                raise failure
            if not entry.link.is_connected():
                raise Failure.broken("the connection has ended right after it was made", Outcome.NOT_SENT)
            if failure is not None:
                # The call has the same credentials. So it is refused as well, unless it needs none, like a login.
                return entry.link
        return link

    def distrust(self) -> None:
        """The node has turned out to be of another cluster."""
        for entry in self._entries:
            entry.checked_for = None
            if monotonic() > entry.link.opened_at + _FOREIGN_KEPT_FOR:
                entry.link.retire()

    async def close(self) -> None:
        self._is_closed = True
        for entry in self._entries:
            await entry.link.drop()
        for entry in self._entries:
            await entry.link.released()

    def _next_entry(self) -> _Entry:
        if self._is_closed or self._tasks.is_closed:
            # The attempts know whether an earlier one may have been written.
            raise Failure.broken(str(ClosedError()), Outcome.NOT_SENT)
        tls = self._endpoint.credentials()
        for entry in self._entries:
            if entry.tls is not tls or entry.link.has_broken():
                entry.link.retire()
        serving = [entry for entry in self._entries if not entry.link.is_retired]
        if found := next((entry for entry in serving if entry.link.has_room()), None):
            return found
        channel = self._connector.channel(self._endpoint, tls)
        link = Link(self._endpoint.address, channel, self._tasks, self._ping, is_spare=bool(serving))
        # The others may have found less than the real limit.
        link.capacity = 2 * min((entry.link.capacity for entry in serving[-1:]), default=math.inf)
        self._entries = [*(entry for entry in self._entries if not entry.link.is_dropped), _Entry(link, tls)]
        return self._entries[-1]

    async def _shake_hands(self, entry: _Entry, authorization: Metadata, deadline: float) -> Failure | None:
        """Calls share a handshake, and it goes on when they turn to another node."""
        if entry.handshake is None or entry.handshake.done() or entry.authorization != authorization:
            entry.handshake, entry.authorization = self._tasks.spawn(self._check(entry, authorization)), authorization
        handshake = entry.handshake
        await asyncio.wait([handshake], timeout=min(self._connector.options.connect_timeout, deadline - monotonic()))
        if not handshake.done() and entry.link.is_connected():
            await asyncio.wait([handshake], timeout=min(PING_TIMEOUT, deadline - monotonic()))
        if not handshake.done() or handshake.cancelled():
            return Failure.no_answer(Outcome.NOT_SENT)
        return handshake.result()

    async def _check(self, entry: _Entry, authorization: Metadata) -> Failure | None:
        async def ask() -> v1.GetServerInfoResponse:
            answer = await entry.link.probe(SERVER_INFO, authorization + self._pin.metadata, HANDSHAKE_TIMEOUT)
            return v1.GetServerInfoResponse.FromString(answer)

        try:
            await self._pin.check(ask, self._is_configured)
        except Failure as failure:
            # Such as a proxy that passes only some methods.
            if failure.error.code is not grpc.StatusCode.UNIMPLEMENTED:
                return failure.before_sending()
        entry.checked_for = self._pin.identity
        entry.link.keep_to_this_connection()
        return None

    async def _ping(self, link: Link) -> bool:
        """A link that cannot carry the ping has it sent over another."""
        authorization = self._connector.authorizer.latest if self._connector.authorizer else ()
        deadline, via = monotonic() + PING_TIMEOUT, link
        while True:
            try:
                if not (via.has_room() and via.is_connected()):
                    via = await self.connect(authorization, deadline)
                await via.probe(PING, authorization + self._pin.metadata, deadline - monotonic())
            except Failure as failure:
                if failure.outcome is not Outcome.NO_ROOM or monotonic() >= deadline:
                    return failure.outcome is Outcome.REFUSED and foreign_identity(failure.error) is None
            else:
                return True
