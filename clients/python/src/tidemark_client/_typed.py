"""Dataclasses and pydantic models as events."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property, partial
from typing import Any, TypedDict, Unpack

import msgspec

from tidemark_client._events import Attributes, CheckedData, Duration, Event, NewEvent, Observation, Payload, Record
from tidemark_client._fields import decoder_of
from tidemark_client._finer_times import has_finer_time, has_times, warn_of_finer_time
from tidemark_client._json import from_json, is_pydantic, is_record, to_json
from tidemark_client._renames import marks_of, rename
from tidemark_client._same_value import difference

type Events = NewEvent | Record | Iterable[object]
"""One event or several. Each is a `NewEvent`, or an instance of a dataclass or of a pydantic model."""

type Upcast = Callable[[dict[str, Any], Event], Mapping[str, Any]]


class EventOptions(TypedDict, total=False):
    """As in `NewEvent`."""

    id: str
    metadata: Payload | Record
    attributes: Attributes
    delay: Duration
    deliver_at: datetime
    ttl: Duration
    fire_if: Sequence[Observation]


@dataclass
class Codec:
    cls: type
    names: tuple[str, ...]
    """The current event type, and then the former ones."""
    upcast: Upcast | None = None

    @cached_property
    def watches_times(self) -> bool:
        """Until it has warned of one that loses digits."""
        return has_times(self.cls)

    # Not before it is used: annotations may name classes that are defined later.
    @cached_property
    def parse(self) -> Callable[[bytes], Any]:
        decode, marks = decoder_of(self.cls), marks_of(self.cls)

        def rename_and_decode(data: bytes) -> Any:
            if any(mark in data for mark in marks):
                rename(self.cls, renamed := from_json(data))
                data = to_json(renamed)
            return decode(data)

        return rename_and_decode if marks else decode

    def decode(self, event: Event) -> Any:
        value = self.parse(to_json(self.upcast(from_json(event.data), event)) if self.upcast else event.data)
        if self.watches_times and has_finer_time(event.data):
            self.watches_times = not warn_of_finer_time(self.cls, event)
        return value

    def encode(self, value: object) -> bytes:
        """An event that cannot be read would stop every decision that depends on it, so it is not written."""
        data = to_json(value)
        try:
            again = to_json(read := self.parse(data))
            if again != data and from_json(again) != from_json(data):
                raise ValueError("its values would change")
            if (field := difference(value, read)) is not None:
                raise ValueError(
                    f"{field or 'its value'} would change: declare its exact type, and serialize all of it"
                )
        except (msgspec.DecodeError, TypeError, ValueError) as error:
            raise ValueError(f"this {self.cls.__name__} could not be read back: {error}") from error
        if self.upcast is None:
            return data
        checked = CheckedData(data)
        checked.check = partial(_check_upcast, self.cls)
        return checked


def _check_upcast(cls: type, event: Event) -> None:
    """An upcast also runs on new events, so one that takes them for old ones would change them for every reader."""
    codec = codec_of(cls)
    problem = f"this {cls.__name__} could not be read back, and its upcast must leave current events as they are"
    try:
        field = difference(codec.parse(event.data), codec.decode(event))
    except Exception as error:
        raise ValueError(f"{problem}: {type(error).__name__}: {error}") from error
    if field is not None:
        raise ValueError(f"{problem}: {field or 'its value'} would change")


_codecs: dict[type, Codec] = {}


def stored_as[T](
    name: str | None = None, *, formerly: str | Iterable[str] = (), upcast: Upcast | None = None
) -> Callable[[type[T]], type[T]]:
    """Decorates the class of an event. `name` is its event type, by default the name of the class.

    `select` also finds the types in `formerly`. `upcast` gets the data of each stored event and the event itself, and
    returns the data in its current form. It gets new events too, and a save is refused if it would change them.
    Selections do not see what it does, so rename a field with `Formerly`.

    A field of a dataclass gets its stored name from `field(metadata={"stored_as": "name"})`. `upcast` uses that name.
    """
    if not isinstance(name, str | None):
        raise TypeError('stored_as needs arguments: write @stored_as("Name")')
    former = [formerly] if isinstance(formerly, str) else list(formerly)

    def register(cls: type[T]) -> type[T]:
        # @dataclass(slots=True) replaces the class, and would lose this.
        if not is_pydantic(cls) and "__dataclass_fields__" not in vars(cls):
            raise TypeError(f"{cls.__name__} is not a dataclass yet: write @stored_as above @dataclass")
        _codecs[cls] = Codec(cls, (name or cls.__name__, *former), upcast)
        return cls

    return register


def new_event(event: Record, **options: Unpack[EventOptions]) -> NewEvent:
    """Gives a typed event the options of a `NewEvent`: `new_event(ReminderDue("c1"), delay=60)`."""
    codec = codec_of(type(event))
    return NewEvent(codec.names[0], codec.encode(event), **options)


def new_events(events: Events | None) -> list[NewEvent]:
    if isinstance(events, NewEvent):
        return [events]
    if events is None:
        return []
    # A pydantic model iterates over its fields.
    is_one = not isinstance(events, Iterable) or isinstance(events, str | bytes | Mapping) or is_pydantic(type(events))
    items: Any = [events] if is_one else events
    return [event if isinstance(event, NewEvent) else new_event(event) for event in items]


def codec_of(cls: type) -> Codec:
    if cls not in _codecs:
        if not (isinstance(cls, type) and is_record(cls)):
            shown = getattr(cls, "__name__", repr(cls))
            raise TypeError(f"an event must be a dataclass, a pydantic model or a NewEvent, not {shown}")
        _codecs[cls] = Codec(cls, (cls.__name__,))
    return _codecs[cls]
