"""What a save takes and gives, and the events that come back."""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import KW_ONLY, dataclass, field, fields
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, ClassVar, Protocol

from google.protobuf.timestamp_pb2 import Timestamp

from tidemark_client import v1
from tidemark_client._json import is_record, to_json
from tidemark_client._position import START, Position, position_message, position_of
from tidemark_client._query import QueryLike, query_message

type Duration = timedelta | float
"""A number stands for seconds."""


class _Dataclass(Protocol):
    __dataclass_fields__: ClassVar[dict[str, Any]]


class _Pydantic(Protocol):
    def model_dump(self) -> dict[str, Any]: ...


type Record = _Dataclass | _Pydantic
"""An instance of a dataclass or of a pydantic model."""

type Payload = Mapping[str, Any] | str | bytes
"""A mapping is written as JSON. A text or bytes are stored as they are."""

type Attributes = Mapping[str, str | int | Sequence[str | int] | Set[str | int]]

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND = timedelta(milliseconds=1)
_LAST_POSITION = Position(2**63 - 1, 2**63 - 1)


@dataclass(frozen=True, slots=True)
class Observation:
    """A fact that a save depends on. Give `position` or `after`."""

    query: QueryLike
    position: Position | None = None
    """The latest match must be at this position; `NOTHING` if no event may match."""
    _: KW_ONLY
    after: Position | None = None
    """No event after this position may match."""


@dataclass(frozen=True, slots=True)
class Tracking:
    """How far another log has been read. A save that carries it must move the source forward."""

    source: str
    position: int


@dataclass(slots=True)
class NewEvent:
    """An event to save."""

    type: str
    data: Payload | Record
    """A JSON object, unless `content_type` names something else."""
    _: KW_ONLY
    id: str = ""
    """A label of at most 128 bytes. By default the node makes one."""
    metadata: Payload | Record | None = None
    """A JSON object that queries do not search."""
    content_type: str = ""
    """The kind of data if it is not JSON. Queries find such an event by its type and attributes only."""
    attributes: Attributes | None = None
    """Values to find the event by, beside the fields of its data."""
    delay: Duration | None = None
    """The event happens this long after it was saved."""
    deliver_at: datetime | None = None
    """The event happens at this time, which needs a time zone."""
    ttl: Duration | None = None
    """The event is visible for this long after it has happened."""
    fire_if: Sequence[Observation] = ()
    """With `delay` or `deliver_at`: the event happens only if these facts hold then."""

    def __post_init__(self) -> None:
        # A second save of this event would find a generator empty, and have no condition.
        if self.fire_if and isinstance(self.fire_if, Iterator):
            self.fire_if = tuple(self.fire_if)


class CheckedData(bytes):
    """Data that is checked again when it is saved, because only then the rest of its event is known."""

    check: Callable[[Event], None]


@dataclass(slots=True)
class Written:
    """The result of a save."""

    position: Position
    """That of the last event. If that is scheduled, it lies in the future: a node refuses to start after it.

    If the last event has `fire_if`, no event is at this position. It is always good as the `consistency` of a read.
    """
    write_id: str
    """Names the save; each of its events has it."""
    already_applied: bool = False
    """An earlier attempt or call with the same key has written the events."""
    handles: tuple[int, ...] = ()
    """One for each event with `fire_if`."""


class _Lazy:
    """Converts the fields that few programs use when they are read."""

    # Not the message, which would keep its whole page in memory.
    __slots__ = ("_encoded",)
    _encoded: bytes

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any:
            if (convert := _LAZY_FIELDS.get(name)) is None:
                return object.__getattribute__(self, name)
            setattr(self, name, value := convert(v1.Event.FromString(self._encoded)))
            return value

    def __getstate__(self: Any) -> object:
        return None, {one.name: getattr(self, one.name) for one in fields(self)}


@dataclass(slots=True)
class Event(_Lazy):
    """A stored event."""

    type: str
    data: bytes
    """As it was saved; `json()` decodes it."""
    _: KW_ONLY
    position: Position = START
    id: str = ""
    metadata: bytes = b""
    content_type: str = ""
    attributes: dict[str, list[str | int]] = field(default_factory=dict)
    write_id: str = ""
    """Names the save that has written it."""
    created_at: datetime = _EPOCH
    """When it happened, by the leader's clock."""
    appended_at: datetime = _EPOCH
    """When it was saved: earlier than `created_at` if it was scheduled."""
    expires_at: datetime | None = None
    erasure: str = ""
    """The id of the latest erasure that has removed fields from it."""
    traceparent: str = ""
    """The span that has saved it, as in W3C Trace Context; empty unless that was sampled."""
    tracestate: str = ""

    def json(self) -> Any:
        """The data, decoded."""
        return json.loads(self.data)


def milliseconds(name: str, duration: Duration) -> int:
    seconds = duration.total_seconds() if isinstance(duration, timedelta) else duration
    if not 0 <= seconds * 1000 < 2**63:
        raise ValueError(f"{name} is {duration!r}, but must be a finite time that is not negative")
    # To a node 0 often means its default.
    return max(round(seconds * 1000), 1 if seconds else 0)


