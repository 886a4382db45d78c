"""The placeholder that `Selection.where` passes to its function."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from functools import cache
from types import NoneType, UnionType
from typing import Any, NoReturn, Union, get_args, get_origin, get_type_hints

from tidemark_client._json import is_pydantic
from tidemark_client._query import Criterion, Key


def _comparison(compare: Callable[[Key, Any], Criterion]) -> Any:
    return lambda self, value: compare(Key(".".join(filter(None, self._path))), value)


class FieldPath:
    """A condition on a name that is not stored, such as a property, would guard nothing. So each step is checked."""

    def __init__(self, path: tuple[str, ...], classes: tuple[Any, ...]) -> None:
        self._path, self._classes = path, classes

    def __getattr__(self, name: str) -> FieldPath:
        for cls in self._classes:
            if name not in _fields_of(cls):
                raise AttributeError(f"{getattr(cls, '__name__', cls)} stores no field {name!r}")
        fields = [_fields_of(cls)[name] for cls in self._classes]
        if len({stored for stored, _ in fields}) != 1:
            raise TypeError(f"the classes store {name!r} under different names: select each, and join them with |")
        return FieldPath((*self._path, fields[0][0]), tuple(cls for _, hint in fields for cls in _classes_in(hint)))

    __eq__, __ne__ = _comparison(Key.eq), _comparison((lambda key, value: (~key).eq(value)))
    __gt__, __ge__ = _comparison(Key.gt), _comparison(Key.gte)
    __lt__, __le__ = _comparison(Key.lt), _comparison(Key.lte)
    startswith = _comparison(Key.starts_with)

    def _refuse(self, *_: object) -> NoReturn:
        name = ".".join(self._path)
        raise TypeError(f"{name} can only be compared with a value; for an array, write where(field({name!r}).eq(…))")

    __bool__ = __contains__ = __str__ = _refuse


@cache
def _fields_of(cls: Any) -> dict[str, tuple[str, Any]]:
    """The stored name and the annotation of each field."""
    if getattr(cls, "__pydantic_root_model__", False):
        return {"root": ("", cls.model_fields["root"].annotation)}
    if is_pydantic(cls):
        fields = cls.model_fields.items()
        return {name: (one.serialization_alias or name, one.annotation) for name, one in fields if not one.exclude}
    if dataclasses.is_dataclass(cls):
        hints = get_type_hints(cls)
        return {field.name: (field.name, hints[field.name]) for field in dataclasses.fields(cls)}
    return {}


def _classes_in(hint: Any) -> list[Any]:
    return [cls for cls in get_args(hint) if cls is not NoneType] if get_origin(hint) in (Union, UnionType) else [hint]
