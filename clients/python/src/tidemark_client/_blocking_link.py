"""A second channel to a node, on which threads save without the event loop."""

import threading
from collections.abc import Callable
from time import monotonic

import grpc

from tidemark_client import _fork, v1
from tidemark_client._credentials import Authorizer, Metadata
from tidemark_client._failure import Failure, Move, Outcome
from tidemark_client._identity import SERVER_INFO, Pin
from tidemark_client._link import HANDSHAKE_TIMEOUT, PING, PING_TIMEOUT, SILENCE_MAX, SUSPICION, was_busy
from tidemark_client._save import SAVE
from tidemark_client._tasks import logger

type _Method = grpc.UnaryUnaryMultiCallable[bytes, bytes]

# A connection that stays idle may be cut by a firewall, and nobody would notice before the next save.
IDLE_MAX = 5.0
# If `close` runs in a signal handler, the watcher may wait for a lock of gRPC that the interrupted save holds.
_JOIN_TIMEOUT = 1.0
_READY = grpc.ChannelConnectivity.READY.value[0]

# The finalizer of a channel takes its lock, in whichever thread collects the garbage.
_never_collected: list[grpc.Channel] = []


class BlockingLink:
    """A thread of its own connects it, and closes it when the node is silent or no saves come.

    It takes no lock. A save counts itself as open before it looks at `_is_ready`, and the watcher clears that before it
    looks at the open saves.
    """

    def __init__(
        self,
        address: str,
        channel: grpc.Channel,
        authorizer: Authorizer | None,
        pin: Pin,
        is_replaced: Callable[[], bool],
    ) -> None:
        """`is_replaced` tells whether the node has led, and another node names a later leader."""
        self._is_replaced = is_replaced
        self.is_closed = False
        self._heard_at = monotonic()
        self.successor_at = self._heard_at + IDLE_MAX
        """No other link replaces it before this time."""
        self._address, self._channel, self._authorizer, self._pin = address, channel, authorizer, pin
        # As in generated stubs: gRPC then encodes the path only once.
        self._save_method: _Method = channel.unary_unary(SAVE, _registered_method=True)  # type: ignore[call-arg]
        self._is_ready = False
        self._open: list[None] = []
        self._closing = threading.Event()
        self._watcher = threading.Thread(target=self._run, name="tidemark", daemon=True)
        self._watcher.start()
        _fork.protect(self)

    def save(self, request: bytes, metadata: Metadata, timeout: float) -> bytes | None:
        """`None` if the link has not sent it. Raises `Failure`."""
        if not self._open and self._is_ready:
            self._heard_at = monotonic()
        self._open.append(None)
        try:
            if not self._is_still_ready():
                return None
            return self._call(self._save_method, request, timeout, metadata + self._pin.metadata)
        except Failure as failure:
            if failure.outcome is Outcome.NO_ROOM:
                return None
            if not _is_connection_usable(failure):
                self._is_ready = False
            raise
        except BaseException:
            # What a signal handler raises may leave a lock of the channel with this thread for ever.
            _never_collected.append(self._channel)
            self._drop()
            raise
        finally:
            self._open.pop()

    def retire(self) -> None:
        """It takes no more saves, and is closed after the last one."""
        if self._is_ready:
            self._is_ready, self.successor_at = False, 0

    def close(self) -> None:
        """Everything that is open is lost."""
        self._drop()
        self._closing.set()
        self._watcher.join(_JOIN_TIMEOUT)

    def _drop(self) -> None:
        was_closed, self._is_ready, self.is_closed = self.is_closed, False, True
        if not was_closed:
            self._channel.close()

    def _run(self) -> None:
        try:
            self._is_ready = self._shake_hands()
            self._watch()
        finally:
            self._drop()

    def _shake_hands(self) -> bool:
        try:
            answer = self._ask(SERVER_INFO, HANDSHAKE_TIMEOUT)
        except Failure as failure:
            return failure.error.code is grpc.StatusCode.UNIMPLEMENTED
        return answer is not None and self._pin.matches(v1.GetServerInfoResponse.FromString(answer).cluster_identity)

    def _is_still_ready(self) -> bool:
        """After a break gRPC would connect again without a word, perhaps to another cluster."""
        try:
            # The public way to the state takes a thread, and tells of a change too late.
            if self._is_ready and self._channel._channel.check_connectivity_state(False) != _READY:  # type: ignore[attr-defined]
                self.retire()
        except ValueError:
            if not self.is_closed:
                raise
            return False
        return self._is_ready

    def _watch(self) -> None:
        while not self.is_closed and (self._is_ready or self._open):
            quiet_for = monotonic() - self._heard_at
            if quiet_for < SILENCE_MAX:
                self._closing.wait(SILENCE_MAX - quiet_for)
            elif self._open:
                if self._is_silent():
                    logger.debug("%s is silent: its connection for blocking saves is given up", self._address)
                    return
            elif quiet_for < IDLE_MAX:
                self._closing.wait(SILENCE_MAX)
            else:
                self._is_ready = False

    def _is_silent(self) -> bool:
        asked_at = monotonic()
        # One thread cannot wait for a ping and for another node, so the first ping is short.
        self._ping(SUSPICION)
        if self._heard_at < asked_at and not self._is_replaced():
            asked_again_at = monotonic()
            timeout = max(asked_at + PING_TIMEOUT - asked_again_at, PING_TIMEOUT / 2)
            self._ping(timeout)
            if self._heard_at < asked_at and was_busy(asked_again_at, timeout):
                self._ping(PING_TIMEOUT)
        return self._heard_at < asked_at and not self.is_closed

    def _ping(self, timeout: float) -> None:
        self._is_still_ready()
        try:
            self._ask(PING, timeout)
        except Failure as failure:
            # A connection that is full tells nothing about its node. Each save has a time limit.
            if failure.outcome is Outcome.NO_ROOM:
                self._heard_at = monotonic()

    def _ask(self, path: str, timeout: float) -> bytes | None:
        authorization = self._authorizer.latest if self._authorizer else ()
        return self._call(self._channel.unary_unary(path), b"", timeout, authorization + self._pin.metadata)

    def _call(self, method: _Method, request: bytes, timeout: float, metadata: Metadata) -> bytes | None:
        """`None` if the channel is closed."""
        try:
            answer = method(request, timeout, metadata)
        except grpc.RpcError as error:
            failure = Failure.of_status(error)
            if failure.outcome is Outcome.REFUSED:
                self._heard_at = monotonic()
            raise failure from None
        except ValueError as error:
            # A signal handler may raise one, too, and after the request has gone out.
            if not (self.is_closed and str(error).startswith("Cannot invoke RPC")):
                raise
            return None
        self._heard_at = monotonic()
        return answer


def _is_connection_usable(failure: Failure) -> bool:
    """On a broken one, a later save could not tell whether it was sent. A node that is full or stops closes it."""
    return failure.outcome is Outcome.REFUSED and failure.rule().move is not Move.AVOID
