"""What a checkpoint belongs to, and where a projection may go on. `clients/conformance/checkpoints.json` has cases."""

import base64
from collections.abc import Sequence
from dataclasses import dataclass, replace

import grpc

from tidemark_client import v1
from tidemark_client._errors import ApiError, ProjectionError
from tidemark_client._position import START, Position, position_message


@dataclass(frozen=True, slots=True)
class Log:
    """A boundary as the cluster has it now."""

    boundary: str
    incarnation: str
    cluster: str
    cut: Position | None = None
    ancestors: Sequence[v1.Ancestor] = ()


@dataclass(frozen=True, slots=True)
class Checkpoint:
    position: Position
    applied: Position
    """The last event that has changed the read model. A restore need not contain more than that."""
    incarnation: str
    cluster: str
    boundary: str
    query: bytes | None
    """The selection as a `v1.Query`. `None` if an earlier release has written the checkpoint."""

    def __str__(self) -> str:
        # Earlier releases read the first two words, and may keep the rest when they go on. So the position comes twice.
        query = base64.b64encode(self.query or b"").decode()
        origin = f"{self.incarnation}@{self.cluster}"
        return f"{self.position} {origin} {self.position} {self.applied} {query} {self.boundary}"


def is_same_cluster(one: str, other: str) -> bool:
    return one.startswith(other) or other.startswith(one)


def cluster_in(text: str) -> str:
    return text.partition("@")[2].partition(" ")[0]


def resume(name: str, text: str, log: Log) -> Checkpoint:
    """The stored checkpoint as one of `log`."""
    if not text:
        return Checkpoint(START, START, log.incarnation, log.cluster, log.boundary, None)
    subject = f"the checkpoint of the projection {name}"
    other_log = ProjectionError(
        f"{subject} belongs to another log, such as that of another cluster or of a deleted boundary: check the "
        "addresses, or reset the projection"
    )
    try:
        stored = _parse(text, log.boundary)
    except ValueError:
        raise other_log from None
    if stored.boundary != log.boundary:
        raise ProjectionError(
            f"{subject} belongs to the boundary {stored.boundary}, not to {log.boundary}: give each projection in a "
            "database its own name"
        )
    if stored.incarnation != log.incarnation:
        raise other_log
    if is_same_cluster(stored.cluster, log.cluster):
        return replace(stored, cluster=max(stored.cluster, log.cluster))
    ancestor = next((one for one in log.ancestors if is_same_cluster(stored.cluster, one.cluster_identity)), None)
    if ancestor is None:
        raise other_log
    last = Position(ancestor.clock_ms, ancestor.last_event_id)

    def has_survived(position: Position) -> bool:
        return position.commit <= last.commit and position.prepare <= last.prepare

    if has_survived(stored.position):
        return replace(stored, cluster=log.cluster)
    if has_survived(stored.applied):
        # Nothing matched between the two positions, so retention has removed nothing that is needed.
        is_cut = log.cut is not None and stored.applied < log.cut <= stored.position and has_survived(log.cut)
        return replace(stored, cluster=log.cluster, position=log.cut if log.cut and is_cut else stored.applied)
    message = (
        f"the projection {name} has applied events up to {stored.applied}, but a restore has lost those after {last}: "
        "reset the projection"
    )
    detail, code = v1.HistoryLost(last_position=position_message(last)), grpc.StatusCode.OUT_OF_RANGE.value[0]
    raise ApiError(v1.Error(code=code, message=message, reason=v1.HISTORY_LOST, history_lost=detail))


def _parse(text: str, boundary: str) -> Checkpoint:
    first, origin, *suffix = text.split(" ", 5)
    position, (incarnation, cluster) = Position.parse(first), origin.split("@")
    if not suffix:
        return Checkpoint(position, position, incarnation, cluster, boundary, None)
    again, applied, query, boundary = suffix
    last = Position.parse(applied) if again == first else position
    return Checkpoint(position, last, incarnation, cluster, boundary, base64.b64decode(query, validate=True))
