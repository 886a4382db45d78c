"""Derives the JSON Schema of what is stored for an event class.

The generators of msgspec and pydantic describe their own JSON, in which a decimal is a string. So this goes by the
fields that selections use.
"""

from collections.abc import Iterable, Mapping, Sequence, Set
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, Flag
from types import NoneType
from typing import Any, TypeAlias, get_args, get_origin
from uuid import UUID

from tidemark_client import v1
from tidemark_client._fields import Field, alternatives, fields_of
from tidemark_client._json import is_record, to_json
from tidemark_client._query import QueryLike, query_message
from tidemark_client._tasks import logger
from tidemark_client._typed import codec_of
from tidemark_client.v1._calls import AsyncCalls

Schema: TypeAlias = dict[str, Any]

_JSON_TYPES: dict[type, str] = {
    NoneType: "null",
    bool: "boolean",
    int: "integer",
    **dict.fromkeys([float, Decimal], "number"),
    **dict.fromkeys([str, datetime, date, time, timedelta, UUID], "string"),
}


async def declare(
    client: AsyncCalls, boundary: str, classes: Iterable[type], attributes: Iterable[str]
) -> list[v1.DeclaredSchema]:
    names = sorted([attributes] if isinstance(attributes, str) else attributes)
    request = v1.DeclareSchemasRequest(
        boundary=boundary, schemas=[_message(cls, names) for cls in classes], dry_run=True
    )
    response = await client.call("EventTypes.DeclareSchemas", request)
    if any(schema.is_new for schema in response.schemas):
        request.dry_run = False
        response = await client.call("EventTypes.DeclareSchemas", request)
    for warning in response.warnings:
        logger.warning("%s", warning)
    return list(response.schemas)


async def check(client: AsyncCalls, boundary: str, query: QueryLike, classes: Iterable[type]) -> list[v1.QueryFinding]:
    schemas = [_message(cls, []) for cls in dict.fromkeys(classes)]
    request = v1.CheckQueryRequest(boundary=boundary, query=query_message(query), schemas=schemas)
    while not (response := await client.call("EventTypes.CheckQuery", request)).complete:
        pass
    return list(response.findings)


def _message(cls: type, attributes: list[str]) -> v1.EventTypeSchema:
    name, *former = codec_of(cls).names
    schema = _of_record(cls, ()) | _listed("x-formerly", former) | _listed("x-attributes", attributes)
    return v1.EventTypeSchema(event_type=name, schema=to_json(schema).decode())


def _listed(keyword: str, names: list[str]) -> Schema:
    return {keyword: names} if names else {}


def _of_hint(hint: Any, parents: tuple[Any, ...]) -> Schema:
    """Where a type contains itself, the inner value may be anything."""
    members = list(alternatives(hint))
    parts = [{} if one in parents else _of_member(one, parents) for one, is_literal in members if not is_literal]
    if literals := [one for one, is_literal in members if is_literal]:
        parts.append({"enum": literals})
    if len(parts) == 2 and {"type": "null"} in parts and all("type" in part for part in parts):
        return parts[0] | parts[1] | {"type": [part["type"] for part in parts]}
    return {} if not all(parts) else parts[0] if len(parts) == 1 else {"anyOf": parts}


def _of_member(hint: Any, parents: tuple[Any, ...]) -> Schema:
    cls, arguments = get_origin(hint) or hint, get_args(hint)
    if cls in _JSON_TYPES:
        return {"type": _JSON_TYPES[cls]}
    if is_record(cls):
        return _of_record(cls, (*parents, hint))
    if hasattr(cls, "__get_pydantic_core_schema__"):
        return {}
    if issubclass(cls, Enum):
        return {} if issubclass(cls, Flag) or "_missing_" in vars(cls) else {"enum": list(cls)}
    if issubclass(cls, Mapping) and len(arguments) == 2:
        return {"type": "object", "additionalProperties": _of_hint(arguments[1], (*parents, hint))}
    if issubclass(cls, Sequence | Set) and arguments and arguments[1:] in [(), (...,)]:
        return {"type": "array", "items": _of_hint(arguments[0], (*parents, hint))}
    return {}


def _of_record(cls: Any, parents: tuple[Any, ...]) -> Schema:
    if getattr(getattr(cls, "__pydantic_decorators__", None), "model_serializers", None):
        return {}
    properties, required = {}, []
    for field in fields_of(cls).values():
        schema = {} if _has_serializer(field) else _of_hint(field.hint, (*parents, cls))
        if not field.written:
            return {"anyOf": [schema]}
        former = [
            ".".join(key for key in name if isinstance(key, str)) for name in field.names if name != field.written
        ]
        properties[field.written[0]] = schema | _listed("x-formerly", former)
        required += [] if field.default else [str(field.written[0])]
    is_open = getattr(cls, "model_config", {}).get("extra") == "allow"
    return {"type": "object", "properties": properties, "required": required} | (
        {"additionalProperties": {}} if is_open else {}
    )


def _has_serializer(field: Field) -> bool:
    decorated = getattr(getattr(field.owner, "__pydantic_decorators__", None), "field_serializers", {}).values()
    if any({field.name, "*"} & set(one.info.fields) for one in decorated):
        return True
    parts = [field.hint, *getattr(getattr(field.owner, "model_fields", {}).get(field.name), "metadata", [])]
    for part in parts:
        inner = [*get_args(part), getattr(part, "__value__", None), getattr(part, "__supertype__", None)]
        parts.extend(one for one in inner if one not in parts)
    markers = (type(part) for part in parts if hasattr(type(part), "__get_pydantic_core_schema__"))
    return any(not marker.__name__.endswith("Validator") for marker in markers)
