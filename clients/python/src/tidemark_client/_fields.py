"""What dataclasses and pydantic models declare about their fields: stored names, types and defaults."""

import dataclasses
import inspect
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from enum import Enum
from functools import cache, cached_property
from types import NoneType
from typing import Annotated, Any, Final, Literal, TypeAliasType, TypeVar, Union, get_args, get_origin, get_type_hints

import msgspec

from tidemark_client._json import from_json, is_pydantic, is_record, stored_name, to_json
from tidemark_client._timespan import Timespan

type Name = tuple[str | int, ...]
"""The keys on the way to a value. Only pydantic's `AliasPath` has several, and a `RootModel` has none."""

# These classes of pydantic only stand for constraints.
_VALUE_CLASSES = {
    "EmailStr": str,
    **dict.fromkeys(["PastDate", "FutureDate"], date),
    **dict.fromkeys(["AwareDatetime", "NaiveDatetime", "PastDatetime", "FutureDatetime"], datetime),
}


class Formerly:
    """The earlier names of a field, the latest first: `customer: Annotated[str, Formerly("client")]`.

    Decoding takes the first of the current name and these that has a value, and `Selection.where` does the same.
    """

    def __init__(self, *names: str) -> None:
        if not names or not all(isinstance(name, str) and name for name in names):
            raise TypeError('Formerly takes one or more names: write Formerly("client")')
        self.names = names


@dataclass(frozen=True, eq=False)
class Field:
    owner: Any
    name: str
    hint: Any
    written: Name
    names: tuple[Name, ...]
    """What decoding tries, in that order."""
    default: Callable[[], Any] | None
    is_default_constant: bool
    takes_own_name: bool = False
    """Its name in the code is among `names` only because of `populate_by_name`, which declares no rename."""

    @cached_property
    def is_moved(self) -> bool:
        """It is stored under another name than its decoder expects."""
        return self.written != (self.name,) and not is_pydantic(self.owner)

    @cached_property
    def classes(self) -> list[Any]:
        """The classes of its values, without that of `None`. `object` stands for an unknown one."""
        classes = (type(one) if is_literal else get_origin(one) or one for one, is_literal in alternatives(self.hint))
        return list(dict.fromkeys(cls for cls in classes if cls is not NoneType))

    @cached_property
    def literals(self) -> list[Any] | None:
        """All its values, if the annotation lists them."""
        listed = [(one, is_literal) for one, is_literal in alternatives(self.hint) if one not in (None, NoneType)]
        return [one for one, _ in listed] if all(is_literal for _, is_literal in listed) else None

    @cached_property
    def is_nullable(self) -> bool:
        return any(one in (None, NoneType, object) for one, _ in alternatives(self.hint))

    @cached_property
    def read(self) -> Callable[[Any], Any]:
        """Decodes a stored value, as far as that is possible without the other fields."""
        if is_pydantic(self.owner):
            return _pydantic_reader(self.owner, self.name)
        return lambda stored: decoder_of(self.hint)(to_json(stored))


def decoder_of(hint: Any) -> Callable[[bytes], Any]:
    return msgspec.json.Decoder(hint, dec_hook=validate_model, float_hook=Decimal).decode


def fields_of(cls: Any) -> dict[str, Field]:
    """The fields that are stored."""
    return _fields_of(cls)


@cache
def _fields_of(cls: Any) -> dict[str, Field]:
    if is_pydantic(cls):
        if not cls.__pydantic_complete__:
            cls.model_rebuild()
        fields = [_pydantic_field(cls, name, info) for name, info in cls.model_fields.items() if not info.exclude]
    elif dataclasses.is_dataclass(cls):
        try:
            hints = get_type_hints(cls, include_extras=True)
        except NameError:
            # Inside a pydantic model, a dataclass may name classes that only pydantic can find.
            hints = {field.name: field.type for field in dataclasses.fields(cls)}
        fields = [_dataclass_field(cls, field, hints[field.name]) for field in dataclasses.fields(cls)]
    else:
        fields = []
    return {field.name: field for field in fields}


def parts_within(hint: Any) -> Iterator[tuple[Field | None, Any]]:
    """What a dot leads to after a value of this type: each field with its type, and the type of a mapping's values.

    To a name, a list stands for its elements.
    """
    for member, is_literal in alternatives(hint):
        origin, arguments = get_origin(member) or member, get_args(member)
        if is_literal:
            continue
        if fields := fields_of(origin):
            for field in fields.values():
                yield from [(field, field.hint)] if field.written else parts_within(field.hint)
        elif issubclass(origin, Mapping):
            yield from [(None, argument) for argument in arguments[-1:]]
        else:
            for argument in arguments:
                yield from parts_within(argument)


@cache
def item_hints(cls: Any) -> dict[str, Any]:
    """Empty unless it is a `TypedDict` or a `NamedTuple`."""
    try:
        return get_type_hints(cls) if hasattr(cls, "__required_keys__") or issubclass(cls, tuple) else {}
    except NameError:  # As for a dataclass.
        return {}


def alternatives(hint: Any) -> Iterator[tuple[Any, bool]]:
    """The members of a union without their wrappers, each with whether it is the value of a `Literal`."""
    origin = get_origin(hint)
    if origin is Union:
        for member in get_args(hint):
            yield from alternatives(member)
    elif origin in (Annotated, Final):
        yield from alternatives(get_args(hint)[0])
    elif origin is Literal:
        yield from ((value, True) for value in get_args(hint))
    elif hasattr(hint, "__supertype__") or type(hint).__name__ == "TypeAliasType":
        yield from alternatives(getattr(hint, "__supertype__", None) or hint.__value__)
    elif hint is Any or not isinstance(origin or hint, type):
        yield object, False
    else:
        is_marker = origin is None and hint.__module__.startswith("pydantic.")
        yield _VALUE_CLASSES.get(hint.__name__, hint) if is_marker else hint, False


