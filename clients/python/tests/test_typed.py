"""How typed events are stored, selected and read."""

import enum
import pickle
from dataclasses import dataclass, make_dataclass, replace
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Annotated, Any
from uuid import UUID

import pydantic
import pytest

from tidemark_client import (
    NOTHING,
    ApiError,
    DecodeError,
    Event,
    NewEvent,
    Observation,
    Position,
    event_type,
    new_event,
    select,
    stored_as,
    tag,
)

KINDS = {"decimal": Decimal, "integer": int, "float": float, "time": datetime, "string": str}
NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)


def dataclass_of(kind):
    return make_dataclass("Held", [("value", kind)])


def model_of(kind):
    return pydantic.create_model("Held", value=(kind, ...))


class Size(enum.Enum):
    LARGE = "L"


class Address(pydantic.BaseModel, strict=True):
    zip_code: str = pydantic.Field(alias="zipCode")
    site: pydantic.HttpUrl
    since: date
    floor: pydantic.RootModel[int]


class Pet(pydantic.BaseModel):
    name: str


class Tame(Pet):
    owner: str


class Plant(pydantic.BaseModel):
    name: str
    secret: str = pydantic.Field("", exclude=True)


@dataclass
class Ordered:
    id: UUID
    price: Decimal
    at: datetime
    size: Size
    labels: frozenset[str]
    address: Address | None

    @property
    def total(self):
        return self.price


@pytest.mark.parametrize("class_of", [dataclass_of, model_of])
def test_values_are_written_and_read_as_in_the_other_languages(typed_vectors, class_of):
    for vector in typed_vectors["values"]:
        kind = KINDS[vector["kind"]]
        event = class_of(kind)(value=getattr(kind, "fromisoformat", kind)(vector["value"]))
        forms = [f'{{"value":{form}}}'.encode() for form in vector["stored"] + vector.get("reads", [])]
        assert new_event(event).data in forms[: len(vector["stored"])]
        assert [select(type(event)).decode(Event("Held", form)) for form in forms] == [event] * len(forms)


def test_a_node_selects_what_the_function_would(client, boundary):
    address = Address(
        zipCode="0042", site="https://example.org/", since=date(2020, 2, 29), floor=pydantic.RootModel[int](2)
    )
    east = NOON.replace(hour=13, tzinfo=timezone(timedelta(hours=5)))
    rows = [("3", east), ("20", NOON), ("20.00000000000000000001", NOON.replace(microsecond=1)), ("100", NOON)]
    orders = [
        Ordered(UUID(int=n), Decimal(price), at, Size.LARGE, frozenset("ab"), address)
        for n, (price, at) in enumerate(rows)
    ]
    client.save(boundary, orders)
    for condition in [
        lambda e: e.price > 20,
        lambda e: e.at > NOON,
        lambda e: e.address.floor.root == 2,
        lambda e: (e.at < NOON) | (e.id == UUID(int=3)),
        lambda e: (e.size == Size.LARGE) & (e.price != 20),
        lambda e: e.address.zip_code.startswith("00") & (e.address.since <= date(2020, 3, 1)),
    ]:
        selected = select(Ordered).where(condition)
        assert [*map(selected.decode, client.read(boundary, selected))] == [*filter(condition, orders)] != []


@pytest.mark.parametrize(
    "condition",
    [
        lambda e: e.prise == 1,
        lambda e: e.total == 1,
        lambda e: e.at.year == 2026,
        lambda e: e.address.zip == "1",
        lambda e: e.price > 1 and e.price < 3,
        lambda e: e.price in (1, 2),
        lambda e: e.price == e.id,
        lambda e: e.address is None,
        lambda e: not e.address,
        lambda e: "a" in e.labels,
        lambda e: e.at > datetime(2026, 1, 1),
        lambda e: e.at > timedelta(1),
        "price=1",
    ],
)
def test_a_condition_that_a_node_cannot_check_is_refused(condition):
    with pytest.raises((TypeError, AttributeError)):
        select(Ordered).where(condition)


