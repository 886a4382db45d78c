"""What `x-stored-as` says of a value: the one form that this client writes, reads and compares with."""

import sys
from collections.abc import Callable, Iterable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

from tidemark_client._timespan import Timespan

type Schema = dict[str, Any]

_KEYWORD = "x-stored-as"
_HOUR_AND_MINUTE = r"([01]\d|2[0-3]):[0-5]\d"
_SECOND_OF_DAY = r"(0|[1-9]\d{0,3}|[1-7]\d{4}|8[0-5]\d{3}|86[0-3]\d\d)"

FORMS: dict[type, Schema] = {
    int: {"format": "integer"},
    float: {"minimum": -sys.float_info.max, "maximum": sys.float_info.max},
    datetime: {"format": "date-time", "pattern": "000Z$"},
    date: {"format": "date"},
    time: {
        "pattern": rf"^{_HOUR_AND_MINUTE}:[0-5]\d(\.\d{{6}})?(Z|[+-]{_HOUR_AND_MINUTE})?$",
        "not": {"type": "string", "pattern": r"\.0{6}|[+-]00:00"},
    },
    timedelta: {
        "pattern": rf"^(P0D|-?P([1-9]\d{{0,8}}D)?(T{_SECOND_OF_DAY}(\.\d{{0,5}}[1-9])?S)?)$",
        "not": {"type": "string", "pattern": "P$|T0S"},
    },
    Timespan: {"format": "integer", "multipleOf": 1000},
    UUID: {"pattern": "^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$"},
}
_BOUNDS = {"ge": "minimum", "gt": "exclusiveMinimum", "le": "maximum", "lt": "exclusiveMaximum"}
_LIMITS: dict[type, dict[str, str]] = {
    **dict.fromkeys([int, float, Decimal], _BOUNDS),
    str: {"min_length": "minLength", "max_length": "maxLength"},
    list: {"min_length": "minItems", "max_length": "maxItems"},
}


def pinned(schema: Schema, form: Schema | None) -> Schema:
    return schema | {_KEYWORD: schema.get(_KEYWORD, {}) | form} if form else schema


def unpinned(schema: Any) -> Any:
    """As earlier releases of the client have derived it."""
    return without_keyword(schema, _KEYWORD)


def without_keyword(schema: Any, keyword: str) -> Any:
    return map_objects(schema, lambda part: {key: value for key, value in part.items() if key != keyword})


def map_objects(schema: Any, change: Callable[[Schema], Schema]) -> Any:
    """Copies a schema, and applies `change` to each object in it, from the outside in."""
    if isinstance(schema, dict):
        return {key: map_objects(value, change) for key, value in change(schema).items()}
    if isinstance(schema, list):
        return [map_objects(part, change) for part in schema]
    return schema


def limits_of(classes: Iterable[type], constraints: list[object]) -> Schema:
    """`constraints` are the metadata of a pydantic field."""
    keywords = [pair for cls in classes for pair in _LIMITS.get(cls, {}).items()]
    given = ((keyword, getattr(one, name, None)) for name, keyword in keywords for one in constraints)
    return {
        key: limit for key, limit in given if type(limit) in (int, float, Decimal) and Decimal(str(limit)).is_finite()
    }