def observation_message(observation: Observation) -> v1.Observation:
    if not isinstance(observation, Observation):
        raise TypeError(f"a condition must be an Observation, not {type(observation).__name__}")
    return v1.Observation(
        query=query_message(observation.query),
        position=position_message(observation.position),
        after=position_message(observation.after),
    )


def add_event(save: v1.SaveEventsRequest, event: NewEvent) -> None:
    message = save.events.add(event_type=event.type, data=_payload(event.data))
    if event.id not in ("", None):
        message.event_id = event.id
    if event.content_type:
        message.content_type = event.content_type
    if event.metadata is not None:
        message.metadata = _payload(event.metadata)
    if event.attributes:
        for key, values in event.attributes.items():
            message.attributes.extend(_attribute(key, value) for value in _listed(values))
    if event.delay is not None:
        message.delay_ms = milliseconds("delay", event.delay)
    if event.deliver_at is not None:
        if event.delay is not None or event.deliver_at.utcoffset() is None:
            raise ValueError("deliver_at needs a time zone, and cannot be given together with delay")
        message.deliver_at_ms = clock_ms_of(event.deliver_at)
    if event.ttl is not None:
        message.ttl_ms = milliseconds("ttl", event.ttl)
    if event.fire_if:
        message.fire_if.extend(map(observation_message, event.fire_if))
    if type(event.data) is CheckedData:
        event.data.check(_as_if_stored(message))


def _as_if_stored(message: v1.EventToSave) -> Event:
    """The event as a reader would get it: appended now, and after all others."""
    now = datetime.now(UTC)
    return Event(
        message.event_type,
        message.data,
        position=_LAST_POSITION,
        id=message.event_id,
        metadata=message.metadata,
        attributes=_attributes_of(message),
        created_at=now,
        appended_at=now,
    )


def written_of(message: v1.WriteResult) -> Written:
    handles = message.handles
    return Written(
        position_of(message.log_position), message.write_id, message.already_applied, tuple(handles) if handles else ()
    )


def event_of(message: v1.Event) -> Event:
    event = object.__new__(Event)
    event.type, event.data, event.position = message.event_type, message.data, position_of(message.position)
    event.id, event.write_id, event.metadata = message.event_id, message.write_id, message.metadata
    event.content_type, event.erasure = message.content_type, message.erasure
    event.traceparent, event.tracestate = message.traceparent, message.tracestate
    event.expires_at = _time(message.expires_at) if message.HasField("expires_at") else None
    if len(event.data) + len(event.metadata) <= _LAZY_BYTES_MAX:
        event._encoded = message.SerializeToString()  # type: ignore[misc]  # mypy misses inherited slots.
    else:
        for name, convert in _LAZY_FIELDS.items():
            setattr(event, name, convert(message))
    return event


def _attributes_of(message: v1.Event | v1.EventToSave) -> dict[str, list[str | int]]:
    attributes: dict[str, list[str | int]] = {}
    for attribute in message.attributes:
        value = attribute.integer if attribute.HasField("integer") else attribute.text
        attributes.setdefault(attribute.key, []).append(value)
    return attributes


# A larger event is not worth a second copy.
_LAZY_BYTES_MAX = 1024
_LAZY_FIELDS: dict[str, Callable[[v1.Event], object]] = {
    "attributes": _attributes_of,
    "created_at": lambda message: _time(message.date_created),
    "appended_at": lambda message: _time(message.date_appended),
}


def _payload(payload: Payload | Record) -> bytes:
    if isinstance(payload, dict):
        return to_json(payload)
    if isinstance(payload, str):
        return payload.encode()
    if isinstance(payload, bytes | bytearray | memoryview):
        return bytes(payload)
    if isinstance(payload, Mapping):
        return _payload(dict(payload))
    if is_record(type(payload)):
        return to_json(payload)
    raise TypeError(
        f"data and metadata must be a mapping, a dataclass, a string or bytes, not {type(payload).__name__}"
    )


def _listed(values: object) -> Iterable[object]:
    if isinstance(values, Set):
        return sorted(values, key=str)
    return values if isinstance(values, Sequence) and not isinstance(values, str | bytes) else [values]


def _attribute(key: str, value: object) -> v1.Attribute:
    if isinstance(value, str):
        return v1.Attribute(key=key, text=value)
    if isinstance(value, int) and not isinstance(value, bool):
        return v1.Attribute(key=key, integer=value)
    raise TypeError(f"the attribute {key!r} must have texts or integers, not {type(value).__name__}")


def clock_ms_of(time: datetime) -> int:
    if time.utcoffset() is None:
        raise ValueError(f"{time!r} has no time zone: give it one, such as tzinfo=UTC")
    return (time - _EPOCH) // _MILLISECOND


def time_at(clock_ms: int) -> datetime:
    return _EPOCH + clock_ms * _MILLISECOND


def _time(time: Timestamp) -> datetime:
    return _EPOCH + timedelta(0, time.seconds, time.nanos // 1000)
