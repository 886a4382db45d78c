"""Moves stored values from the former and stored names of fields to those in the code, before they are decoded."""

from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any, TypeVar, get_args, get_origin

from tidemark_client._fields import Field, alternatives, fields_of, has_value, item_hints, stored_at
from tidemark_client._json import is_pydantic, to_json


def marks_of(cls: type) -> list[bytes]:
    """Data that has none of these needs no renaming. Empty if the class declares none, at any depth."""
    keys: set[str | int] = set()
    for field in _fields_below(cls, set()):
        keys.update([name[0] for name in field.names[1:]], [field.name, *field.written] if field.is_moved else [])
        if is_pydantic(field.owner) and any(inner.is_moved for inner in _fields_below(field.hint, set())):
            raise TypeError(f"pydantic ignores stored_as within {field.name!r}: use a model with an alias there")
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
                rename(_bound(field.hint, member), stored_at(data, field.names[0]))
            if isinstance(data, dict):
                _move_fields([field for field in fields.values() if field.is_moved], data)
        elif named := item_hints(origin):
            for name, item in data.items() if isinstance(data, dict) else zip(named, data, strict=False):
                rename(_bound(named.get(name), member), item)
        elif isinstance(data, dict):
            for item in data.values() if arguments and issubclass(origin, Mapping) else ():
                rename(arguments[-1], item)
        elif arguments:
            hints = arguments if origin is tuple and ... not in arguments else [arguments[0]] * len(data)
            for item_hint, item in zip(hints, data, strict=False):
                rename(item_hint, item)


def _bound(hint: Any, owner: Any) -> Any:
    """With the arguments of a generic `owner` in place of its type variables."""
    given = dict(zip(getattr(get_origin(owner), "__parameters__", ()), get_args(owner), strict=False))
    if given and get_origin(hint) and hint.__parameters__:
        return hint[tuple(given.get(one, one) for one in hint.__parameters__)]
    return given.get(hint, hint) if isinstance(hint, TypeVar) else hint


def _move_fields(fields: list[Field], data: dict[Any, Any]) -> None:
    values = {field.name: data.pop(field.written[0]) for field in fields if field.written[0] in data}
    for field in fields:
        data.pop(field.name, None)  # No query would see it.
    data.update(values)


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
        for argument in *get_args(member), *item_hints(get_origin(member) or member).values():
            yield from _fields_below(argument, seen)
