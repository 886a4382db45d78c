"""Times that another language has stored with nanoseconds, which a `datetime` cannot hold (ADR 071)."""

import re
from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any, get_args

from tidemark_client._events import Event
from tidemark_client._fields import Field, alternatives, parts_within, stored_at
from tidemark_client._json import from_json, stored_scalar
from tidemark_client._stored_field import StoredField
from tidemark_client._tasks import logger

_FINER = r"T\d\d:\d\d:\d\d\.\d{6}0*[1-9]"
_FINER_TEXT = re.compile(_FINER)
_STORED = re.compile(r"\d{4}-\d\d-\d\dT[\d:]{8}\.\d{9}Z")
has_finer_time = re.compile(_FINER.encode()).search


def bounds_of(field: StoredField, value: object) -> tuple[str, str] | None:
    """The first and the last stored time that the field reads as `value`. Nothing for any other value."""
    if not isinstance(value, datetime) or not _holds_times(field.field.hint) or not field.is_unchanged:
        return None
    first = str(stored_scalar(value))
    if not field.is_plain:
        return first, _with_nanoseconds(first, 999)
    # pydantic cuts the further digits off, but msgspec rounds.
    try:
        first = _with_nanoseconds(str(stored_scalar(datetime.fromisoformat(first) - timedelta.resolution)), 500)
    except OverflowError:  # There is no earlier time.
        return first, _with_nanoseconds(first, 499)
    return first, _with_nanoseconds(str(stored_scalar(value)), 499)


def is_one_time(first: str, last: str) -> bool:
    """Whether `bounds_of` gives these two for some time."""
    if not (_STORED.fullmatch(first) and _STORED.fullmatch(last)):
        return False
    try:
        distance = datetime.fromisoformat(last) - datetime.fromisoformat(first)
    except ValueError:
        return False
    return (first[-4:], last[-4:], distance) in [("000Z", "999Z", timedelta()), ("500Z", "499Z", timedelta.resolution)]


def prefixes_within(bounds: tuple[str, str]) -> list[str]:
    """The same times without a range, of which two elements of an array could each meet one end."""
    first, last = (bound[:-4] for bound in bounds)
    if bounds[1].endswith("999Z"):
        return [last]
    earlier = [] if first == last else [first + digit for digit in "56789"]
    return earlier + [last + digit for digit in "01234"]


def _with_nanoseconds(stored: str, nanoseconds: int) -> str:
    return f"{stored.removesuffix('000Z')}{nanoseconds}Z"


def has_times(hint: Any, seen: set[Field] | None = None) -> bool:
    seen = set() if seen is None else seen
    for field, inner in parts_within(hint):
        if field in seen:
            continue
        seen.update([field] if field else [])
        if _holds_times(inner) or has_times(inner, seen):
            return True
    return False


def warn_of_finer_time(cls: type, event: Event) -> bool:
    """Returns whether it has found one."""
    name = next(_finer_fields(cls, from_json(event.data), ""), None)
    if name is not None:
        logger.warning(
            "the %s at %s has nanoseconds in %s, but a datetime keeps only microseconds. Selections allow for that. "
            "If the digits matter, declare the field as str; otherwise let its writer drop them",
            *(event.type, event.position, name),
        )
    return name is not None


def _finer_fields(hint: Any, data: Any, name: str) -> Iterator[str]:
    if isinstance(data, list):
        for item in data:
            yield from _finer_fields(hint, item, name)
    elif isinstance(data, dict):
        for field, inner in parts_within(hint):
            values = [stored_at(data, stored) for stored in field.names] if field else list(data.values())
            yield from _finer_fields(inner, values, f"{name}.{field.name}".lstrip(".") if field else name)
    elif isinstance(data, str) and _FINER_TEXT.search(data) and _holds_times(hint):
        yield name


def _holds_times(hint: Any) -> bool:
    """By itself, or as a collection."""
    members = [member for member, is_literal in alternatives(hint) if not is_literal]
    return datetime in members or any(_holds_times(inner) for member in members for inner in get_args(member))