@pytest.mark.parametrize(
    ("event", "said"),
    [
        (dataclass_of(int)("1"), "could not be read back"),
        (dataclass_of(float)(Decimal("0.10000000000000000001")), "would change"),
        (dataclass_of(Decimal)(Decimal("NaN")), "finite"),
        (dataclass_of(datetime)(datetime(2026, 1, 1)), "no time zone"),
        (dataclass_of(dict)({1: 1, "1": 2}), "two keys"),
        (model_of(pydantic.SecretStr)(value="s"), "SecretStr"),
        (model_of(Pet)(value=Tame(name="a", owner="b")), "value would change"),
        (model_of(Pet | Plant)(value=Plant(name="a")), "value would change"),
        (model_of(Annotated[datetime, pydantic.PlainSerializer(lambda at: at.date())])(value=NOON), "would change"),
        (model_of(list[Annotated[float, pydantic.PlainSerializer(lambda n: round(n))]])(value=[1.5]), "value.0 would"),
        (Observation("a=1", NOTHING), "not Observation"),
        (Ordered, "not type"),
    ],
)
def test_what_would_not_be_read_back_is_not_written(client, event, said):
    with pytest.raises((TypeError, ValueError), match=said):
        client.save("unused", event)


@pytest.mark.parametrize("class_of", [dataclass_of, model_of])
@pytest.mark.parametrize(
    ("kind", "value"),
    [(Any, [0.1, NOON, (Size.LARGE,), {1: Pet(name="a")}]), (float, 1), (Plant, Plant(name="a", secret="s"))],
)
def test_what_is_equal_by_meaning_or_declared_as_not_stored_is_written(class_of, kind, value):
    new_event(class_of(kind)(value=value))


def test_sets_are_sent_sorted(client, boundary):
    def save(seats):
        free = Observation(event_type("Held") & tag("seat").is_in(seats), NOTHING)
        event = NewEvent("Held", {"seat": 9}, attributes={"row": seats})
        return client.save(boundary, event, observe=iter([free]), key="k")

    first = save(list("abcde"))
    assert save(set("bcade")) == replace(first, already_applied=True)
    with pytest.raises(ApiError) as raised:
        save(list("bcade"))
    assert raised.value.reason == "IDEMPOTENCY_KEY_REUSED"


def test_an_untyped_event_takes_the_same_values(client, boundary):
    client.save(boundary, NewEvent("A", {"price": Decimal("1.10"), "at": NOON}, metadata=dataclass_of(int)(1)))
    [event] = client.read(boundary)
    assert (event.data, event.metadata) == (b'{"price":1.10,"at":"2026-01-31T12:00:00.000000000Z"}', b'{"value":1}')


@pytest.mark.parametrize("class_of", [dataclass_of, model_of])
@pytest.mark.parametrize(("name", "data"), [("Held", b"{}"), ("Held", b"\xff"), ("Other", b'{"value":1}')])
def test_an_event_that_does_not_fit_names_its_position_and_type(class_of, name, data):
    with pytest.raises(DecodeError, match=f"cannot decode the {name} at 13/42") as raised:
        select(class_of(int)).decode(Event(name, data, position=Position(13, 42)))
    copy = pickle.loads(pickle.dumps(raised.value))
    assert (str(copy), copy.position, copy.type) == (str(raised.value), (13, 42), name)


def test_old_versions_are_found_and_upcast(client, boundary):
    @stored_as("Paid", formerly="Payed", upcast=lambda data, _: {"cents": data.get("cents") or data["euros"] * 100})
    @dataclass(slots=True)
    class Payment:
        cents: int

    client.save(boundary, [NewEvent("Payed", {"cents": 20}), NewEvent("Paid", {"euros": 3}), Payment(1)])
    assert client.state(boundary, select(Payment).fold(0, lambda total, e: total + e.cents)) == 321
    assert client.state(boundary, select(Payment).latest()) == Payment(1)
    with pytest.raises(ValueError, match="both stored as Held"):
        select(dataclass_of(int)) | select(model_of(int))
