import json
from contextlib import suppress
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, Flag
from typing import Annotated, Any, Literal, NamedTuple, NotRequired, TypedDict
from uuid import UUID, uuid4

import pydantic
import pytest

from tidemark_client import ApiError, DecodeError, Event, Formerly, NewEvent, new_event, select, stored_as, tag, v1
from tidemark_client._json import from_json
from tidemark_client._schemas import _message
from tidemark_client._stored_forms import unpinned


@dataclass
class Line:
    sku: str
    parts: list[Line] = field(default_factory=list)


@stored_as(formerly="Credited")
@dataclass
class Earned:
    account: Annotated[str, Formerly("owner")]
    amount: Decimal
    currency: str
    note: str | None = None
    lines: list[Line] | None = None


@stored_as("Earned", formerly="Credited")
class EarnedModel(pydantic.BaseModel):
    account: str = pydantic.Field(validation_alias=pydantic.AliasChoices("account", "owner"))
    amount: Decimal
    currency: str
    note: str | None = None
    lines: list[Line] | None = None


@pytest.mark.parametrize("cls", [Earned, EarnedModel])
def test_the_shared_schemas(tidemark, typed_vectors, cls):
    client, boundary, vectors = tidemark.client, tidemark.boundary, typed_vectors["schemas"]
    client.save(boundary, [NewEvent("Earned", data) for data in vectors["stored"]])
    events = select(cls).where(lambda e: (e.account == "c") & (e.amount == 1) & (e.currency == "EUR") & (e.note == "x"))
    findings = client.check(boundary, events.latest().map(bool), events)
    assert [finding.message.split(". ")[0] for finding in findings] == vectors["findings"]

    tidemark.strict(cls, attributes=["tenant"])
    assert [(one.number, one.is_new) for one in client.declare(boundary, cls, attributes=["tenant"])] == [(1, False)]
    for misfit in vectors["misfits"]:
        with pytest.raises(ApiError, match=misfit["why"]):
            client.save(boundary, NewEvent("Earned", misfit["data"]))
    event = cls(account="c", amount=Decimal("1.50"), currency="EUR")
    tidemark.when(events.where(tag("tenant").eq("t")).latest().decide(lambda _: event)).then_saves(event)
    tidemark.when(events.where(tag("tenat").eq("t")).latest().decide(lambda _: event)).then_raises(
        ApiError, "mean tenant?"
    )


Status = Enum("Status", {"OPEN": "Open", "PAID": "Paid"})
Rights = Flag("Rights", "READ WRITE")


class Mixed(pydantic.BaseModel):
    id: UUID = pydantic.Field(default_factory=uuid4, alias="ID")
    status: Status | None = Status.PAID
    rights: Rights = Rights.READ | Rights.WRITE
    kind: Literal["a", 1] = 1
    at: pydantic.AwareDatetime = datetime(2026, 1, 1, tzinfo=UTC)
    wait: timedelta = timedelta(days=1)
    by_day: dict[int, float] = {1: 1e300}
    pair: tuple[int, str] = (1, "a")
    line: Line = Line("a", [Line("b")])
    root: pydantic.RootModel[frozenset[int]] = pydantic.RootModel[frozenset[int]]({1})
    free: Any = None
    quoted: list[Annotated[Decimal, pydantic.PlainSerializer(str)]] = [Decimal(1)]
    marked: Annotated[int, pydantic.PlainSerializer(str)] = 1
    count: int = 1

    @pydantic.field_serializer("count")
    def _as_string(self, count):
        return str(count)


def test_what_is_stored_fits(tidemark):
    tidemark.strict(Mixed).given(Mixed(), Mixed(status=None))
    slip = select(Mixed).where(tag("status").eq("Payed")).latest()
    tidemark.when(slip.decide(lambda _: Mixed())).then_raises(ApiError, "did you mean Paid?")


def test_a_retired_schema_is_warned_of(client, boundary, caplog):
    client.declare(boundary, Mixed)
    client.call("EventTypes.RetireSchema", v1.RetireSchemaRequest(boundary=boundary, event_type="Mixed", number=1))
    assert client.declare(boundary, Mixed)[0].retired
    assert "schema 1 of Mixed" in caplog.text


class Closed(pydantic.BaseModel, extra="forbid"):
    n: int


