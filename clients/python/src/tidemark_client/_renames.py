"""Moves stored values from the former names of fields to the current ones, before they are decoded."""

from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any, get_args, get_origin

from tidemark_client._fields import Field, alternatives, fields_of, has_value, stored_at
from tidemark_client._json import to_json


def marks_of(cls: type) -> list[bytes]:
    """Data that has none of these has no former name. Empty if the class declares none, at any depth."""
    keys = {name[0] for field in _fields_below(cls, set()) for name in field.names[1:]}
    return [b"\\u", b"\\/", *map(to_json, keys)] if keys else []


def rename(hint: Any, data: Any) -> None:
    if not isinstance(data, dict | list):
        return
    for member in _members(hint):
        origin, arguments = get_origin(member) or member, get_args(member)
        if fields := fields_of(origin):
            for field in fields.values():
                if len(field.names) > 1 and len(field.names[0]) == 1 and isinstance(data, dict):
                    _rename_field(field, data)
                rename(field.hint, stored_at(data, field.names[0]))
        elif isinstance(data, dict):
            for item in data.values() if arguments and issubclass(origin, Mapping) else ():
                rename(arguments[-1], item)
        elif arguments:
            hints = arguments if origin is tuple and ... not in arguments else [arguments[0]] * len(data)
            for item_hint, item in zip(hints, data, strict=False):
                rename(item_hint, item)


def _rename_field(field: Field, data: dict[Any, Any]) -> None:
    present = [name for name in field.names if name[0] in data and (len(name) == 1 or stored_at(data, name))]
    if present:
        chosen = next((name for name in present if has_value(stored_at(data, name))), present[0])
        data[field.names[0][0]] = stored_at(data, chosen)
    if getattr(field.owner, "model_config", {}).get("extra") in ("allow", "forbid"):
        needed = {other.names[0] for other in fields_of(field.owner).values()}
        for name in present:
            if len(name) == 1 and name not in needed:
                del data[name[0]]


def _members(hint: Any) -> list[Any]:
    try:
        return _cached_members(hint)
    except TypeError:  # The metadata of an annotation need not be hashable.
        return _cached_members.__wrapped__(hint)


@cache
def _cached_members(hint: Any) -> list[Any]:
    return [member for member, is_literal in alternatives(hint) if not is_literal]


def _fields_below(hint: Any, seen: set[Any]) -> Iterator[Field]:
    for member in _members(hint):
        if (key := repr(member) if get_args(member) else member) in seen:
            continue
        seen.add(key)
        for field in fields_of(get_origin(member) or member).values():
            yield field
            yield from _fields_below(field.hint, seen)
        for argument in get_args(member):
            yield from _fields_below(argument, seen)
