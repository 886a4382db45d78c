"""Translates the name of a field in the code, for the calls that take names beside a selection."""

import json
import re
from collections.abc import Callable, Iterable

from tidemark_client._fields import Field, fields_of, parts_within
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
            raise _ambiguity(name, other, stored)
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
            names += {f"{_quoted(other)}{operator}{prefix}"} - set(names)
    return names


def unstored_entries(query: object, fields: Iterable[str]) -> set[str]:
    """The entries of `erased_names` that have a name of the code, which events are not expected to have."""
    entries: set[str] = set()
    for entry in fields:
        name, operator, prefix = entry.partition("^=")
        spellings = {name: name} | {other: _quoted(other) for other in _other_spellings(query, name)}
        stored = stored_names(query, name)
        entries.update(f"{sent}{operator}{prefix}" for spelling, sent in spellings.items() if spelling not in stored)
    return entries


def _quoted(name: str) -> str:
    return name if _PLAIN.fullmatch(name) else json.dumps(name, ensure_ascii=False)


def _other_spellings(query: object, name: str) -> list[str]:
    """The stored names, and each mixture of aliases and names in the code that pydantic's `populate_by_name` reads.

    Raises a `TypeError` if a selected class stores another field under such a mixture.
    """
    classes = _classes_of(query)
    stored = stored_names(query, name)
    paths = [(cls, one.split(".")) for cls in classes for one in stored]
    meant = {path for cls, keys in paths for path in _followed(cls, keys, _as_stored, _in_code)}
    read = {path for cls, keys in paths for path in _followed(cls, keys, _as_stored, _as_read)}
    for spelling in sorted(read - {name, *stored}):
        if others := _fields_stored_as(classes, spelling) - meant:
            raise _ambiguity(name, min(others), spelling)
    return sorted({*stored, *read} - {name})


def _ambiguity(name: str, other: str, stored: str) -> TypeError:
    return TypeError(
        f"{name} may mean two fields, because {other} is stored as {stored}: "
        "select one class at a time, or give a built query and the stored name"
    )


def _fields_stored_as(classes: list[type], path: str) -> set[str]:
    """The names in the code of the fields that are stored under exactly this path."""
    keys = path.split(".")
    owners = [cls for cls in classes if _stores(cls, keys)]
    return {name for cls in owners for name in _followed(cls, keys, _as_stored, _in_code)}


def _stores(hint: object, keys: list[str]) -> bool:
    """Whether a value of this type has a place for each of the stored keys, one within the other."""
    if not keys:
        return True
    inner_hints = (inner for field, inner in parts_within(hint) if field is None or keys[0] in _as_stored(field))
    return any(_stores(inner, keys[1:]) for inner in inner_hints)


def _classes_of(query: object) -> list[type]:
    return [codec.cls for codec in query._codecs.values()] if isinstance(query, Selection) else []


def _as_read(field: Field) -> list[str]:
    """The stored name, and with `populate_by_name` the one in the code, unless a sibling is stored under that."""
    is_taken = any(field.name in _as_stored(sibling) for sibling in fields_of(field.owner).values())
    if field.takes_own_name and not is_taken:
        return [*_as_stored(field), field.name]
    return _as_stored(field)


def _in_code(field: Field) -> list[str]:
    return [field.name]


def _as_stored(field: Field) -> list[str]:
    return [str(key) for key in field.written]


def _followed(
    hint: object, keys: list[str], source: Callable[[Field], list[str]], target: Callable[[Field], list[str]]
) -> set[str]:
    """Spells a path in each combination of the names that `target` gives for its fields.

    The result is empty if `hint` lacks the first key. Unknown keys further down stay.
    """
    paths: set[str] = set()
    for field, inner in parts_within(hint):
        if field is None or keys[0] in source(field):
            firsts = keys[:1] if field is None else target(field)
            rests = _followed(inner, keys[1:], source, target) if keys[1:] else set()
            tails = [[rest] for rest in rests] or [keys[1:]]
            paths.update(".".join([first, *tail]) for first in firsts for tail in tails)
    return paths
