"""How the values of one field, perhaps a nested one, look in the stored JSON. It asks the real encoder."""

import contextlib
import dataclasses
import operator
from collections.abc import Collection, Mapping
from datetime import MAXYEAR, UTC, date, datetime, time, timedelta, timezone
from decimal import MAX_PREC, Context, Decimal
from enum import Enum
from functools import cache, cached_property
from itertools import pairwise
from typing import Any, Literal
from uuid import UUID

from tidemark_client._fields import Field, as_stored, fields_of, stored_at
from tidemark_client._json import from_json, is_pydantic, is_record, pydantic_json
from tidemark_client._timespan import Timespan

type Kind = Literal["text", "number", "boolean", "object", "array", "null"]

NUMBERS = (int, float, Decimal)
_DAYS = [date(1999, 12, 31), date(2026, 1, 31), date(2026, 2, 1), date(2026, 10, 2), date(2031, 4, 9)]
_INTEGERS = [-1000, -20, -3, 0, 1, 2, 9, 10, 11, 100, 1000, 123456789]
_SAMPLES: dict[type, list[Any]] = {
    bool: [False, True],
    int: _INTEGERS,
    float: [*map(float, _INTEGERS), 0.5, 2.25],
    Decimal: [*map(Decimal, _INTEGERS), Decimal("0.5"), Decimal("2.25")],
    str: ["10", "9", "AZ", "B", "Ba", "az", "b", "ba", "é"],
    datetime: [
        datetime.combine(day, at, UTC) for day in _DAYS for at in [time(), time(0, 0, 0, 500000), time(9), time(13)]
    ],
    date: _DAYS,
    time: [time(), time(0, 0, 0, 500000), time(9, 30), time(13)],
    timedelta: [timedelta(seconds=seconds) for seconds in [0, 9, 10, 100, 86400]],
    Timespan: [Timespan(seconds=seconds) for seconds in [0, 9, 10, 100, 86400]],
    UUID: [UUID(int=number) for number in [9, 10, 2**64, 2**127]],
}


class Untranslatable(Exception):
    """Why a node cannot check a comparison."""


class StoredField:
    """`steps` lead from the class of an event to the field."""

    def __init__(self, steps: tuple[Field, ...]) -> None:
        self.steps, self.field = steps, steps[-1]
        self._encoded_from = next((at for at, step in enumerate(steps) if is_pydantic(step.owner)), None)
        self.is_plain = self._encoded_from is None
        """No serializer and no validator is involved."""
        classes = self.field.classes
        self.is_untyped = object in classes
        self.is_array = any(_is_array(cls) for cls in classes)
        is_verbatim = self.is_plain and classes in ([str], [int]) and self.field.literals is None
        self.verbatim = classes[0] if is_verbatim else None
        """The class whose values are stored as they are, for the most common comparison."""

    def write(self, value: object) -> Any:
        if self._encoded_from is None:
            return value if type(value) in (str, int, bool) else as_stored(value)
        steps = self.steps[self._encoded_from :]
        try:
            return self._dump(steps, value, is_padded=False)
        except Untranslatable:
            # The serializer of a model may need its other fields, and yet leave this one alone.
            with contextlib.suppress(Untranslatable, TypeError):
                if (stored := self._dump(steps, value, is_padded=True)) == as_stored(value):
                    return stored
            raise

    def _dump(self, steps: tuple[Field, ...], value: object, is_padded: bool) -> Any:
        whole = value
        included: object = True
        try:
            for step in reversed(steps):
                whole, included = _partial(step, whole, is_padded), {step.name: included} if step.written else included
            data = _dumped(whole, None if included is True else included)
        except Exception as error:
            raise Untranslatable(f"its serializer fails on this value alone ({error})") from error
        for step in steps:
            if step.written and not (isinstance(data, dict) and step.written[0] in data):
                if isinstance(data, dict) and step is self.field and step.default and value == step.default():
                    return as_stored(value)  # A serializer may leave defaults out.
                raise Untranslatable(f"a serializer does not store {step.name!r} by itself")
            data = stored_at(data, step.written)
        return data

    @cached_property
    def _samples(self) -> list[tuple[Any, Any]]:
        """Some values, each with its stored form."""
        pairs = []
        for value in self.field.literals or [one for cls in self.field.classes for one in _samples_of(cls)]:
            with contextlib.suppress(Untranslatable):
                pairs.append((value, self.write(value)))
        return pairs

    @cached_property
    def kinds(self) -> set[Kind]:
        """The JSON types of its values; empty if they are unknown."""
        is_known = all(_samples_of(cls) for cls in self.field.classes)
        return {kind_of(stored) for _, stored in self._samples} - {"null"} if is_known else set()

    @cached_property
    def is_unchanged(self) -> bool:
        """No serializer changes its values."""
        return all(as_stored(value) == stored for value, stored in self._samples)

    @cached_property
    def keeps_order(self) -> bool:
        if len(self.kinds) != 1:
            return not self.kinds and not self._samples and not any(map(is_record, self.field.classes))
        try:
            ranked = sorted(((_ranked(value), stored) for value, stored in self._samples), key=operator.itemgetter(0))
            # Values that a serializer rounds to one cannot both be saved.
            is_sorted = all(low[1] <= high[1] for low, high in pairwise(ranked) if low[0] < high[0])
        except TypeError:
            return False
        return is_sorted and (self.is_unchanged or ranked[0][1] != ranked[-1][1])

    def has_one_form(self, value: object, stored: object) -> bool:
        """Not if a serializer keeps the zone of a time, or writes the trailing zeros of a decimal into a text."""
        if self.is_plain or not isinstance(value, datetime | Decimal):
            return True
        if isinstance(value, Decimal):
            with_zero = Context(prec=MAX_PREC).multiply(value, Decimal("1.0"))
            return bool(self.write(with_zero) == stored)
        # The other zone must not lead out of the years 1 to 9999.
        zones = [UTC, timezone(timedelta(hours=5 if value.year < MAXYEAR else -5))] if value.tzinfo else []
        return all(self.write(value.astimezone(zone)) == stored for zone in zones)


