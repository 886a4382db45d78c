"""Warns of a compared field that is stored as another JSON type than its class declares.

A node compares by the stored type, so it may select other events than the decoded values suggest.
"""

from dataclasses import dataclass
from decimal import Decimal
from functools import cache

import msgspec

from tidemark_client._events import Event
from tidemark_client._fields import Name, stored_at
from tidemark_client._json import from_json
from tidemark_client._stored_field import Kind, kind_of, stored_fields
from tidemark_client._tasks import logger
from tidemark_client._translate import stored_names

_warned: set[tuple[str, str]] = set()


@dataclass(frozen=True, slots=True)
class Watch:
    field: str
    names: tuple[Name, ...]
    kinds: frozenset[Kind]
    is_strict: bool
    """Another type does not decode, so it is enough to look after an error."""


@cache
def watch_of(cls: type, path: tuple[str, ...]) -> Watch | None:
    fields = stored_fields(cls, path)
    if not all(field.kinds for field in fields):
        return None
    names = tuple(dict.fromkeys(name for field in fields for name in stored_names(field)))
    is_strict = all(field.is_plain and Decimal not in field.field.classes for field in fields)
    return Watch(".".join(path), names, frozenset(kind for field in fields for kind in field.kinds), is_strict)


def check_types(event: Event, watches: tuple[Watch, ...]) -> None:
    data = None
    for watch in watches:
        if (event.type, watch.field) in _warned:
            continue
        try:
            data = from_json(event.data) if data is None else data
        except msgspec.DecodeError, ValueError:
            return
        for name in watch.names:
            if (kind := kind_of(stored_at(data, name))) != "null" and kind not in watch.kinds:
                _warned.add((event.type, watch.field))
                logger.warning(
                    "the %s at %s has the JSON type %s in %s, but its class declares %s. A node compares what is "
                    "stored, so a selection may miss such events: correct the program that writes them",
                    *(event.type, event.position, kind, watch.field, " or ".join(sorted(watch.kinds))),
                )
                break
