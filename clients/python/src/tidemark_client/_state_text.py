"""The state of a cached model as JSON, and whether what is read back behaves as the original."""

import dataclasses
from collections import deque
from collections.abc import Iterator
from itertools import repeat
from typing import Any

import msgspec

from tidemark_client._json import is_pydantic, is_record
from tidemark_client._timespan import Timespan


def encode_state(state: object, order: Any = None) -> bytes:
    return msgspec.json.encode(state, enc_hook=_dump_model, order=order)


def encode_sorted(state: object) -> bytes:
    """The same for equal states in every process."""
    try:
        return encode_state(state, "deterministic")
    except TypeError:
        # msgspec sorts only keys that are strings.
        return encode_state(_with_sorted_keys(state), "deterministic")


def _with_sorted_keys(value: Any) -> object:
    """Turns each dictionary into a sorted list of its items, and each other container into a list of its parts."""
    if isinstance(value, dict):
        return sorted(map(encode_sorted, map(list, value.items())))
    parts = _parts(value)
    return value if parts is None else [_with_sorted_keys(part) for part in parts]


def _dump_model(value: Any) -> object:
    if isinstance(value, Timespan):
        return value.nanoseconds
    if not is_record(type(value)):
        raise TypeError(f"the state of a cached model cannot hold {type(value).__name__}: use a dataclass")
    return value.model_dump(by_alias=True, round_trip=True)


def models_in(value: Any) -> Iterator[Any]:
    """Its pydantic models, in the same order for a state and its copy."""
    if (parts := _parts(value)) is not None:
        if is_pydantic(type(value)):
            yield value
        for part in parts:
            yield from models_in(part)


def is_same(kept: Any, read: Any, seen: dict[int, object]) -> bool:
    """Stricter than ==, for which a Counter equals a dict, 1 equals Decimal(1), and one object equals two."""
    if type(kept) is not type(read):
        return False
    if (parts := _parts(kept)) is None:
        return bool(kept == read and repr(kept) == repr(read))
    if id(kept) in seen and not _is_frozen(kept):
        raise TypeError(f"it reaches one {type(kept).__name__} on two paths: keep an index or an id in one of them")
    seen[id(kept)], others = kept, _parts(read) or []
    if isinstance(kept, deque) and kept.maxlen != read.maxlen:
        return False
    return kept == read and len(parts) == len(others) and all(map(is_same, parts, others, repeat(seen)))


def _parts(value: Any) -> list[Any] | None:
    """`None` for a scalar."""
    if isinstance(value, str | int | float | None):
        return None
    if isinstance(value, dict):
        return [*value, *value.values()]
    if isinstance(value, list | tuple | bytearray | deque):
        return [*value]
    if isinstance(value, set | frozenset):
        return sorted(value, key=repr)
    if is_pydantic(type(value)):
        return [*sorted(vars(value).items()), value.__pydantic_extra__, value.__pydantic_private__]
    if dataclasses.is_dataclass(value) or isinstance(value, msgspec.Struct) or hasattr(value, "__attrs_attrs__"):
        slots = {name for cls in type(value).__mro__ for name in getattr(cls, "__slots__", ())}
        names = {*slots, *getattr(value, "__dict__", ())} - {"__weakref__", "__dict__"}
        return [(name, getattr(value, name, None)) for name in sorted(names)]
    return None


def _is_frozen(value: Any) -> bool:
    if is_pydantic(type(value)):
        return bool(value.model_config.get("frozen"))
    options = getattr(value, "__dataclass_params__", None) or getattr(value, "__struct_config__", None)
    return isinstance(value, tuple | frozenset) or getattr(options, "frozen", False)
