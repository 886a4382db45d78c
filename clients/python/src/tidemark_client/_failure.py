"""Why one attempt failed, and what follows from that. `clients/conformance/attempts.json` has the whole table."""

from enum import Enum, auto
from typing import Any, NamedTuple, Self

import grpc
from google.protobuf.message import DecodeError
from google.rpc.status_pb2 import Status

from tidemark_client import v1
from tidemark_client._errors import ApiError, api_error, local_error

_LOST_CODES = {
    grpc.StatusCode.CANCELLED,
    grpc.StatusCode.UNKNOWN,
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.RESOURCE_EXHAUSTED,
    grpc.StatusCode.ABORTED,
    grpc.StatusCode.INTERNAL,
    grpc.StatusCode.UNAVAILABLE,
}
# What gRPC says, depending on its version, of a call that it has kept back.
_NO_ROOM_TEXTS = ("Too many streams", "no quota to send RPC")


class Outcome(Enum):
    NOT_SENT = auto()
    NO_ROOM = auto()
    """Not sent, because the connection has as many calls as the other side allows."""
    LOST = auto()
    """The request went out, and no answer came back."""
    REFUSED = auto()


class Again(Enum):
    NO = auto()
    AT_ONCE = auto()
    AFTER_A_PAUSE = auto()
    IF_MAYBE_WRITTEN = auto()
    """Waiting frees no space, but only another attempt can show what became of an earlier one."""


class Move(Enum):
    """Which node gets the next attempt."""

    STAY = auto()
    STAY_AND_REFRESH = auto()
    FOLLOW_HINT = auto()
    NEXT = auto()
    AVOID = auto()


class Rule(NamedTuple):
    again: Again
    move: Move = Move.STAY
    may_be_written: bool = False


class Failure(Exception):
    """An attempt at one node has given no answer to hand out."""

    def __init__(self, outcome: Outcome, error: ApiError) -> None:
        super().__init__(outcome, error)
        self.outcome, self.error = outcome, error

    @classmethod
    def no_answer(cls, outcome: Outcome) -> Self:
        return cls(outcome, local_error(grpc.StatusCode.DEADLINE_EXCEEDED, "the node did not respond in time"))

    @classmethod
    def broken(cls, why: str, outcome: Outcome = Outcome.LOST) -> Self:
        return cls(outcome, local_error(grpc.StatusCode.UNAVAILABLE, why))

    @classmethod
    def of_status(cls, status: grpc.RpcError) -> Self:
        code, text = status.code(), status.details() or status.code().name
        # gRPC has no code of its own for this, and another attempt would get the same answer.
        if code is grpc.StatusCode.RESOURCE_EXHAUSTED and "message larger than max" in text:
            advice = "; to receive larger responses, raise max_message_bytes in the options of the client"
            return cls(Outcome.REFUSED, local_error(grpc.StatusCode.OUT_OF_RANGE, text + advice))
        if code is grpc.StatusCode.RESOURCE_EXHAUSTED and any(known in text for known in _NO_ROOM_TEXTS):
            return cls(Outcome.NO_ROOM, local_error(code, "the connection has as many calls as the node allows"))
        error = _typed_detail(status) or local_error(code, text)
        is_lost = error.reason == "REASON_UNSPECIFIED" and error.code in _LOST_CODES
        return cls(Outcome.LOST if is_lost else Outcome.REFUSED, error)

    def before_sending(self) -> Self:
        """What the failure of a preparing call, such as a login, means for the call that has waited for it."""
        return type(self)(Outcome.NOT_SENT, self.error) if self.outcome is Outcome.LOST else self

    def rule(self) -> Rule:
        if self.outcome is Outcome.NOT_SENT:
            return Rule(Again.AT_ONCE, Move.AVOID)
        if self.outcome is Outcome.NO_ROOM:
            return Rule(Again.AT_ONCE)
        if self.outcome is Outcome.REFUSED:
            return _rule_of_refusal(self.error)
        if self.error.code is grpc.StatusCode.RESOURCE_EXHAUSTED:
            return Rule(Again.AFTER_A_PAUSE, Move.STAY, may_be_written=True)
        return Rule(Again.AT_ONCE, Move.AVOID, may_be_written=True)


def _rule_of_refusal(error: ApiError) -> Rule:
    match error.reason, error.detail:
        case "NOT_LEADER", _:
            return Rule(Again.AT_ONCE, Move.FOLLOW_HINT)
        case "STOPPING" | "OTHER_CLUSTER", _:
            return Rule(Again.AT_ONCE, Move.AVOID)
        case ("RECOVERING", _) | ("LIMIT_EXCEEDED", v1.LimitExceeded(limit="connections")):
            return Rule(Again.AFTER_A_PAUSE, Move.AVOID)
        case "NO_QUORUM" | "NOT_CAUGHT_UP" | "BOUNDARY_NOT_INSTALLED", _:
            return Rule(Again.AFTER_A_PAUSE, Move.NEXT)
        case "LIMIT_EXCEEDED", v1.LimitExceeded(limit="min_free_bytes" | "quota.stored_bytes"):
            return Rule(Again.IF_MAYBE_WRITTEN)
        case (
            ("BOUNDARY_PROVISIONING" | "DEADLINE_EXCEEDED", _)
            | ("LIMIT_EXCEEDED", v1.LimitExceeded(kind=v1.LIMIT_KIND_QUEUE))
            | ("MEMBER_OUTDATED", v1.MemberOutdated(feature_level=0))
        ):
            return Rule(Again.AFTER_A_PAUSE)
        case "OUTCOME_UNKNOWN", v1.OutcomeUnknown(cause=v1.UNKNOWN_CAUSE_STOPPING):
            return Rule(Again.AT_ONCE, Move.AVOID, may_be_written=True)
        case "OUTCOME_UNKNOWN", _:
            # This node answers and forwards. The next one may be the leader that it has lost.
            return Rule(Again.AT_ONCE, Move.STAY_AND_REFRESH, may_be_written=True)
    return Rule(Again.NO)


def _typed_detail(status: grpc.RpcError) -> ApiError | None:
    # Both kinds of channel give pairs, whatever the type stubs say.
    trailers: Any = status.trailing_metadata() or ()
    encoded = next((value for name, value in trailers if name == "grpc-status-details-bin"), None)
    error = v1.Error()
    try:
        is_found = encoded and any(detail.Unpack(error) for detail in Status.FromString(encoded).details)
    except DecodeError:
        return None
    return api_error(error) if is_found else None


def backoff(failures: int, first: float, longest: float) -> float:
    return min(first * (1 << min(failures - 1, 10)), longest)
