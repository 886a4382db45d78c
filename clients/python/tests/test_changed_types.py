"""Upcasts, and names that differ between the code and the stored events."""

import json
from dataclasses import dataclass, field, make_dataclass, replace
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum
from itertools import product
from typing import Annotated

import pydantic
import pytest
from pydantic.alias_generators import to_camel

from tidemark_client import (
    NOTHING,
    START,
    ApiError,
    Cached,
    Formerly,
    Group,
    NewEvent,
    Observation,
    Position,
    new_event,
    select,
    stored_as,
    v1,
)


def price_set(upcast):
    cls = make_dataclass("PriceSet", [("cents", int), ("currency", str)])
    return stored_as(formerly="PriceSetV1", upcast=upcast)(cls)


@pytest.mark.parametrize(
    ("upcast", "problem"),
    [
        (lambda data, _: data | {"currency": "EUR"}, "currency would change"),
        (lambda data, _: {"cents": data["euros"] * 100, "currency": "EUR"}, "KeyError: 'euros'"),
    ],
)
def test_an_event_that_its_upcast_would_change_is_not_saved(client, boundary, upcast, problem):
    with pytest.raises(ValueError, match=f"its upcast must leave current events as they are: {problem}"):
        client.save(boundary, price_set(upcast)(700, "USD"))
    assert client.count(boundary) == 0


@pytest.mark.parametrize(
    "is_old",
    [
        lambda stored: stored.type == "PriceSetV1",
        lambda stored: b"2" not in stored.metadata,
        lambda stored: stored.attributes.get("version") != [2],
        lambda stored: stored.position < Position(1, 1),
        lambda stored: stored.appended_at < datetime(2020, 1, 1, tzinfo=UTC),
    ],
)
def test_an_upcast_may_tell_old_events_by_anything_that_is_stored(client, boundary, is_old):
    cls = price_set(lambda data, stored: data | {"currency": "EUR"} if is_old(stored) else data)
    client.save(boundary, replace(new_event(cls(700, "USD")), metadata={"version": 2}, attributes={"version": 2}))
    assert client.state(boundary, select(cls).latest()) == cls(700, "USD")


@dataclass
class Address:
    town: str | None = field(default=None, metadata={"stored_as": "city"})


@dataclass
class Registered:
    patient: str = field(metadata={"stored_as": "pid"})
    email: str | None = field(default=None, metadata={"stored_as": "mail"})
    homes: list[Address] = field(default_factory=list, metadata={"stored_as": "addresses"})


@dataclass
class Invited:
    patient: str
    email: str | None = None


@dataclass
class Billed:
    patient: str
    mail: bool


def test_an_erasure_takes_the_names_of_the_code_and_warns_of_others(client, boundary):
    client.save(boundary, [Registered("p-1", "ann@example.org", [Address("Kiel")]), Invited("p-1", "ann@example.org")])
    person = select(Registered, Invited).where(lambda e: e.patient == "p-1")
    plan = client.erase(boundary, person, fields=["email", "homes.town", "phone"])
    [warning] = plan.report.coded_warnings
    assert (warning.code, warning.subject) == (v1.WARNING_CODE_FIELD_NOT_FOUND, "phone")
    assert list(plan.report.warnings) == [warning.message]
    client.erase(boundary, person, fields=["email", "homes.town", "phone"], confirm=plan.erasure.id)
    assert [person.decode(event) for event in client.read(boundary)] == [
        Registered("p-1", None, [Address()]),
        Invited("p-1"),
    ]
    with pytest.raises(TypeError, match="email may mean two fields, because mail is stored as mail"):
        client.erase(boundary, select(Registered, Billed), fields="email")


def test_an_order_key_and_an_index_take_the_names_of_the_code(client, boundary):
    index = client.create_index(boundary, "towns", "patient", "homes.town", "@type", where=select(Registered))
    assert [one.json_key for one in index.definition.fields] == ["pid", "addresses.city", "__eventType"]
    client.save(boundary, Registered("p-1"))
    worker = client.worker(boundary, "mail", create=Group(query=select(Registered), after=START, ordered_by="patient"))
    worker.run(lambda _: worker.stop())
    [group] = client.call("Groups.ListGroups", v1.ListGroupsRequest(boundary=boundary)).groups
    assert group.definition.ordered_by == "pid"
    with pytest.raises(TypeError, match="store patient as patient and pid"):
        client.worker(boundary, "both", create=Group(query=select(Registered, Invited), ordered_by="patient"))