def stored_at(data: Any, name: Name) -> Any:
    """`None` if it is missing."""
    for key in name:
        data = data.get(key) if isinstance(data, dict) else None
    return data


def has_value(stored: Any) -> bool:
    """As `exists` in a query."""
    if isinstance(stored, dict | list):
        return any(map(has_value, stored.values() if isinstance(stored, dict) else stored))
    return stored is not None


def as_stored(value: object) -> Any:
    return from_json(to_json(value))


def _dataclass_field(cls: Any, field: dataclasses.Field[Any], hint: Any) -> Field:
    factory = None if field.default_factory is dataclasses.MISSING else field.default_factory
    default = factory if field.default is dataclasses.MISSING else lambda: field.default
    names = ((stored_name(field),), *_former_names(cls, [hint], list(map(stored_name, dataclasses.fields(cls)))))
    return Field(cls, field.name, hint, names[0], names, default, factory is None or _is_constant(factory))


def _pydantic_field(cls: Any, name: str, info: Any) -> Field:
    def default() -> Any:
        value = info.get_default(call_default_factory=True)
        is_validated = info.validate_default or cls.model_config.get("validate_default")
        return fields_of(cls)[name].read(value) if is_validated else value

    written: Name = () if cls.__pydantic_root_model__ else (info.serialization_alias or name,)
    aliases = getattr(info.validation_alias, "choices", [info.validation_alias or name])
    read = [tuple(getattr(alias, "path", [alias])) for alias in aliases]
    is_alias = (name,) in read
    if cls.model_config.get("populate_by_name") or cls.model_config.get("validate_by_name"):
        read.append((name,))
    taken = [other.serialization_alias or key for key, other in cls.model_fields.items()]
    former = _former_names(cls, [*info.metadata, info.annotation], taken)
    names = tuple(dict.fromkeys([*(read if written in read else [written]), *former]))
    is_constant = info.default_factory is None or _is_constant(info.default_factory)
    takes_own_name = (name,) in names and not is_alias and (name,) not in (written, *former)
    default_if_any = None if info.is_required() else default
    return Field(cls, name, info.annotation, written, names, default_if_any, is_constant, takes_own_name)


def _former_names(cls: Any, annotations: list[Any], taken: list[str]) -> list[Name]:
    names = [name for annotation in annotations for name in _declared_in(annotation, {})]
    if clash := next((name for name in names if name in taken), None):
        raise TypeError(f"{cls.__name__} has a field {clash!r}, so that cannot be a former name: use an upcast")
    return [(name,) for name in names]


def _declared_in(annotation: Any, arguments: dict[Any, Any]) -> list[str]:
    """`arguments` are those of the surrounding generic alias, each with those that surround it in turn.

    An argument is looked at only where its parameter stands, because within a list it may be the alias itself.
    """
    if isinstance(annotation, Formerly):
        return list(annotation.names)
    if isinstance(annotation, TypeVar):
        return _declared_in(*arguments[annotation]) if annotation in arguments else []
    if isinstance(alias := get_origin(annotation) or annotation, TypeAliasType):
        given = [(part, arguments) for part in get_args(annotation)]
        return _declared_in(alias.__value__, dict(zip(alias.__type_params__, given, strict=False)))
    is_wrapper = get_origin(annotation) in (Annotated, Final, Union)
    return [name for part in get_args(annotation) for name in _declared_in(part, arguments)] if is_wrapper else []


def _is_constant(factory: Any) -> bool:
    """Equal results would not show that, as with `date.today`. So it may refer to nothing but plain classes."""
    if inspect.isfunction(factory):
        found = inspect.getclosurevars(factory)
        used = [*found.globals.values(), *found.nonlocals.values(), *found.builtins.values()]
        return not factory.__code__.co_argcount and all(
            isinstance(one, str | int | float | Decimal | Enum) or (isinstance(one, type) and _is_constant(one))
            for one in used
        )
    return isinstance(factory, type) and (
        factory.__module__ in ("builtins", "decimal") or issubclass(factory, Enum) or is_record(factory)
    )


def _pydantic_reader(cls: Any, name: str) -> Callable[[Any], Any]:
    """The model's own schema has all validators of the field, wherever they were declared."""
    from pydantic_core import SchemaValidator

    schema, definitions = cls.__pydantic_core_schema__, []
    while schema["type"] != "model":
        definitions += schema.get("definitions", [])
        reference = schema.get("schema_ref")
        schema = next(one for one in definitions if one["ref"] == reference) if reference else schema["schema"]
    config, schema = schema.get("config"), schema["schema"]
    if not cls.__pydantic_root_model__:
        while schema["type"] != "model-fields":
            schema = schema["schema"]
        schema = schema["fields"][name]["schema"]
    validator = SchemaValidator({"type": "definitions", "schema": schema, "definitions": definitions}, config)
    return lambda stored: validator.validate_python(stored, strict=False)


def validate_model(cls: Any, data: object) -> object:
    if cls is Timespan:
        return Timespan._read(data)
    if not is_pydantic(cls):
        raise TypeError(f"JSON cannot hold {cls.__name__}")
    return cls.model_validate(data, strict=False)