@cache
def stored_fields(cls: type, path: tuple[str, ...]) -> list[StoredField]:
    """There are several if a union of classes lies on the way."""
    owners: list[tuple[tuple[Field, ...], Any]] = [((), cls)]
    if len(path) > 1:
        owners = [(one.steps, owner) for one in stored_fields(cls, path[:-1]) for owner in one.field.classes]
    for _, owner in owners:
        if path[-1] not in fields_of(owner):
            raise AttributeError(f"{owner.__name__} stores no field {path[-1]!r}")
    return [StoredField((*steps, fields_of(owner)[path[-1]])) for steps, owner in owners]


def kind_of(stored: object) -> Kind:
    match stored:
        case None:
            return "null"
        case bool():
            return "boolean"
        case str():
            return "text"
        case dict():
            return "object"
        case list():
            return "array"
    return "number"


def _is_array(cls: type) -> bool:
    return issubclass(cls, Collection) and not issubclass(cls, str | bytes | Mapping | Enum)


def _samples_of(cls: type) -> list[Any]:
    if issubclass(cls, Enum):
        return list(cls)
    if getattr(cls, "__pydantic_root_model__", False) and (root := fields_of(cls)["root"]).classes != [cls]:
        return [_partial(root, sample) for inner in root.classes for sample in _samples_of(inner)]
    return _SAMPLES.get(cls, [])


def _ranked(value: Any) -> Any:
    """Python orders neither root models nor plain enums. Those of numbers have an obvious order."""
    if isinstance(value, Enum) and not any("__lt__" in vars(cls) for cls in type(value).__mro__[:-1]):
        return value.value if isinstance(value.value, NUMBERS) else None
    return _ranked(value.root) if is_pydantic(type(value)) else value


def _partial(field: Field, value: object, is_padded: bool = False) -> Any:
    """An instance that has only this field, or made-up values in the others. No validator and no factory runs."""
    instance, others = object.__new__(field.owner), fields_of(field.owner).values() if is_padded else ()
    values = {one.name: [None, *(sample for cls in one.classes for sample in _samples_of(cls))][-1] for one in others}
    if is_pydantic(field.owner):
        state = {"__dict__": values | {field.name: value}, "__pydantic_fields_set__": {field.name}}
        extra: object = {} if field.owner.model_config.get("extra") == "allow" else None
        instance.__setstate__(state | {"__pydantic_extra__": extra, "__pydantic_private__": None})
    else:
        for other in dataclasses.fields(field.owner):
            object.__setattr__(instance, other.name, value if other.name == field.name else None)
    return instance


def _dumped(model: Any, included: object) -> Any:
    return from_json(pydantic_json(model.model_dump(by_alias=True, round_trip=True, include=included, warnings=False)))
