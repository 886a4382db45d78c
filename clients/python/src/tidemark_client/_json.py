"""Writes JSON in the forms that queries compare correctly, and that the other clients read (ADR 038)."""

import base64
import dataclasses
import json
import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID

import msgspec

from tidemark_client._timespan import Timespan

_plain_json = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode
# JSON writes the keys 1 and "1" alike. Only a key that looks like this can have been no string.
_CONVERTED_KEY = re.compile(r'"(?:-?[0-9][-+.e0-9]*|true|false|null)":')

from_json: Callable[[bytes], Any] = msgspec.json.Decoder(float_hook=Decimal).decode


def to_json(value: object) -> bytes:
    try:
        text = _plain_json(value)
    except TypeError:
        text = None
    if text is None:
        return _written(value, _refuse).encode()
    if _CONVERTED_KEY.search(text):
        json.loads(text, object_pairs_hook=_check_keys)
    return text.encode()


def pydantic_json(dumped: object) -> bytes:
    """Also takes the types that only pydantic knows."""
    return _written(dumped, _as_pydantic_does).encode()


def is_pydantic(cls: type) -> bool:
    return hasattr(cls, "model_validate") and hasattr(cls, "model_dump")


def is_record(cls: type) -> bool:
    """The client's own dataclasses, such as an `Observation` in the wrong argument, are not data."""
    return is_pydantic(cls) or (dataclasses.is_dataclass(cls) and not cls.__module__.startswith("tidemark_client."))


def stored_name(field: dataclasses.Field[Any]) -> str:
    return str(field.metadata.get("stored_as", field.name))


def stored_scalar(value: object) -> object:
    """Converts the scalars that JSON lacks, for events and queries alike."""
    match value:
        case Enum():
            return stored_scalar(value.value)
        case datetime() if value.utcoffset() is None:
            raise TypeError(f"{value!r} has no time zone: give it one, such as tzinfo=UTC")
        case datetime():
            return value.astimezone(UTC).isoformat(timespec="microseconds").replace("+00:00", "000Z")
        case Timespan():
            return value.nanoseconds
        case UUID() | date() | time() | timedelta():
            return msgspec.to_builtins(value)
    return value


def _written(value: Any, convert: Callable[[object], object]) -> str:
    match value:
        case None | str() | int() | float():
            return _plain_json(value)
        case Decimal() if value.is_finite():
            return str(value)
        case Decimal():
            raise ValueError(f"JSON cannot hold {value!r}: give a finite number")
        case Mapping():
            pairs = [(_key(key), _written(item, convert)) for key, item in value.items()]
            _check_keys(pairs)
            return "{" + ",".join(f"{_plain_json(key)}:{item}" for key, item in pairs) + "}"
        case list() | tuple():
            return "[" + ",".join(_written(item, convert) for item in value) + "]"
        case set() | frozenset():
            # A save that another process repeats with its key must have the same bytes.
            return "[" + ",".join(sorted(_written(item, convert) for item in value)) + "]"
    if is_pydantic(type(value)):
        # Its JSON mode would write decimals as strings, and times in their own zones.
        return _written(value.model_dump(by_alias=True, round_trip=True), _as_pydantic_does)
    if is_record(type(value)):
        fields = {stored_name(one): getattr(value, one.name) for one in dataclasses.fields(value)}
        return _written(fields, _as_base64 if convert is _refuse else convert)
    scalar = stored_scalar(value)
    return _written(convert(value) if scalar is value else scalar, convert)


def _key(key: object) -> str:
    scalar = stored_scalar(key)
    if not isinstance(scalar, str | int):
        raise TypeError(f"JSON cannot have {key!r} as a key: use strings as keys")
    return scalar if isinstance(scalar, str) else _plain_json(scalar)


def _as_pydantic_does(value: object) -> object:
    from pydantic_core import to_jsonable_python

    # It would write asterisks for a secret.
    return _refuse(value) if hasattr(value, "get_secret_value") else to_jsonable_python(value)


def _as_base64(value: object) -> object:
    """Only a dataclass tells its decoder that a string stands for bytes."""
    return base64.b64encode(value).decode() if isinstance(value, bytes | bytearray) else _refuse(value)


def _refuse(value: object) -> object:
    raise TypeError(f"JSON cannot hold {type(value).__name__}: convert it to a string, a number or a dataclass")


def _check_keys(pairs: Sequence[tuple[str, object]]) -> None:
    if len(dict(pairs)) < len(pairs):
        [(key, _)] = Counter(key for key, _ in pairs).most_common(1)
        raise ValueError(f"two keys of one mapping are both written as {key!r} in JSON: use strings as keys")
