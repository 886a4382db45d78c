"""Scheduled and parked events, as the calls for them return them."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Literal

from tidemark_client import v1
from tidemark_client._events import Event, event_of
from tidemark_client._position import Position, position_message, position_of

_PAGE = 10_000


@dataclass(frozen=True, slots=True)
class Scheduled:
    """An event that has not happened yet."""

    event: Event
    """Its `created_at` is when it is due."""
    reference: Position | int
    """For `cancel_scheduled` and `reschedule`: its position, or its handle if it has `fire_if`."""


@dataclass(frozen=True, slots=True)
class ScheduledOutcome:
    """What has become of an event with `fire_if`."""

    state: Literal["pending", "happened", "dropped", "cancelled"]
    due_at: datetime | None
    """If it is pending."""
    position: Position | None
    """If it has happened."""


@dataclass(frozen=True, slots=True)
class Parked:
    """An event that a consumer group has given up on."""

    event: Event | None
    """`None` if it has expired."""
    position: Position
    attempts: int
    reason: str
    parked_at: datetime


@dataclass(frozen=True, slots=True)
class Replayed:
    """The result of `replay_parked`."""

    count: int
    next_position: Position | None
    """Set if the group had no room for more retries: call again later, with this as `first`."""


async def listed(
    ask: Callable[[], Awaitable[Any]], request: v1.ListScheduledRequest | v1.ListParkedRequest, count: int | None
) -> list[Any]:
    """Advances `request`, which `ask` sends, from page to page."""
    events: list[Any] = []
    while count is None or len(events) < count:
        request.count = _PAGE if count is None else min(count - len(events), _PAGE)
        page = await ask()
        events += page.events
        if not page.HasField("next_position"):
            break
        request.from_position.CopyFrom(page.next_position)
    return events


def reference_fields(reference: Position | int) -> dict[str, Any]:
    return {"handle": reference} if isinstance(reference, int) else {"position": position_message(reference)}


def scheduled_of(message: v1.Event) -> Scheduled:
    event = event_of(message)
    return Scheduled(event, message.condition.handle if message.HasField("condition") else event.position)


def outcome_of(message: v1.GetScheduledOutcomeResponse) -> ScheduledOutcome:
    state: Any = message.WhichOneof("outcome")
    due_at = message.pending.ToDatetime(UTC) if state == "pending" else None
    return ScheduledOutcome(state, due_at, position_of(message.happened) if state == "happened" else None)


def parked_of(message: v1.ParkedEvent) -> Parked:
    event = event_of(message.event) if message.HasField("event") else None
    parked_at = message.parked_at.ToDatetime(UTC)
    return Parked(event, position_of(message.position), message.attempts, message.reason, parked_at)
