"""Derives the JSON Schema of what is stored for an event class.

The generators of msgspec and pydantic describe their own JSON, in which a decimal is a string. So this goes by the
fields that selections use.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, Flag
from types import NoneType
from typing import Any, get_args, get_origin
from urllib.parse import quote
from uuid import UUID

import msgspec

from tidemark_client import v1
from tidemark_client._errors import ApiError
from tidemark_client._fields import Field, alternatives, fields_of, item_hints
from tidemark_client._json import from_json, is_pydantic, is_record, stored_scalar, to_json
from tidemark_client._query import QueryLike, query_message
from tidemark_client._stored_forms import FORMS, Schema, limits_of, map_objects, pinned, unpinned, without_keyword
from tidemark_client._tasks import logger
from tidemark_client._timespan import Timespan
from tidemark_client._typed import codec_of
from tidemark_client.v1._calls import AsyncCalls

_JSON_TYPES: dict[type, str] = {
    NoneType: "null",
    bool: "boolean",
    **dict.fromkeys([int, Timespan], "integer"),
    **dict.fromkeys([float, Decimal], "number"),
    **dict.fromkeys([str, datetime, date, time, timedelta, UUID], "string"),
}
_OWN_NAME = "\0name"
"""A keyword that is never sent: the name in the code that `populate_by_name` has put into `x-formerly`."""
_ALIAS_OF = "x-alias-of"
_OTHER_TYPES = [((bytes,), "string"), ((dict,), "object"), ((list, tuple, set, frozenset), "array")]


async def declare(
    client: AsyncCalls, boundary: str, classes: Iterable[type], attributes: Iterable[str], confirm: bool
) -> list[v1.DeclaredSchema]:
    names = sorted([attributes] if isinstance(attributes, str) else attributes)
    derived = [_derived(cls, names) for cls in classes]
    schemas = [_as_message(name, _without_renames_by_name(schema)) for name, schema in derived]
    request = v1.DeclareSchemasRequest(boundary=boundary, schemas=schemas, dry_run=True, confirm=confirm)
    response = await client.call("EventTypes.DeclareSchemas", request)
    if any(schema.is_new for schema in response.schemas):
        request.dry_run = False
        try:
            response = await client.call("EventTypes.DeclareSchemas", request)
        except ApiError as error:
            if error.reason != "PERMISSION_DENIED":
                raise
            if (earlier := await _earlier_declared(client, request, response, derived)) is None:
                raise
            response = earlier
    for warning in response.warnings:
        logger.warning("%s", warning)
    return list(response.schemas)


async def _earlier_declared(
    client: AsyncCalls,
    request: v1.DeclareSchemasRequest,
    response: v1.DeclareSchemasResponse,
    derived: list[tuple[str, Schema]],
) -> v1.DeclareSchemasResponse | None:
    """Looks for the new schemas as earlier releases of the client have derived them, so an upgrade needs no MANAGE."""
    request.dry_run = True
    forms: list[tuple[Callable[[Schema], Schema], str]] = [
        (_with_unmarked_aliases, "do not mark names of the code as aliases yet"),
        (lambda schema: schema, "still have names of the code as former names"),
        (unpinned, "do not check the stored form of values yet"),
    ]
    for earlier_form, lack in forms:
        for message, declared, (name, schema) in zip(request.schemas, response.schemas, derived, strict=True):
            if declared.is_new:
                message.CopyFrom(_as_message(name, earlier_form(schema)))
        response = await client.call("EventTypes.DeclareSchemas", request)
        if not any(schema.is_new for schema in response.schemas):
            warning = f"the schemas of {request.boundary} {lack}: declare them once with MANAGE"
            response.warnings.append(warning)
            response.coded_warnings.add(code=v1.WARNING_CODE_SCHEMAS_NOT_DECLARED, message=warning)
            return response
    return None


async def check(client: AsyncCalls, boundary: str, query: QueryLike, classes: Iterable[type]) -> list[v1.QueryFinding]:
    schemas = [_message(cls, []) for cls in dict.fromkeys(classes)]
    request = v1.CheckQueryRequest(boundary=boundary, query=query_message(query), schemas=schemas)
    while not (response := await client.call("EventTypes.CheckQuery", request)).complete:
        if response.HasField("until_position"):
            request.until_position.CopyFrom(response.until_position)
    return list(response.findings)


def _derived(cls: type, attributes: list[str]) -> tuple[str, Schema]:
    """The event type and its schema."""
    name, *former = codec_of(cls).names
    return name, _of_record(cls, ()) | _listed("x-formerly", former) | _listed("x-attributes", attributes)


def _message(cls: type, attributes: list[str]) -> v1.EventTypeSchema:
    name, schema = _derived(cls, attributes)
    return _as_message(name, _without_renames_by_name(schema))


def _as_message(name: str, schema: Schema) -> v1.EventTypeSchema:
    return v1.EventTypeSchema(event_type=name, schema=to_json(without_keyword(schema, _OWN_NAME)).decode())


def _without_renames_by_name(schema: Any, pointer: str = "#") -> Any:
    """`populate_by_name` declares no rename. The model still reads those names, so they become aliases.

    `pointer` is the place of `schema`. An alias refers to its field, because copies would double with each level.
    """
    if isinstance(schema, list):
        return [_without_renames_by_name(part, f"{pointer}/{index}") for index, part in enumerate(schema)]
    if not isinstance(schema, dict):
        return schema
    result = {key: _without_renames_by_name(value, _pointer_to(pointer, key)) for key, value in schema.items()}
    for stored_name, field in list(result.items()):
        if isinstance(field, dict) and (own := field.pop(_OWN_NAME, None)):
            field |= _listed("x-formerly", [name for name in field.pop("x-formerly") if name != own])
            result.setdefault(own, {_ALIAS_OF: stored_name, "$ref": _pointer_to(pointer, stored_name)})
    return result


def _pointer_to(parent: str, key: object) -> str:
    escaped = str(key).replace("~", "~0").replace("/", "~1")
    return f"{parent}/{quote(escaped, safe='')}"


def _with_unmarked_aliases(schema: Schema) -> Schema:
    """Replaces each alias by the schema that accepts any value."""
    marked = _without_renames_by_name(schema)
    unmarked: Schema = map_objects(marked, lambda part: {} if _ALIAS_OF in part else part)
    return unmarked


def _listed(keyword: str, names: list[str]) -> Schema:
    return {keyword: names} if names else {}


def _of_hint(hint: Any, parents: tuple[Any, ...]) -> Schema:
    """Where a type contains itself, the inner value may be anything."""
    members = list(alternatives(hint))
    parts = [{} if one in parents else _of_member(one, parents) for one, is_literal in members if not is_literal]
    if literals := [one for one, is_literal in members if is_literal]:
        parts.append(_of_choices(literals))
    if len(parts) == 2 and {"type": "null"} in parts and all("type" in part for part in parts):
        return parts[0] | parts[1] | {"type": [part["type"] for part in parts]}
    if len(parts) == 1 or not all(parts):
        return parts[0] if all(parts) else {}
    return {"anyOf": parts} if all(map(unpinned, parts)) else pinned({}, {"anyOf": parts})


def _of_choices(choices: list[Any]) -> Schema:
    classes = {type(stored_scalar(one)) for one in choices}
    return pinned({"enum": choices}, FORMS[int] if classes & {int, float, Decimal} == {int} else None)


def _of_key(hint: Any) -> Schema:
    schema = _of_hint(hint, ())
    if all(isinstance(stored_scalar(one), str | int) for one in schema.get("enum", [None])):
        return {"enum": list(from_json(to_json(dict.fromkeys(schema["enum"]))))}
    if schema.get("type") == "integer":
        return {"pattern": r"^(0|-?[1-9]\d*)$"}
    return schema if schema.get("type") == "string" and len(schema) > 1 else {}


def _of_member(hint: Any, parents: tuple[Any, ...]) -> Schema:
    cls, arguments = get_origin(hint) or hint, get_args(hint)
    if cls in _JSON_TYPES:
        # pydantic reads 2.0 as an integer, and writes it if it was assigned without validation.
        is_lenient = cls is int and any(map(is_pydantic, parents))
        return pinned({"type": _JSON_TYPES[cls]}, None if is_lenient else FORMS.get(cls))
    if is_record(cls):
        return _of_record(cls, (*parents, hint))
    if hasattr(cls, "__get_pydantic_core_schema__"):
        return {}
    if issubclass(cls, Flag):
        return pinned({}, {"type": "integer"} | FORMS[int])
    if issubclass(cls, Enum):
        return {} if "_missing_" in vars(cls) else _of_choices(list(cls))
    if issubclass(cls, Mapping) and len(arguments) == 2:
        schema = {"type": "object", "additionalProperties": _of_hint(arguments[1], (*parents, hint))}
        return pinned(schema, {"propertyNames": keys} if (keys := _of_key(arguments[0])) else None)
    if issubclass(cls, Sequence | Set) and arguments and arguments[1:] in [(), (...,)]:
        schema = {"type": "array", "items": _of_hint(arguments[0], (*parents, hint))}
        return pinned(schema, {"minItems": 1, "maxItems": 1} if cls is tuple and len(arguments) == 1 else None)
    # pydantic may give the items aliases and serializers.
    named = {} if any(map(is_pydantic, parents)) else item_hints(cls)
    items = [_of_hint(one, (*parents, hint)) for one in (arguments if cls is tuple else named.values())]
    if named and isinstance(info := msgspec.inspect.type_info(cls), msgspec.inspect.TypedDictType):
        required = [one.name for one in info.fields if one.required]
        return pinned({}, {"type": "object", "properties": dict(zip(named, items, strict=True)), "required": required})
    if items:
        return pinned({}, {"type": "array", "prefixItems": items, "minItems": len(items), "maxItems": len(items)})
    return pinned({}, next(({"type": name} for bases, name in _OTHER_TYPES if issubclass(cls, bases)), None))


def _of_record(cls: Any, parents: tuple[Any, ...]) -> Schema:
    if getattr(getattr(cls, "__pydantic_decorators__", None), "model_serializers", None):
        return {}
    properties, required = {}, []
    for field in fields_of(cls).values():
        schema = {} if _has_serializer(field) else _of_field(field, (*parents, cls))
        if not field.written:
            return {"anyOf": [schema]}
        former = [
            ".".join(key for key in name if isinstance(key, str)) for name in field.names if name != field.written
        ]
        properties[field.written[0]] = schema | _listed("x-formerly", former)
        if field.takes_own_name:
            properties[field.written[0]][_OWN_NAME] = field.name
        required += [] if field.default else [str(field.written[0])]
    schema = {"type": "object", "properties": properties, "required": required}
    extra = getattr(cls, "model_config", {}).get("extra")
    if extra == "forbid":
        names = {name[0] for field in fields_of(cls).values() for name in field.names}
        return pinned(schema, {"propertyNames": {"enum": sorted(names)}})
    return schema | ({"additionalProperties": {}} if extra == "allow" else {})


def _of_field(field: Field, parents: tuple[Any, ...]) -> Schema:
    return pinned(_of_hint(field.hint, parents), limits_of(field.classes, _metadata_of(field)))


def _metadata_of(field: Field) -> list[Any]:
    return getattr(getattr(field.owner, "model_fields", {}).get(field.name), "metadata", [])


def _has_serializer(field: Field) -> bool:
    decorated = getattr(getattr(field.owner, "__pydantic_decorators__", None), "field_serializers", {}).values()
    if any({field.name, "*"} & set(one.info.fields) for one in decorated):
        return True
    parts = [field.hint, *_metadata_of(field)]
    for part in parts:
        inner = [*get_args(part), getattr(part, "__value__", None), getattr(part, "__supertype__", None)]
        parts.extend(one for one in inner if one not in parts)
    markers = (type(part) for part in parts if hasattr(type(part), "__get_pydantic_core_schema__"))
    return any(not marker.__name__.endswith("Validator") for marker in markers)
