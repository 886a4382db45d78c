"""Turns the arguments of the driver's protocol into those of the client, and its results back."""

import base64
from dataclasses import asdict
from datetime import UTC, datetime, timedelta
from functools import reduce
from operator import and_
from typing import Any

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message

import tidemark_client as tm

Json = dict[str, Any]


class Refusal(Exception):
    """The error of a deciding function."""


def in_seconds(fields: Json) -> Json:
    """`timeout_ms` becomes `timeout`."""
    return {name.removesuffix("_ms"): value / 1000 if name.endswith("_ms") else value for name, value in fields.items()}


def position(text: str | None) -> tm.Position | None:
    return None if text is None else tm.Position.parse(text)


def query(written: str | list[list[list[str]]]) -> str | tm.Query:
    if isinstance(written, str):
        return written
    return tm.any_of(reduce(and_, (comparison(*tag) for tag in tags)) for tags in written)


def optional_query(written: str | list[list[list[str]]] | None) -> str | tm.Query | None:
    return None if written is None else query(written)


def comparison(name: str, operator: str, value: str, literal: str = "") -> tm.Criterion:
    try:
        key = tm.field(name) if literal else tm.tag(name)
        key, operator = ~key if operator.startswith("not ") else key, operator.removeprefix("not ")
        return key.exists() if operator == "exists" else getattr(key, operator.replace("prefix", "starts_with"))(value)
    except ValueError as error:
        raise tm.ApiError(tm.v1.Error(code=3, reason=tm.v1.INVALID_REQUEST, message=str(error))) from None


def new_event(written: Json) -> tm.NewEvent:
    fields = in_seconds(written)
    if "data_base64" in fields:
        fields["data"] = base64.b64decode(fields.pop("data_base64"))
    if "deliver_at" in fields:
        fields["deliver_at"] = datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=written["deliver_at_ms"])
    return tm.NewEvent(**fields)


def shown_event(event: tm.Event) -> Json:
    shown = {name: getattr(event, name) for name in ["type", "id", "content_type", "attributes", "write_id"]}
    shown |= {"metadata": event.metadata.decode(), "position": str(event.position)}
    try:
        return shown | {"data": event.data.decode()}
    except UnicodeDecodeError:
        return shown | {"data_base64": base64.b64encode(event.data).decode()}


def shown_written(written: tm.Written) -> Json:
    return asdict(written) | {"position": str(written.position), "handles": list(map(str, written.handles))}


def shown_error(error: Exception) -> Json:
    shown: Json
    match error:
        case tm.ApiError():
            detail = None if error.detail is None else shown_value(error.detail)
            shown = {"kind": "api", "reason": error.reason, "code": error.code.value[0], "detail": detail}
        case tm.OutcomeUnknownError():
            shown = {"kind": "outcome_unknown", "key": error.key}
        case tm.UnavailableError():
            shown = {"kind": "unavailable", "last": error.last and shown_error(error.last)}
        case tm.ContendedError():
            shown = {"kind": "contended", "attempts": error.attempts}
        case tm.TooManyEventsError():
            shown = {"kind": "too_many_events"}
        case tm.ClosedError():
            shown = {"kind": "closed"}
        case Refusal():
            shown = {"kind": "refused"}
        case _:
            return {"kind": "unsupported", "message": repr(error)}
    return shown | {"message": str(error)}


def shown_value(value: Any, field: Any = None) -> Any:
    if isinstance(value, tm.v1.Position):
        return str(tm.Position(value.commit_position, value.prepare_position))
    if isinstance(value, Message):
        return {field.name: shown_value(getattr(value, field.name), field) for field in value.DESCRIPTOR.fields}
    if field.type == FieldDescriptor.TYPE_UINT64:
        return str(value)
    return value if isinstance(value, str | int) else list(value)
