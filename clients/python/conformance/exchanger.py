"""The program that `scripts/check/exchange/exchangers.py` describes: `exchanger.py python|pydantic`."""

import json
import operator
import os
import sys
from collections.abc import Callable
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any
from uuid import UUID

import pydantic
from seeded_faults import plant

from tidemark_client import Client, Event, Formerly, Options, Selection, Timespan, select, stored_as

USES_PYDANTIC = sys.argv[1] == "pydantic"
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
MICROSECOND = timedelta(microseconds=1)
COMPARISONS = {"eq": operator.eq, "ne": operator.ne, "gt": operator.gt, "gte": operator.ge, "lte": operator.le}


class Speed(Enum):
    STANDARD = "STANDARD"
    EXPRESS = "EXPRESS"


@dataclass
class Kind:
    cls: Any
    parse: Callable[[Any], Any] = str
    show: Callable[[Any], Any] = str
    name: str = "datum"
    """Of the field in the code."""


def record(name: str, **fields: tuple[Any, ...]) -> Any:
    """Each field has its type, and perhaps a default."""
    if USES_PYDANTIC:
        specified: dict[str, Any] = {key: (*spec, ...)[:2] for key, spec in fields.items()}
        return pydantic.create_model(name, **specified)
    listed: list[Any] = [(key, *spec) for key, spec in fields.items()]
    return make_dataclass(name, listed)


def sample(**fields: tuple[Any, ...]) -> Any:
    return record("Sample", serial=(int,), **fields)


def plain(hint: Any, parse: Callable[[Any], Any], show: Callable[[Any], Any] = str) -> Kind:
    return Kind(sample(datum=(hint,)), parse, show)


def optional(hint: Any, parse: Callable[[Any], Any], show: Callable[[Any], Any] = str) -> Kind:
    return Kind(sample(datum=(hint | None, None)), parse, show)


def parse_time(nanoseconds: str) -> datetime:
    return EPOCH + int(nanoseconds) // 1000 * MICROSECOND


def show_time(time: datetime) -> str:
    return show_duration(time - EPOCH)


def show_duration(duration: timedelta) -> str:
    return str(duration // MICROSECOND * 1000)


def in_cents(data: dict[str, Any], stored: Event) -> dict[str, Any]:
    return data | {"datum": data["datum"] * 100} if stored.type == "SampleV1" else data


Address = record("Address", city=(str,), zip=(int,))
STORED_AS_DATUM = pydantic.Field(alias="datum") if USES_PYDANTIC else field(metadata={"stored_as": "datum"})

KINDS = {
    "boolean": plain(bool, json.loads, json.dumps),
    **dict.fromkeys(["int32", "int64", "uint64"], plain(int, int)),
    "float": plain(float, float, repr),
    "decimal": plain(Decimal, Decimal),
    "string": plain(str, str),
    "enum": plain(Speed, Speed, lambda speed: speed.name),
    "uuid": plain(UUID, UUID),
    "date": plain(date, date.fromisoformat),
    "time": plain(datetime, parse_time, show_time),
    "duration": plain(Timespan, lambda text: Timespan(microseconds=int(text) // 1000), show_duration),
    "bytes": plain(pydantic.Base64Bytes if USES_PYDANTIC else bytes, bytes.fromhex, bytes.hex),
    "optional_string": optional(str, str),
    "optional_int64": optional(int, int),
    "optional_time": optional(datetime, parse_time, show_time),
    "list": plain(list[str], list, list),
    "map": plain(
        dict[str, int],
        lambda entries: {key: int(number) for key, number in entries.items()},
        lambda entries: {key: str(number) for key, number in entries.items()},
    ),
    "nested": plain(
        Address,
        lambda parts: Address(city=parts["city"], zip=int(parts["zip"])),
        lambda address: {"city": address.city, "zip": str(address.zip)},
    ),
    "without_field": Kind(sample(), name=""),
    "with_default": Kind(sample(datum=(int, 0)), int),
    "renamed_in_code": Kind(sample(label=(str, STORED_AS_DATUM)), name="label"),
    "readers_first": Kind(stored_as(formerly="Specimen")(sample(datum=(Annotated[str, Formerly("label")],)))),
    "renamed": Kind(
        stored_as("Specimen", formerly="Sample")(sample(label=(Annotated[str, Formerly("datum")],))), name="label"
    ),
    "euros": Kind(stored_as("SampleV1")(sample(datum=(int,))), int),
    "upcast": Kind(stored_as(formerly="SampleV1", upcast=in_cents)(sample(datum=(int,))), int),
}


def write(client: Client, kind: Kind, boundary: str, serial: int, value: Any) -> None:
    fields = {kind.name: None if value is None else kind.parse(value)} if kind.name else {}
    # The constructor of a model takes the input of its validators, such as base64, and not its values.
    create = kind.cls.model_construct if USES_PYDANTIC else kind.cls
    client.save(boundary, create(serial=serial, **fields))


def read(client: Client, kind: Kind, boundary: str, serial: int, comparisons: list[str]) -> dict[str, Any]:
    own: Selection[Any] = select(kind.cls).where(lambda e: e.serial == serial)
    value = getattr(client.state(boundary, own.latest()), kind.name) if kind.name else None

    def matches(compare: Callable[[Any, Any], Any]) -> bool | None:
        try:
            selection = own.where(lambda e: compare(getattr(e, kind.name), value))
        except TypeError:
            return None
        return client.state(boundary, selection.latest()) is not None

    found = {name: matches(COMPARISONS[name]) for name in comparisons}
    return {"value": None if value is None else kind.show(value), "matches": found}


def answer(client: Client, do: str, kind: str, boundary: str, **arguments: Any) -> dict[str, Any]:
    if do == "read":
        return read(client, KINDS[kind], boundary, **arguments)
    if do == "check":
        findings = client.check(boundary, select(KINDS[kind].cls))
        return {"undecodable": sum(finding.events for finding in findings if not finding.field)}
    if do == "write":
        write(client, KINDS[kind], boundary, **arguments)
    else:
        client.declare(boundary, KINDS[kind].cls)
    return {}


if __name__ == "__main__":
    plant(os.environ.get("SEEDED_FAULT", ""))
    with Client(Options.from_environment()) as connected:
        for line in sys.stdin:
            try:
                result = answer(connected, **json.loads(line))
            except Exception as error:
                result = {"error": f"{type(error).__name__}: {error}"}
            print(json.dumps(result), flush=True)