class Keyed(TypedDict):
    n: int
    other: "NotRequired[datetime]"  # noqa: UP037 - In a string, the class itself does not see the marker.


class Pair(NamedTuple):
    n: int
    name: str


HINTS = [int, float, Decimal, datetime, date, time, timedelta, UUID, Literal[1, 2], datetime | None, list[datetime]]
HINTS += [tuple[int, int] | None, tuple[int], dict[int, int], dict[date, int], dict[str, datetime], dict, Closed]
HINTS += [Keyed, Pair | None]
LIMITED = [Annotated[int, pydantic.Field(gt=0, le=255)], Annotated[str, pydantic.Field(min_length=1, max_length=2)]]


@pytest.mark.parametrize(
    "cls",
    [make_dataclass("Held", [("value", hint)]) for hint in HINTS]
    + [pydantic.create_model("Held", value=(hint, ...)) for hint in [int, bytes, datetime, timedelta, *LIMITED]],
    ids=lambda cls: str(cls.__annotations__["value"]),
)
def test_what_fits_is_decoded_unchanged_and_what_is_written_fits(tidemark, typed_vectors, cls):
    """A time with three decimals once fitted, and no comparison found it. The schema of then must not excuse it."""
    client, boundary = tidemark.client, tidemark.boundary
    earlier = v1.EventTypeSchema(event_type="Held", schema=json.dumps(unpinned(json.loads(_message(cls, []).schema))))
    client.call("EventTypes.DeclareSchemas", v1.DeclareSchemasRequest(boundary=boundary, schemas=[earlier]))
    tidemark.strict(cls)

    def fitting(texts):
        events = [v1.EventToSave(event_id="1", event_type="Held", data=text) for text in texts]
        response = client.call("EventTypes.ValidateEvents", v1.ValidateEventsRequest(boundary=boundary, events=events))
        return set(texts) - {texts[one.index] for one in response.refused}

    given, written = [f'{{"value":{form}}}'.encode() for form in typed_vectors["forms"]], {}
    for text in given:
        with suppress(DecodeError, TypeError, ValueError):
            written[text] = new_event(select(cls).decode(Event("Held", text))).data
    assert fitting(list(written.values())) == set(written.values())
    for text in fitting(given):
        assert text in written
        assert cls.__annotations__["value"] is float or from_json(written[text]) == from_json(text)


def test_an_older_schema_excuses_neither_a_new_field_nor_its_former_name(tidemark):
    first = make_dataclass("Booked", [("room", str)])
    second = make_dataclass("Booked", [("room", str), ("currency", Annotated[str, Formerly("unit")], "EUR")])
    tidemark.strict(first).strict(second).given(first("a"), second("a"))
    for name in "currency", "unit":
        with pytest.raises(ApiError, match=f"/{name} is not a string"):
            tidemark.given(NewEvent("Booked", {"room": "a", name: 978}))


def test_a_field_is_widened_once_its_narrow_schema_is_retired(tidemark):
    first, second = (make_dataclass("Booked", [("guests", hint)]) for hint in (int, Decimal))
    tidemark.strict(first).strict(second).given(first(1), second(Decimal(2)))
    with pytest.raises(ApiError, match="/guests is not an integer in schema 1"):
        tidemark.given(second(Decimal("1.5")))
    request = v1.RetireSchemaRequest(boundary=tidemark.boundary, event_type="Booked", number=1)
    tidemark.client.call("EventTypes.RetireSchema", request)
    tidemark.given(second(Decimal("1.5")))


def test_selections_of_types_that_differ_pass(tidemark):
    @dataclass
    class Spent:
        account: str
        kind: Literal["b"]

    tidemark.strict(Earned, Mixed, Spent).given(Spent("a", "b"), Earned("a", Decimal(1), "EUR"))
    for events in [
        select(Earned, Spent).where(lambda e: e.account == "a"),
        select(Mixed, Spent).where(lambda e: e.kind != "b"),
        select(Mixed, Spent).where(tag("kind").eq("b") & tag("account").eq("a")),
        select(Mixed).where(lambda e: e.at >= date(2026, 1, 1)).where(tag("pair").eq(1)),
    ]:
        models = events.latest() + events.fold(0, lambda count, _: count + 1)
        assert tidemark.client.execute(tidemark.boundary, models.decide(lambda *_: Mixed())).written
