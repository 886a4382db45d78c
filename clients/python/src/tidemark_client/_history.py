"""What has been read of one query, and the signs that it is stale (ADR 048)."""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from tidemark_client import v1
from tidemark_client._events import Event, clock_ms_of
from tidemark_client._position import NOTHING, START, Position, position_message, position_of


@dataclass(slots=True)
class Mark:
    """Which matches were read."""

    origin: str = ""
    """Cluster, incarnation and last erasure. Empty: the read cannot be continued."""
    through: Position = START
    first: Position = NOTHING
    last: Position = NOTHING
    expires_ms: float = math.inf
    appended_ms: int = 0
    """Of the last match, because a node that has lost it may assign its position again. 0 in older snapshots."""

    def next(self) -> v1.Position | None:
        """The last match is read again, which shows that the node still has it."""
        if self.last != NOTHING:
            return position_message(self.last)
        commit, prepare = self.through
        return v1.Position(commit_position=commit, prepare_position=prepare + 1) if self.through > START else None

    def has_lost_events(self, view: v1.ReadState) -> bool:
        """Whether one of the matches has expired or was removed."""
        is_cut = view.HasField("removed_to") and NOTHING < self.first <= position_of(view.removed_to)
        return is_cut or self.expires_ms <= view.clock_ms

    def continues_in(self, view: v1.ReadState, events: Sequence[Event]) -> bool:
        """Goes on with a read from `next`, unless that shows other matches up to here."""
        # A node has no digest until it has the cluster's nonce.
        origin = f"{view.cluster_digest}.{view.incarnation}.{view.erased_id}" if view.HasField("cluster_digest") else ""
        if not self.origin:
            self.origin = origin
            return True
        if self.last != NOTHING and not (
            events and events[0].position == self.last and self.appended_ms in (0, clock_ms_of(events[0].appended_at))
        ):
            return False
        return (
            self.origin == origin and self.through <= position_of(view.head_position) and not self.has_lost_events(view)
        )


class History:
    """The matches of one of the facts, from one attempt to the next."""

    def __init__(self) -> None:
        self.mark = Mark()
        self.events: list[Event] = []

    def clear(self) -> None:
        self.mark, self.events = Mark(), []

    def add(self, event: Event) -> None:
        """In the order of the log."""
        mark = self.mark
        mark.through = mark.last = event.position
        if mark.first == NOTHING:
            mark.first = event.position
        if event.expires_at:
            mark.expires_ms = min(mark.expires_ms, clock_ms_of(event.expires_at))
        self._take(event)

    def _take(self, event: Event) -> None:
        self.events.append(event)
