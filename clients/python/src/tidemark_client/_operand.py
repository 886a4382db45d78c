"""Turns the value of a typed comparison into the value that a node must compare with."""

import contextlib
import operator
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal, InvalidOperation
from typing import Any

from tidemark_client._fields import as_stored
from tidemark_client._query import text_of
from tidemark_client._same_value import difference
from tidemark_client._stored_field import NUMBERS, StoredField, Untranslatable, kind_of
from tidemark_client._timespan import Timespan

_OPERATORS: dict[str, Callable[[Any, Any], bool]] = {
    "eq": operator.eq,
    "gt": operator.gt,
    "gte": operator.ge,
    "lt": operator.lt,
    "lte": operator.le,
    "prefix": lambda stored, text: isinstance(stored, str) and stored.startswith(text),
}


class NeverMatches(Untranslatable):
    """No value of the field satisfies the comparison."""


@dataclass(frozen=True, slots=True)
class Operand:
    stored: Any
    text: str = ""
    """For a tag; empty unless `stored` is a text, a number or a boolean."""


def operand_of(field: StoredField, how: str, value: Any) -> Operand:
    if how != "eq" and isinstance(value, bool | None):
        raise NeverMatches("to a node, it has no order")
    if value is None:
        return Operand(None)
    if how == "eq" and type(value) is field.verbatim:
        return Operand(value, text_of(value))
    if isinstance(value, timedelta):
        value = _as_declared_duration(field, value)
    if field.is_untyped and how != "eq":
        return _as_given(value)
    if how == "prefix" or (typed := _as_declared(field, how, value)) is None:
        return _in_stored_form(field, how, value)
    stored = field.write(typed)
    if not field.has_one_form(typed, stored):
        raise Untranslatable("its serializer stores equal values in different forms")
    if how != "eq" and not (field.keeps_order and kind_of(stored) in ("text", "number")):
        raise Untranslatable("its stored form does not keep the order of its values")
    if not field.is_plain and (how == "eq" or not field.is_unchanged):
        _check_read_back(field, how, typed, stored)
    if isinstance(stored, dict | list | None):
        return Operand(stored)
    with contextlib.suppress(TypeError):
        # A number keeps the caller's spelling, and so a save that is repeated keeps its bytes.
        if stored is value or as_stored(value) == stored:
            return Operand(stored, text_of(value))
    return Operand(stored, text_of(stored))


def holds(stored: Any, how: str, text: str) -> bool:
    """As a node compares; see docs/reference/queries.md."""
    match kind_of(stored):
        case "array":
            return any(holds(item, how, text) for item in stored)
        case "number":
            return how != "prefix" and (number := number_in(text)) is not None and _OPERATORS[how](stored, number)
        case "text":
            return _OPERATORS[how](stored, text)
        case "boolean":
            return how == "eq" and text == text_of(stored)
    return False


def number_in(text: str) -> Decimal | None:
    try:
        number = Decimal(text)
    except InvalidOperation:
        return None
    return number if number.is_finite() else None


def _as_declared(field: StoredField, how: str, value: Any) -> Any:
    """`None` if it is no value of the field's type."""
    classes, literals = field.field.classes, field.field.literals
    if how == "eq" and literals is not None and value not in literals:
        return None
    if isinstance(value, bool | datetime):
        # Python makes them subclasses of int and date.
        classes = [cls for cls in classes if cls not in (int, float, Decimal, date)]
    # Such a class as a TypedDict or a Protocol refuses isinstance.
    if any(cls in type(value).__mro__ for cls in classes):
        return value
    if isinstance(value, NUMBERS) and (cls := next((cls for cls in NUMBERS[::-1] if cls in classes), None)):
        number = Decimal(text_of(value))
        if cls is not int or number == int(number):
            return value if field.is_unchanged else cls(number)
        return value if how != "eq" and field.is_unchanged else None
    return None


def _as_declared_duration(field: StoredField, duration: timedelta) -> timedelta:
    """Converts to the field's class of durations. A `Timespan` equals a `timedelta`, but is stored in another form."""
    is_plain = timedelta in field.field.classes
    is_timespan = Timespan in field.field.classes
    if is_timespan and not is_plain:
        return Timespan.of(duration)
    if is_plain and not is_timespan and isinstance(duration, Timespan):
        return timedelta(duration.days, duration.seconds, duration.microseconds)
    return duration


def _check_read_back(field: StoredField, how: str, value: object, stored: object) -> None:
    try:
        read = field.field.read(stored)
    except Exception:
        # A validator may need the other fields, and an earlier release may have lacked a constraint.
        return
    if difference(value, read) is not None:
        why = f"the value would be read back as {read!r}"
        raise NeverMatches(why) if how == "eq" else Untranslatable(why)


def _in_stored_form(field: StoredField, how: str, value: Any) -> Operand:
    """The value has another type than the field, as the text of a UUID has. It counts if it is what is stored."""
    wrong = NeverMatches(f"the field holds {_shown(field)}")
    try:
        given = _as_given(value)
    except TypeError:
        raise wrong from None
    if field.is_array:
        return given
    if how == "eq":
        for candidate in [given.stored, given.text, number_in(given.text), {"true": True}.get(given.text, False)]:
            with contextlib.suppress(Exception):
                if holds(stored := field.write(field.field.read(candidate)), how, given.text):
                    return Operand(stored, given.text)
    elif how == "prefix" and str in field.field.classes and not field.is_unchanged:
        raise Untranslatable("its serializer changes the text")
    elif field.kinds == {"number"}:
        if how != "prefix" and number_in(given.text) is not None:
            return given
    elif isinstance(value, str) or (type(value) is date and field.field.classes == [datetime] and field.is_unchanged):
        if how != "prefix" and field.kinds and not field.keeps_order:
            raise Untranslatable("its stored form does not keep the order of its values")
        if "text" in field.kinds or not (field.kinds or field.is_plain):
            return given
    elif not field.kinds and not field.is_plain and isinstance(value, NUMBERS):
        return given
    raise wrong


def _as_given(value: object) -> Operand:
    text = text_of(value)
    return Operand(as_stored(value), text)


def _shown(field: StoredField) -> str:
    literals = field.field.literals
    return " or ".join(map(repr, literals) if literals else (cls.__name__ for cls in field.field.classes))
