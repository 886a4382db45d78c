"""The connections to one node. Each shows who is at its other end before it carries a call.

There is one, unless the node or a proxy limits the calls of a connection.
"""

import asyncio
import math
import os
from dataclasses import dataclass
from time import monotonic

import grpc

from tidemark_client import v1
from tidemark_client._channel import Connector, Endpoint
from tidemark_client._credentials import Metadata
from tidemark_client._errors import ClosedError
from tidemark_client._failure import Again, Failure, Outcome
from tidemark_client._identity import SERVER_INFO, Pin, foreign_identity
from tidemark_client._link import HANDSHAKE_TIMEOUT, PING, PING_TIMEOUT, SUSPICION, Link, Pinged
from tidemark_client._tasks import Tasks

# A connection to another cluster serves further questions for this long. A new one may lead elsewhere.
_FOREIGN_KEPT_FOR = 1.0
# A leader that has been replaced is probably gone, so its probe gets less time than a handshake.
_REPLACED_PROBE_TIMEOUT = 1.0
# When a ping is unanswered for this long, the node is asked whether it has arrived.
_MARK_PROBE_AFTER = 0.6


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

    async def ping(self, silent: Link) -> Pinged:
        """Waits for a ping, or until another connection has told what became of the node."""
        if self._tasks.is_closed:
            return Pinged.SILENT
        mark = os.urandom(8).hex()
        ping = self._tasks.spawn(self._is_answered(silent, mark))
        questions = {
            ping: Pinged.ANSWERED,
            self._tasks.spawn(self._is_replaced()): Pinged.REPLACED,
            self._tasks.spawn(self._has_arrived(mark)): Pinged.ARRIVED,
        }
        try:
            while ping in questions:
                await asyncio.wait(questions, return_when=asyncio.FIRST_COMPLETED)
                for ended in [question for question in questions if question.done()]:
                    meaning = questions.pop(ended)
                    if ended.result():
                        return meaning
            return Pinged.SILENT
        finally:
            for question in questions:
                question.cancel()

    async def is_uploading(self, silent: Link, is_replaced: bool) -> bool:
        return await self._probe(silent.name, _REPLACED_PROBE_TIMEOUT if is_replaced else HANDSHAKE_TIMEOUT)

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
        link = Link(self._endpoint.address, channel, self._tasks, self, is_spare=bool(serving))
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

    async def _is_replaced(self) -> bool:
        await asyncio.sleep(SUSPICION)
        return await self._connector.is_replaced(self._endpoint.address)

    async def _has_arrived(self, mark: str) -> bool:
        await asyncio.sleep(_MARK_PROBE_AFTER)
        return await self._probe(mark, PING_TIMEOUT - _MARK_PROBE_AFTER)

    async def _probe(self, name: str, timeout: float) -> bool:
        """Asks over a new connection whether something of this name arrives at the node."""
        if self._is_closed:
            return False
        authorization = self._connector.authorizer.latest if self._connector.authorizer else ()
        metadata = (*authorization, *self._pin.metadata, ("tidemark-probe", name))
        channel = self._connector.channel(self._endpoint, self._endpoint.credentials())
        second = Link(self._endpoint.address, channel, self._tasks, self, is_spare=False)
        try:
            return v1.PingResponse.FromString(await second.probe(PING, metadata, timeout)).payload == b"moving"
        except Failure:
            return False
        finally:
            del channel
            await second.drop()

    async def _is_answered(self, link: Link, mark: str) -> bool:
        """A link that cannot carry the ping has it sent over another."""
        authorization = self._connector.authorizer.latest if self._connector.authorizer else ()
        deadline, via = monotonic() + PING_TIMEOUT, link
        while True:
            try:
                if not (via.has_room() and via.is_connected()):
                    via = await self.connect(authorization, deadline)
                metadata = (*authorization, *self._pin.metadata, ("tidemark-mark", mark))
                await via.probe(PING, metadata, deadline - monotonic())
            except Failure as failure:
                if failure.outcome is not Outcome.NO_ROOM or monotonic() >= deadline:
                    return failure.outcome is Outcome.REFUSED and foreign_identity(failure.error) is None
            else:
                return True
