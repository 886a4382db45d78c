"""What the handlers of a worker get and raise, and what a worker is given and tells."""

import hashlib
from dataclasses import dataclass, field

from tidemark_client import v1
from tidemark_client._events import Duration, Event, milliseconds
from tidemark_client._position import Position, position_message
from tidemark_client._query import QueryLike, optional_query_message
from tidemark_client._stored_names import stored_name

CONCURRENCY = 16
GRACE = 20.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """The definition of a consumer group. It is used only if the group does not exist.

    A group that exists keeps its settings. If its query or order is another, the worker warns; see `change_query`.
    """

    query: QueryLike | None = None
    """By default every event."""
    after: Position | None = None
    """Where a new group begins: `START` for all events. By default it gets only new ones."""
    ack_timeout: Duration = 30
    """An event is delivered again if its worker is silent for this long. A running handler may take longer."""
    max_attempts: int = 10
    """An event is parked after this number of failures."""
    shortest_backoff: Duration = 1
    """The delay after the first failure. It doubles after each further one."""
    longest_backoff: Duration = 300
    max_in_flight: int = 1000
    """The events that all workers together have, or that wait for a retry."""
    ordered_by: str = ""
    """Events with the same value of this field are delivered one at a time, and in order.

    With a selection as the `query`, the field may have its name in the code.
    """


@dataclass(frozen=True, slots=True)
class Work:
    """An event for a handler."""

    event: Event
    attempt: int = 1
    """How often the event was delivered, this time included."""
    boundary: str = field(default="", kw_only=True, compare=False)
    group: str = field(default="", kw_only=True, compare=False)
    _reactions: dict[tuple[str, str], object] = field(default_factory=dict, init=False, compare=False, repr=False)

    def key(self, step: str = "") -> str:
        """An idempotency key that is the same for every delivery of this event to this group.

        A handler that appends more than once gives each append its own `step`.
        """
        parts = "\0".join([self.boundary, self.group, str(self.event.position), step])
        return f"reaction:{hashlib.sha256(parts.encode()).hexdigest()[:32]}"

    def _claim(self, boundary: str, step: str, reaction: object) -> None:
        """For a reaction whose key has a result. Another one with that key would pass for a repeat."""
        if self._reactions.setdefault((boundary, step), reaction) is not reaction:
            raise ValueError(
                f"two reactions to one event have the step {step!r} in {boundary}: give the second its own"
            )


class RetryAfter(Exception):
    """A handler raises it to get the event again after `delay`, instead of after the group's backoff."""

    def __init__(self, delay: Duration, reason: str = "") -> None:
        super().__init__(delay, reason)
        self._delay_ms = milliseconds("delay", delay)

    def __str__(self) -> str:
        return str(self.args[1])


class Park(Exception):
    """A handler raises `Park(reason)` to give an event up. The group keeps it until somebody replays it."""


@dataclass(slots=True)
class Summary:
    """What a worker has done."""

    acked: int = 0
    failed: int = 0
    """Failures after which the event is delivered again."""
    parked: int = 0
    """By a handler, or after their last attempt."""
    given_back: int = 0
    """At the end, without using up an attempt."""
    unconfirmed: int = 0
    """Results that no node has confirmed. These events may have been delivered again."""


def open_message(boundary: str, group: str, name: str, create: Group | None, change_query: bool) -> v1.ConsumeOpen:
    if not group:
        raise ValueError("a worker needs the name of a group")
    if create is None:
        if change_query:
            raise ValueError("change_query needs the new query: give create=Group(query=…)")
        return v1.ConsumeOpen(boundary=boundary, group=group, consumer_name=name)
    definition = v1.GroupDefinition(
        name=group,
        query=optional_query_message(create.query),
        ack_timeout_ms=milliseconds("ack_timeout", create.ack_timeout),
        max_attempts=create.max_attempts,
        shortest_backoff_ms=milliseconds("shortest_backoff", create.shortest_backoff),
        longest_backoff_ms=milliseconds("longest_backoff", create.longest_backoff),
        max_in_flight=create.max_in_flight,
        ordered_by=stored_name(create.query, create.ordered_by, "ordered_by"),
    )
    after = position_message(create.after)
    return v1.ConsumeOpen(
        boundary=boundary,
        group=group,
        consumer_name=name,
        create=definition,
        after_position=after,
        change_query=change_query,
    )
