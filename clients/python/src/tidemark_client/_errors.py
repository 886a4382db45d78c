"""The errors of the client. Each passes its arguments to `Exception`, so that it can be pickled."""

from __future__ import annotations

from collections.abc import Coroutine
from typing import TYPE_CHECKING, Any, overload

import grpc
from google.protobuf.message import Message

from tidemark_client import v1
from tidemark_client._position import Position, position_of

if TYPE_CHECKING:
    from tidemark_client import AsyncClient, Client, Written

_CODES = {code.value[0]: code for code in grpc.StatusCode}


class TidemarkError(Exception):
    """The base of all errors of a call. Trying again at once does not help: the client has already done that."""


class ApiError(TidemarkError):
    """A node has refused the request. For a save: nothing was written."""

    reason: str
    """A name of `v1.Reason`, such as `BOUNDARY_UNKNOWN`. `REASON_UNSPECIFIED` if the error comes from the transport."""
    code: grpc.StatusCode
    """The code of gRPC."""
    message: str
    """What was wrong, for people."""
    detail: Message | None
    """The message that belongs to the reason, such as `v1.LimitExceeded`."""

    def __init__(self, error: v1.Error) -> None:
        super().__init__(error)
        is_known = error.reason in v1.Reason.values()
        self.reason = v1.Reason.Name(error.reason if is_known else v1.REASON_UNSPECIFIED)
        self.code = _CODES.get(error.code, grpc.StatusCode.UNKNOWN)
        self.message = error.message
        field = error.WhichOneof("detail")
        self.detail = getattr(error, field) if field else None

    def __str__(self) -> str:
        return self.message


class ConflictError(ApiError):
    """A fact that the save was based on has changed. Read again and decide again, or let `decide` do that."""

    observation: int
    """The index of the observation that no longer holds."""
    expected: Position
    """The position that was observed."""
    actual: Position
    """The position of the latest match."""

    def __init__(self, error: v1.Error) -> None:
        super().__init__(error)
        self.observation = error.context_conflict.observation_index
        self.expected = position_of(error.context_conflict.expected)
        self.actual = position_of(error.context_conflict.actual)


class OutcomeUnknownError(TidemarkError):
    """The save may or may not have been written. `retry()` settles that."""

    key: str
    """The idempotency key of the save."""
    request: v1.SaveEventsRequest | None
    """The whole save, with its conditions."""

    _saver: Any = None

    def __init__(self, key: str, request: v1.SaveEventsRequest | None = None, cluster_identity: str = "") -> None:
        super().__init__(key)
        self.key, self.request, self._cluster_identity = key, request, cluster_identity

    @overload
    def retry(self, client: Client, *, timeout: float | None = None) -> Written: ...
    @overload
    def retry(self, client: AsyncClient, *, timeout: float | None = None) -> Coroutine[Any, Any, Written]: ...
    @overload
    def retry(self, client: None = None, *, timeout: float | None = None) -> Any: ...
    def retry(self, client: Client | AsyncClient | None = None, *, timeout: float | None = None) -> Any:
        """Sends the same save again: that returns the first result, or writes it now if its conditions still hold.

        With an `AsyncClient` it must be awaited. Give a `client` if that of the save is closed, or the error was
        pickled. After `ConflictError` nothing was written. After another `OutcomeUnknownError`, try later. At another
        cluster nothing is sent, and `ApiError` has the reason `OTHER_CLUSTER`.
        """
        saver = self._saver if client is None else client._saver
        if self.request is None:
            raise ValueError("this error has no request to send again")
        if saver is None:
            raise ValueError("this error has lost its client: call retry(client)")
        return saver.retry(self.request, self._cluster_identity, timeout)

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), self.args, {name: value for name, value in vars(self).items() if name != "_saver"}

    def __str__(self) -> str:
        return f"the outcome of the save with key={self.key!r} is unknown: call retry() of this error to find out"


class UnavailableError(TidemarkError):
    """No node could serve the call in time. For a save: nothing was written."""

    last: ApiError | None
    """Why the last attempt failed; `None` if there was no time for one."""

    def __init__(self, last: ApiError | None, what: str = "no node could serve the call in time") -> None:
        super().__init__(last)
        self.last, self._what = last, what

    def __str__(self) -> str:
        return self._what + (f": {self.last}" if self.last else "")


class ContendedError(TidemarkError):
    """Other saves changed the facts during every attempt of `decide`. Nothing was written."""

    attempts: int
    """How often the decision was made."""
    last: ConflictError
    """The last conflict."""

    def __init__(self, attempts: int, last: ConflictError) -> None:
        super().__init__(attempts, last)
        self.attempts, self.last = attempts, last

    def __str__(self) -> str:
        return f"a condition failed in each of {self.attempts} attempts: {self.last}"


class TooManyEventsError(TidemarkError):
    """More events match the facts of `decide` than it may read. Nothing was written."""

    events_max: int
    """The limit."""

    def __init__(self, events_max: int) -> None:
        super().__init__(events_max)
        self.events_max = events_max

    def __str__(self) -> str:
        advice = "narrow the query, use latest(), or cache the model; decide, execute and state also take events_max"
        return f"more than {self.events_max} events match: {advice}"


class DecodeError(TidemarkError):
    """A stored event does not fit its class."""

    position: Position
    """The position of the event."""
    type: str
    """Its stored type."""

    def __init__(self, position: Position, type: str, cause: str) -> None:
        super().__init__(position, type, cause)
        self.position, self.type = position, type

    def __str__(self) -> str:
        advice = "change the class, or upcast the event"
        return f"cannot decode the {self.type} at {self.position}: {self.args[2]}; {advice}"


class ProjectionError(TidemarkError):
    """A read model does not fit the log or the selection, or a reset would lose data. The message says what to do."""


class ClosedError(TidemarkError):
    """The client, the reader or the subscription was closed."""

    def __init__(self, what: str = "client") -> None:
        super().__init__(what)

    def __str__(self) -> str:
        return f"the {self.args[0]} is closed"


def api_error(error: v1.Error) -> ApiError:
    return ConflictError(error) if error.reason == v1.CONTEXT_CONFLICT else ApiError(error)


def local_error(code: grpc.StatusCode, message: str, reason: v1.Reason = v1.REASON_UNSPECIFIED) -> ApiError:
    """An error that no node has sent."""
    return ApiError(v1.Error(code=code.value[0], message=message, reason=reason))
