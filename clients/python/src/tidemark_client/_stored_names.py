"""Translates the name of a field in the code, for the calls that take names beside a selection."""

from collections.abc import Callable, Iterable

from tidemark_client._fields import Field, fields_within
from tidemark_client._selection import Selection


def stored_names(query: object, name: str) -> list[str]:
    """The names under which the selected classes store the field `name`. Any other name stays as it is."""
    classes = [codec.cls for codec in query._codecs.values()] if isinstance(query, Selection) else []
    keys = name.split(".")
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
    """For a list of an erasure, whose names may end with `^=PREFIX`."""
    names, translated = list(given), []
    for entry in names:
        name, operator, prefix = entry.partition("^=")
        stored = [f"{one}{operator}{prefix}" for one in stored_names(query, name)]
        # Beside its stored name, a name of the code can only mean an attribute.
        translated += [entry] if set(stored) <= set(names) else stored
    return translated


def _in_code(field: Field) -> list[str]:
    return [field.name]


def _as_stored(field: Field) -> list[str]:
    return [str(key) for key in field.written]


def _followed(
    hint: object, keys: list[str], source: Callable[[Field], list[str]], target: Callable[[Field], list[str]]
) -> set[str]:
    """Spells a path the other way. It is empty if `hint` lacks the first key; unknown keys further down stay."""
    paths: set[str] = set()
    for field in fields_within(hint):
        if source(field) == keys[:1]:
            rests = _followed(field.hint, keys[1:], source, target) if keys[1:] else set()
            paths.update(".".join([*target(field), *rest]) for rest in [[one] for one in rests] or [keys[1:]])
    return paths
