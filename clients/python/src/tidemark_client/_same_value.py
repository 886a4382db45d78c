"""Whether a value that was read back means what was saved."""

from collections.abc import Mapping
from typing import Any

from tidemark_client._fields import fields_of
from tidemark_client._json import from_json, is_record, pydantic_json


def difference(saved: Any, read: Any, path: str = "") -> str | None:
    """The first field that differs. Equal encodings prove nothing: a serializer may drop the same part each time."""
    if _is_equal(saved, read):
        return None
    if is_record(type(saved)) and is_record(type(read)):
        names = fields_of(type(saved)).keys()
        is_related = isinstance(saved, type(read)) or isinstance(read, type(saved))
        if not is_related or names != fields_of(type(read)).keys():
            return path
        parts = [(name, getattr(saved, name), getattr(read, name)) for name in names]
        parts.append(("", getattr(saved, "model_extra", None), getattr(read, "model_extra", None)))
    elif isinstance(saved, Mapping) and isinstance(read, Mapping) and saved.keys() == read.keys():
        parts = [(key, saved[key], read[key]) for key in saved]
    elif isinstance(saved, list | tuple) and isinstance(read, list | tuple) and len(saved) == len(read):
        parts = list(zip(map(str, range(len(saved))), saved, read, strict=True))
    elif _has_same_json(saved, read):
        return None
    elif type(saved) is type(read) and not _defines_equality(saved):
        parts = [("", saved.__getstate__(), read.__getstate__())]
    else:
        return path
    found = (difference(one, other, f"{path}.{key}".strip(".")) for key, one, other in parts)
    return next((where for where in found if where is not None), None)


def _is_equal(saved: Any, read: Any) -> bool:
    try:
        return bool(saved == read)
    except TypeError, ValueError:  # Arrays compare by element.
        return repr(saved) == repr(read)


def _defines_equality(value: object) -> bool:
    return any("__eq__" in vars(cls) for cls in type(value).__mro__[:-1])


def _has_same_json(saved: object, read: object) -> bool:
    """A field without a precise type reads a time back as a text, and a float as a decimal."""
    try:
        return bool(from_json(pydantic_json(saved)) == from_json(pydantic_json(read)))
    except ImportError, TypeError, ValueError:
        return False