class Line(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(alias_generator=to_camel, populate_by_name=True)
    item_id: str


class Ordered(pydantic.BaseModel):
    model_config = Line.model_config
    order_id: str
    lines: list[Line] = []


def test_populate_by_name_is_no_rename_and_still_finds_what_it_reads(tidemark, caplog):
    client, boundary = tidemark.client, tidemark.boundary
    client.save(boundary, NewEvent("Ordered", {"order_id": "o-1", "lines": [{"item_id": "i-0"}]}))
    tidemark.strict(Ordered)
    [declared] = client.call("EventTypes.ListSchemas", v1.ListSchemasRequest(boundary=boundary)).schemas
    assert "formerly" not in declared.schema
    assert json.loads(declared.schema)["required"] == ["orderId"]
    assert json.loads(declared.schema)["properties"]["order_id"]["x-alias-of"] == "orderId"
    orders = select(Ordered).where(lambda e: e.order_id == "o-1")
    client.ensure_indexes(boundary, orders)
    again = orders.latest().decide(lambda last: Ordered(order_id=last.order_id, lines=[Line(item_id="i-1")]))
    client.execute(boundary, again)
    assert (client.count(boundary, orders), caplog.records) == (2, [])
    for name in ("lines.item_id", "lines.itemId"):
        assert client.erase(boundary, orders, fields=name).erasure.events == 2


class Home(pydantic.BaseModel):
    model_config = Line.model_config
    post_code: str | None = None
    street: str | None = pydantic.Field(None, alias="town")
    town: str | None = pydantic.Field(None, alias="city")


class Settled(pydantic.BaseModel):
    model_config = Line.model_config
    main_home: Home


@pytest.mark.parametrize("home", ["mainHome", "main_home"])
def test_a_strict_boundary_refuses_a_value_that_the_model_cannot_read_under_a_name_in_the_code(tidemark, home):
    tidemark.strict(Settled)
    with pytest.raises(ApiError, match="post_code"):
        tidemark.client.save(tidemark.boundary, NewEvent("Settled", {"mainHome": {}, home: {"post_code": 5}}))


@pytest.mark.parametrize("name", ["main_home.post_code", "mainHome.post_code"])
def test_a_strict_boundary_refuses_a_raw_condition_on_a_name_in_the_code(tidemark, name):
    tidemark.strict(Settled)
    event = Settled(main_home=Home(post_code="LS1"))
    tidemark.client.save(tidemark.boundary, event)
    with pytest.raises(ApiError, match=r"misses the events with mainHome\.postCode of Settled"):
        tidemark.client.save(tidemark.boundary, event, observe=Observation(f"@type=Settled and {name}=LS1", NOTHING))


@pytest.mark.parametrize(
    "test",
    [
        lambda e: e.main_home.post_code == "LS1",
        lambda e: e.main_home.post_code != "LS1",
        lambda e: e.main_home.post_code > "LS1",
        lambda e: e.main_home.post_code == None,  # noqa: E711
        lambda e: e.main_home.post_code != None,  # noqa: E711
        lambda e: e.main_home.town == "Leeds",
    ],
)
def test_a_strict_boundary_accepts_the_selections_that_compare_both_names(tidemark, test):
    tidemark.strict(Settled)
    settle = select(Settled).where(test).latest().decide(lambda _: Settled(main_home=Home(post_code="LS1")))
    for _ in range(2):
        assert tidemark.client.execute(tidemark.boundary, settle).written


@pytest.mark.parametrize("name", ["main_home.post_code", "mainHome.postCode"])
def test_an_erasure_reaches_each_mixture_of_spellings_that_populate_by_name_reads(client, boundary, name):
    """An erasure sent a path only wholly in aliases and wholly in names of the code, and so left mixed ones stored."""
    spellings = product(["main_home", "mainHome"], ["post_code", "postCode"])
    client.save(boundary, [NewEvent("Settled", {home: {code: "LS9 9ZZ"}}) for home, code in spellings])
    settled = select(Settled)
    plan = client.erase(boundary, settled, fields=name)
    assert list(plan.report.warnings) == []
    client.erase(boundary, settled, fields=name, confirm=plan.erasure.id)
    assert [settled.decode(event).main_home.post_code for event in client.read(boundary)] == [None] * 4


def test_an_erasure_spares_a_field_whose_alias_is_the_name_of_the_erased_one(client, boundary):
    client.save(boundary, NewEvent("Settled", {"mainHome": {"town": "Mill Lane", "city": "Leeds"}}))
    plan = client.erase(boundary, select(Settled), fields="main_home.town")
    client.erase(boundary, select(Settled), fields="main_home.town", confirm=plan.erasure.id)
    assert [event.json() for event in client.read(boundary)] == [{"mainHome": {"town": "Mill Lane"}}]


def test_an_erasure_is_refused_if_a_mixture_of_spellings_is_a_field_of_another_class(client, boundary):
    depot = make_dataclass("Depot", [("zone", str, field(metadata={"stored_as": "postCode"}))])
    assigned = make_dataclass("Assigned", [("main_home", depot)])
    with pytest.raises(TypeError, match=r"two fields, because main_home\.zone is stored as main_home\.postCode"):
        client.erase(boundary, select(Settled, assigned), fields="main_home.post_code")

    home = make_dataclass("Home", [("post_code", str)])
    left = make_dataclass("Left", [("main_home", home)])
    client.save(boundary, [Settled(main_home=Home(post_code="LS1 1AA")), left(home("LS9 9ZZ"))])
    assert client.erase(boundary, select(Settled, left), fields="main_home.post_code").erasure.events == 2


class Linked(pydantic.BaseModel):
    profile: str | None = pydantic.Field(None, alias="@id")
    email: str | None = pydantic.Field(None, alias="E-Mail Address")


@dataclass
class Moved:
    homes: dict[str, Address]


def test_an_erasure_translates_odd_names_and_those_below_a_mapping_and_keeps_attributes_covered(client, boundary):
    linked = Linked.model_validate({"@id": "ann", "E-Mail Address": "ann@example.org"})
    client.save(boundary, [new_event(linked, id="e-1", attributes={"email": "a"}), Moved({"main": Address("Kiel")})])
    everything, fields = select(Linked, Moved), ["profile", "email", "homes.main.town"]
    plan = client.erase(boundary, everything, fields=fields)
    assert list(plan.report.warnings) == []
    client.erase(boundary, everything, fields=fields, confirm=plan.erasure.id)
    first, second = client.read(boundary)
    assert (first.id, first.attributes, first.json(), second.json()) == ("e-1", {}, {}, {"homes": {"main": {}}})


Ward = Enum("Ward", {"NORTH": "north", "SOUTH": "south"})


@pytest.mark.parametrize("keys", [list(Ward), [1, 2], [date(2099, 3, 1), date(2099, 3, 2)]])
def test_a_cached_state_may_have_keys_that_are_no_strings(client, boundary, caplog, keys):
    admitted, folded = make_dataclass("Admitted", [("key", type(keys[0]))]), []

    def count(counts, event):
        folded.append(event)
        return counts | {event.key: counts[event.key] + 1}

    client.save(boundary, [admitted(keys[0])] * 2)
    cached = Cached("admissions", 1, state_type=dict[type(keys[0]), int])
    for order in (keys, keys[::-1]):
        state = client.state(boundary, select(admitted).fold(dict.fromkeys(order, 0), count, cached))
        assert state == {keys[0]: 2, keys[1]: 0}
    assert (len(folded), caplog.records) == (2, [])


@pytest.mark.parametrize("amount", [Decimal("0.10"), 0.5, 2])
def test_a_cached_sum_may_begin_with_0(client, boundary, caplog, amount):
    paid, folded = make_dataclass("Paid", [("amount", type(amount))]), []
    total = select(paid).fold(0, lambda total, e: folded.append(e) or total + e.amount, Cached("total", 1))
    for count in (1, 2, 3):
        client.save(boundary, paid(amount))
        assert repr(client.state(boundary, total)) == repr(count * amount)
    assert (len(folded), caplog.records) == (3, [])


@pytest.mark.parametrize(
    ("before", "after", "subject"),
    [
        (str, Ward, "the allowed values"),
        (str | None, str, "null"),
        (list[str] | None, list[str], "null"),
        (float, int, "the range and the precision"),
    ],
)
def test_a_declaration_names_a_field_that_another_release_may_not_decode(tidemark, caplog, before, after, subject):
    tidemark.strict(make_dataclass("Ordered", [("shipping", before)]))
    tidemark.client.declare(tidemark.boundary, make_dataclass("Ordered", [("shipping", after)]))
    assert f"disagree about {subject} in shipping" in caplog.text


type Buyer = Annotated[str, Formerly("client")]
type Renamed[T] = Annotated[T, Formerly("client")]
type Maybe[T] = T | None


@pytest.mark.parametrize("hint", [Buyer, Buyer | None, Renamed[str], Maybe[Buyer], Maybe[Maybe[Buyer]]], ids=str)
def test_a_former_name_within_a_type_alias_counts(client, boundary, hint):
    client.save(boundary, NewEvent("Sold", {"client": "ann"}))
    as_dataclass = make_dataclass("Sold", [("customer", hint, "")])
    as_model = pydantic.create_model("Sold", customer=(hint, ""))
    for sold in (as_dataclass, as_model):
        anns = select(sold).where(lambda event: event.customer == "ann")
        assert client.state(boundary, anns.fold([], lambda seen, event: [*seen, event.customer])) == ["ann"]


type Many[T] = list[T]
type Tree = int | Many[Tree]


def test_an_alias_may_be_its_own_argument(client, boundary):
    client.save(boundary, NewEvent("Grown", {"tree": [1, [2]]}))
    grown = select(pydantic.create_model("Grown", tree=(Tree, ...)))
    assert [grown.decode(event).tree for event in client.read(boundary)] == [[1, [2]]]
