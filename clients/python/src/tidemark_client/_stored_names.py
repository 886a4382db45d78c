"""Translates the name of a field in the code, for the calls that take names beside a selection."""

import json
import re
from collections.abc import Callable, Iterable

from tidemark_client._fields import Field, parts_within
from tidemark_client._selection import Selection

_PLAIN = re.compile(r"[A-Za-z][\w.-]*", re.ASCII)
"""Other names need quotes in an erasure, as in a query."""


def stored_names(query: object, name: str) -> list[str]:
    """The names under which the selected classes store the field `name`. Any other name stays as it is."""
    classes, keys = _classes_of(query), name.split(".")
    found = {stored for cls in classes for stored in _followed(cls, keys, _in_code, _as_stored)}
    if found <= {name}:
        return [name]
    for stored in sorted({*found, name}):
        owners = {owner for cls in classes for owner in _followed(cls, stored.split("."), _as_stored, _in_code)}
        if other := min(owners - {name}, default=None):
            raise TypeError(
                f"{name} may mean two fields, because {other} is stored as {stored}: "
                "select one class at a time, or give a built query and the stored name"
            )
    return sorted(found)


def stored_name(query: object, name: str, purpose: str) -> str:
    """As `stored_names`, where only one name can stand."""
    first, *others = stored_names(query, name)
    if others:
        raise TypeError(f"{purpose} takes one name, but the selected classes store {name} as {first} and {others[0]}")
    return first


def erased_names(query: object, given: Iterable[str]) -> list[str]:
    """For a list of an erasure, whose names may end with `^=PREFIX`.

    Each name stays beside its stored ones, because an attribute may have it too.
    """
    names = list(given)
    for entry in list(names):
        name, operator, prefix = entry.partition("^=")
        for other in _other_spellings(query, name):
            quoted = other if _PLAIN.fullmatch(other) else json.dumps(other, ensure_ascii=False)
            names += {f"{quoted}{operator}{prefix}"} - set(names)
    return names


def without_expected_warnings(query: object, fields: Iterable[str], warnings: Iterable[str]) -> list[str]:
    """Leaves out the node's warnings that no event has a name of the code, which is as expected."""
    expected: set[str] = set()
    for entry in fields:
        name, operator, prefix = entry.partition("^=")
        in_code = {name, *_other_spellings(query, name)} - set(stored_names(query, name))
        expected.update(f"no matching event has the field {one}{operator}{prefix}" for one in in_code)
    return [warning for warning in warnings if warning.removesuffix(" under this name") not in expected]


def _other_spellings(query: object, name: str) -> list[str]:
    """The stored names, and those that pydantic's `populate_by_name` reads too."""
    stored = stored_names(query, name)
    paths = ((cls, one.split(".")) for cls in _classes_of(query) for one in stored)
    also_read = {path for cls, keys in paths for path in _followed(cls, keys, _as_stored, _as_also_read)}
    return sorted({*stored, *also_read} - {name})


def _classes_of(query: object) -> list[type]:
    return [codec.cls for codec in query._codecs.values()] if isinstance(query, Selection) else []


def _as_also_read(field: Field) -> list[str]:
    return _in_code(field) if field.takes_own_name else _as_stored(field)


def _in_code(field: Field) -> list[str]:
    return [field.name]


def _as_stored(field: Field) -> list[str]:
    return [str(key) for key in field.written]


def _followed(
    hint: object, keys: list[str], source: Callable[[Field], list[str]], target: Callable[[Field], list[str]]
) -> set[str]:
    """Spells a path the other way. It is empty if `hint` lacks the first key; unknown keys further down stay."""
    paths: set[str] = set()
    for field, inner in parts_within(hint):
        if field is None or source(field) == keys[:1]:
            first = keys[:1] if field is None else target(field)
            rests = _followed(inner, keys[1:], source, target) if keys[1:] else set()
            paths.update(".".join([*first, *rest]) for rest in [[one] for one in rests] or [keys[1:]])
    return paths
