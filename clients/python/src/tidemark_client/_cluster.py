"""What all calls of one client share, and the attempts of one call."""

import asyncio
import os
import random
from time import monotonic

import grpc
from google.protobuf.message import Message

from tidemark_client import _fork
from tidemark_client._channel import Connector
from tidemark_client._credentials import Metadata
from tidemark_client._errors import ApiError, ClosedError, UnavailableError
from tidemark_client._failure import Again, Failure, Outcome, backoff
from tidemark_client._link import SLOWEST_BYTES_PER_SECOND, UPLOAD_BYTES_MIN
from tidemark_client._node import Node
from tidemark_client._options import ATTEMPT_TIMEOUT, Options, check_timeout
from tidemark_client._states import States
from tidemark_client._tasks import Tasks
from tidemark_client._topology import Topology
from tidemark_client._turns import Turns

_CONNECT_PAUSE = 0.1
_PAUSE_FIRST = 0.02
# Short enough that a save lands soon after an election, which takes about a second.
_PAUSE_MAX = 0.25
# An attempt that had less time than this says nothing about its node when it times out.
_TIME_TO_ANSWER = 1.0
# A stream that has lasted this long has worked, even if it had nothing to tell.
_WORKED_AFTER = 1.0


class Cluster:
    def __init__(self, options: Options) -> None:
        self.options = options
        self.connector = Connector(options)
        self.tasks = Tasks()
        self.topology = Topology(self.connector, self.tasks)
        self.turns = Turns()
        self.states = States()
        self.upload_bytes = 0
        """The size of all uploads that have not ended."""
        self._loop: asyncio.AbstractEventLoop | None = None
        self._pid = 0

    def enter(self) -> None:
        """Begins each call. The first one ties the client to its process and its event loop."""
        if self.tasks.is_closed:
            raise ClosedError
        if self._pid:
            _fork.check_process(self._pid)
        loop = asyncio.get_running_loop()
        if loop is self._loop:
            return
        if self._loop is not None:
            raise RuntimeError("this client belongs to another event loop: make one for each loop")
        _fork.connecting(self.connector)
        _fork.protect(self)
        self._loop, self._pid = loop, os.getpid()
        if self.connector.discovers:
            self.tasks.spawn(self.topology.keep_fresh())

    def is_inherited(self) -> bool:
        """Then its tasks and connections are those of the parent process."""
        return self._pid not in (0, os.getpid())

    def deadline_after(self, timeout: float | None) -> float:
        return monotonic() + (self.options.request_timeout if timeout is None else check_timeout("timeout", timeout))

    async def connect(self) -> None:
        self.enter()
        last = None
        try:
            async with asyncio.timeout(self.options.request_timeout):
                while last := await self.topology.refresh():
                    if last.reason == "OTHER_CLUSTER":
                        raise last
                    await asyncio.sleep(_CONNECT_PAUSE)
                    self.enter()
        except TimeoutError:
            raise UnavailableError(last) from None

    async def close(self) -> None:
        if self.is_inherited():
            return
        self.turns.close()
        try:
            await self.tasks.close()
        finally:
            await self.topology.disconnect()
            self.connector.release()


def has_worked(started_at: float | None) -> bool:
    """Then the attempts of a stream begin afresh. One that fails as soon as it has started must not spin."""
    return started_at is not None and monotonic() >= started_at + _WORKED_AFTER


class Attempts:
    """The attempts of one call, or those of a stream since it broke."""

    # Defaults of the class, because most calls end before they need any of them.
    may_be_written = False
    is_long = False
    """One attempt may take all the time of the call."""
    _upload_bytes = 0
    _failures = 0
    _has_renewed = False
    _last: ApiError | None = None
    _last_at = 0.0

    def __init__(self, cluster: Cluster, deadline: float | None = None) -> None:
        cluster.enter()
        self._cluster = cluster
        self.deadline = cluster.deadline_after(None) if deadline is None else deadline

    async def unary[M: Message](self, path: str, response: type[M], request: Message, extra: Metadata = ()) -> M:
        """Calls one node after the other."""
        encoded = request.SerializeToString()
        self.begin_upload(encoded)
        try:
            while True:
                node, deadline = self._cluster.topology.preferred, self.next_deadline()
                try:
                    answer = await node.unary(path, response, encoded, deadline, extra)
                except Failure as failure:
                    await self.failed(node, failure)
                else:
                    node.succeeded()
                    return answer
        finally:
            self.end_upload()

    def begin_upload(self, request: bytes) -> None:
        """Gives each attempt of an upload the time that all open ones need on the slowest link, unless that is set.

        Otherwise each new attempt would begin the upload again.
        """
        if len(request) > UPLOAD_BYTES_MIN and self._cluster.options.attempt_timeout == ATTEMPT_TIMEOUT:
            self._upload_bytes = len(request)
            self._cluster.upload_bytes += len(request)

    def end_upload(self) -> None:
        self._cluster.upload_bytes -= self._upload_bytes

    def next_deadline(self) -> float:
        """Raises if there is no next attempt."""
        if self._cluster.tasks.is_closed:
            raise ClosedError
        now = monotonic()
        if now >= self.deadline:
            raise UnavailableError(self._last) from None
        timeout = self._cluster.options.attempt_timeout
        if self._upload_bytes:
            timeout += self._cluster.upload_bytes // SLOWEST_BYTES_PER_SECOND
        return self.deadline if self.is_long else min(self.deadline, now + timeout)

    async def failed(self, node: Node, failure: Failure) -> None:
        """Waits before the next attempt, or raises a final answer."""
        # A short timeout of the caller does not count against the node.
        if monotonic() < self.deadline:
            self._cluster.topology.learn_from(node, failure)
        await asyncio.sleep(min(self.next_pause(failure), self.deadline - monotonic()))

    def next_pause(self, failure: Failure) -> float:
        if failure.outcome is Outcome.NO_ROOM:
            return 0
        again, _, may_be_written = failure.rule()
        can_renew = self._cluster.connector.credentials_can_change() and not self._has_renewed
        if failure.error.reason == "UNAUTHENTICATED" and can_renew:
            again, self._has_renewed = Again.AT_ONCE, True
        if again is Again.NO or (again is Again.IF_MAYBE_WRITTEN and not self.may_be_written):
            raise failure.error from None
        self.may_be_written |= may_be_written
        self._remember(failure.error)
        failures = self._failures if again is Again.AT_ONCE else max(self._failures, 1)
        self._failures = failures + 1
        # With jitter, so that thousands of calls that failed together do not come back together.
        return backoff(failures, _PAUSE_FIRST, _PAUSE_MAX) * random.uniform(0.5, 1) if failures else 0

    def _remember(self, error: ApiError) -> None:
        """The deadline of the call cuts its last attempt short. That timeout must not hide why the others failed."""
        is_timeout = error.code in (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED)
        if not (is_timeout and self._last and self.deadline < self._last_at + _TIME_TO_ANSWER):
            self._last, self._last_at = error, monotonic()
