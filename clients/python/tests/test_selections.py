"""A selection is refused, or matches exactly the events whose decoded value satisfies it."""

import enum
import operator
import random
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from functools import reduce
from typing import Annotated, Any, Literal
from uuid import UUID, uuid4

import pydantic
import pytest
from pydantic import AfterValidator, AliasChoices, BeforeValidator, Field, PlainSerializer

from tidemark_client import (
    Cached,
    DecodeError,
    Event,
    Formerly,
    NewEvent,
    Timespan,
    event_type,
    new_event,
    select,
    stored_as,
    tag,
    v1,
)
from tidemark_client._json import from_json, to_json
from tidemark_client._query import query_message

OPERATORS = {name: getattr(operator, name[0] + name[-1]) for name in ["eq", "ne", "gt", "gte", "lt", "lte"]}
NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)
DAYS = [date(2026, 1, 31), date(2026, 2, 1), date(2027, 1, 2)]

Cents = Annotated[
    Decimal,
    PlainSerializer(lambda euros: int(euros * 100)),
    BeforeValidator(lambda value: Decimal(value) / 100 if isinstance(value, int) else value),
]
Day = Annotated[
    date,
    PlainSerializer(lambda day: f"{day:%d.%m.%Y}"),
    BeforeValidator(lambda value: datetime.strptime(value, "%d.%m.%Y").date() if isinstance(value, str) else value),
]


class Size(enum.Enum):
    SMALL = "s"
    LARGE = "l"


class Tier(enum.IntEnum):
    BASIC = 2
    GOLD = 10


@dataclass(frozen=True)
class Place:
    zip: str
    city: Annotated[str, Formerly("town")] = "Oslo"


@stored_as(formerly="Purchased")
@dataclass
class Sold:
    customer: Annotated[str, Formerly("client", "buyer")]
    home: Place | None = None
    to: Annotated[Place, Formerly("target")] = Place("1", "Rome")
    count: int = 1
    note: str | None = None
    label: str | None = "a"
    size: Size = Size.SMALL
    tier: Tier = Tier.BASIC
    price: Decimal = Decimal(2)
    code: int | str = 10
    is_test: bool = False
    at: datetime = NOON


class Account(pydantic.BaseModel, frozen=True):
    number: int

    @pydantic.model_serializer
    def write(self):
        return f"no-{self.number}"

    @pydantic.model_validator(mode="before")
    @classmethod
    def read(cls, data):
        return {"number": data[3:]} if isinstance(data, str) else data


class Door(pydantic.BaseModel, frozen=True):
    floor: int = Field(0, alias="level")
    bell: str


class Billed(pydantic.BaseModel, extra="forbid"):
    customer: str = Field(validation_alias=AliasChoices("who", "client"), serialization_alias="who")
    price: Cents = Decimal("2.00")
    day: Day = DAYS[0]
    account: Account = Account(number=1)
    door: Annotated[Door | None, Formerly("gate")] = None
    count: Annotated[int, Formerly("n")] = Field(default_factory=lambda: 1)
    size: Size = Size.LARGE
    note: str | None = None

    @pydantic.field_serializer("size")
    def by_name(self, size):
        return size.name

    @pydantic.field_validator("size", mode="before")
    @classmethod
    def of_name(cls, size):
        return Size[size] if isinstance(size, str) else size


TEXTS, COUNTS, PRICES = ["a", "ab", "b", ""], [0, 1, 2, 10], [Decimal("0.5"), Decimal(2), Decimal(10)]
PLACES = [Place("1"), Place("1", "Rome"), Place("2", "Rome")]
DOORS = [Door(bell="a"), Door(level=2, bell="a"), Door(level=2, bell="b")]
VALUES = {
    Sold: {
        **{"customer": TEXTS, "count": COUNTS, "note": [*TEXTS, None], "label": [*TEXTS, None], "price": PRICES},
        **{"size": list(Size), "tier": list(Tier), "code": [10, "10", "a", 2], "is_test": [False, True]},
        **{"at": [NOON, NOON.replace(hour=9)], "home": [*PLACES, None], "to": PLACES},
        **{f"{place}.city": ["Oslo", "Rome"] for place in ["home", "to"]},
        **{f"{place}.zip": ["1", "2"] for place in ["home", "to"]},
    },
    Billed: {
        **{"customer": TEXTS, "price": PRICES, "day": DAYS, "account": [Account(number=n) for n in [1, 2]]},
        **{"door": [*DOORS, None], "count": COUNTS, "size": list(Size), "note": [*TEXTS, None]},
        **{"door.floor": [0, 2], "door.bell": ["a", "b"]},
    },
}
FORMER = {"customer": ["client", "buyer"], "to": ["target"], "city": ["town"], "who": ["client"], "door": ["gate"]}


def aged(data, draw):
    """As some release may have written it."""
    old = {}
    for key, value in data.items():
        value = aged(value, draw) if isinstance(value, dict) else value
        for name in [key, *FORMER.get(key, [])]:
            if draw.random() < (0.6 if name == key else 0.5):
                old[name] = value if name == key or draw.random() < 0.7 or not isinstance(value, str) else "b"
            elif name == key and key in FORMER and draw.random() < 0.3:
                old[name] = None
    return old


def condition_of(values, draw, depth=0):
    """For the placeholder, and for a decoded event."""
    if depth < 2 and draw.random() < 0.4:
        (a, holds_a), (b, holds_b) = (condition_of(values, draw, depth + 1) for _ in range(2))
        return draw.choice(
            [
                (lambda e: a(e) & b(e), lambda e: holds_a(e) and holds_b(e)),
                (lambda e: a(e) | b(e), lambda e: holds_a(e) or holds_b(e)),
                (lambda e: ~a(e), lambda e: not holds_a(e)),
            ]
        )
    path = draw.choice(list(values))
    value = draw.choice(values[path])
    compares = [operator.eq, operator.ne] * 2
    if isinstance(value, str | int | Decimal | date):
        compares += [*OPERATORS.values(), *[lambda one, text: one.startswith(text)] * (value in ("a", "Rome"))]
    compare = draw.choice(compares)

    def holds(event):
        found = reduce(lambda parent, name: getattr(parent, name, None), path.split("."), event)
        return (found is not None or compare in (operator.eq, operator.ne)) and compare(found, value)

    return lambda e: compare(operator.attrgetter(path)(e), value), holds


def matches(client, boundary, selection):
    return [int(event.id) for event in client.read(boundary, selection)]


@pytest.mark.parametrize("cls", VALUES)
def test_a_selection_is_refused_or_exact(client, boundary, tidemark, cls):
    draw, values, events = random.Random(1), VALUES[cls], {}
    while len(events) < 80:
        fields = {name: draw.choice(some) for name, some in values.items() if "." not in name}
        data = from_json(new_event(cls(**fields) if cls is Sold else cls.model_construct(**fields)).data)
        name = draw.choice(["Sold", "Purchased"]) if cls is Sold else "Billed"
        event = NewEvent(name, aged(data, draw) if draw.random() < 0.8 else data, id=str(len(events)))
        try:
            events[event.id] = event, select(cls).decode(Event(name, to_json(event.data)))
        except DecodeError:
            continue
    client.save(boundary, [event for event, _ in events.values()])
    strict, accepted = tidemark.strict(cls), 0
    for number in range(120):
        condition, holds = condition_of(values, draw)
        try:
            selection = select(cls).where(condition)
        except TypeError, ValueError:
            continue
        accepted += 1
        expected = [int(id) for id, (_, decoded) in events.items() if holds(decoded)]
        assert matches(client, boundary, selection) == expected, (number, selection)
        request = v1.ExplainQueryRequest(boundary=strict.boundary, query=query_message(selection))
        assert not strict.client.call("EventStore.ExplainQuery", request).schema_warning, (number, selection)
    assert accepted > 80


@dataclass
class Bought:
    customer: Annotated[str, Formerly("client")]
    shop: str = "main"
    count: int = 1
    note: str | None = None


class BoughtModel(pydantic.BaseModel):
    customer: str = Field(validation_alias=AliasChoices("customer", "client"))
    shop: str = "main"
    count: int = 1
    note: str | None = None


@pytest.mark.parametrize("cls", [Bought, BoughtModel])
def test_the_shared_selections(client, boundary, typed_vectors, cls):
    vectors = typed_vectors["selections"]
    client.save(boundary, [NewEvent(cls.__name__, data, id=str(n)) for n, data in enumerate(vectors["stored"])])
    decoded = [select(cls).decode(event) for event in client.read(boundary)]
    for case in vectors["cases"]:

        def condition(e, where=case["where"]):
            return reduce(operator.and_, (OPERATORS[how](getattr(e, name), value) for name, how, value in where))

        assert matches(client, boundary, select(cls).where(condition)) == case["matches"], case
        assert [n for n, event in enumerate(decoded) if condition(event)] == case["matches"]


class Misc(pydantic.BaseModel):
    name: str
    n: int
    id: UUID = Field(default_factory=uuid4)
    at: datetime = Field(default_factory=lambda: datetime.now(UTC))
    day: date = Field(default_factory=date.today)
    born: date
    seen: pydantic.AwareDatetime
    kind: Literal["a", "b"]
    size: Size
    amount: Decimal
    labels: list[str]
    free: Any
    table: dict[str, int]
    mail: Annotated[str, AfterValidator(str.lower)]
    short: Annotated[str, Field(min_length=2)]
    local: Annotated[datetime, PlainSerializer(lambda at: at.isoformat())]
    spelt: Annotated[Decimal, PlainSerializer(lambda number: f"{number}")]
    due: Day
    account: Account


@pytest.mark.parametrize(
    ("condition", "query"),
    [
        (lambda e: (e.name == "a") & (e.n > 1.5), tag("name").eq("a") & tag("n").gt(1.5)),
        (lambda e: ~(e.name == "a") | ~(e.n != 1), ~tag("name").eq("a") | ~(~tag("n")).eq(1)),
        (lambda e: e.id == UUID(int=1), tag("id").eq(UUID(int=1))),
        (lambda e: e.id == str(UUID(int=1)), tag("id").eq(UUID(int=1))),
        (lambda e: e.at == NOON, tag("at").gte(NOON) & tag("at").lte("2026-01-31T12:00:00.000000999Z")),
        (lambda e: e.seen >= DAYS[0], tag("seen").gte(DAYS[0])),
        (lambda e: e.seen < NOON, tag("seen").lt(NOON)),
        (lambda e: e.born.startswith("2026-"), tag("born").starts_with("2026-")),
        (lambda e: (e.n == "42") & (e.name == 42), tag("n").eq(42) & tag("name").eq(42)),
        (lambda e: (e.size == "s") & (e.kind == "a"), tag("size").eq("s") & tag("kind").eq("a")),
        (lambda e: e.amount == Decimal("1.50"), tag("amount").eq("1.50")),
        (lambda e: (e.labels == "a") & (e.free == 1), tag("labels").eq("a") & tag("free").eq(1)),
        (lambda e: e.short == "", tag("short").eq("")),
        (lambda e: e.due == "31.01.2026", tag("due").eq("31.01.2026")),
        (lambda e: e.account == "no-1", tag("account").eq("no-1")),
    ],
)
def test_a_comparison_that_needs_no_translation_keeps_its_query(condition, query):
    assert query_message(select(Misc).where(condition)) == query_message(event_type("Misc") & query)


@pytest.mark.parametrize(
    ("condition", "said"),
    [
        (lambda e: e.n == "many", "never match"),
        (lambda e: e.n == True, "never match"),  # noqa: E712
        (lambda e: e.n == 1.5, "never match"),
        (lambda e: e.n.startswith("1"), "never match"),
        (lambda e: e.name > 1, "never match"),
        (lambda e: e.name == None, "never match"),  # noqa: E711
        (lambda e: e.kind == "c", "'a' or 'b'"),
        (lambda e: e.born == NOON, "never match"),
        (lambda e: e.mail == "Ann", "read back as 'ann'"),
        (lambda e: e.at > NOON, "not constant"),
        (lambda e: e.day == DAYS[0], "not constant"),
        (lambda e: e.size > Size.SMALL, "order"),
        (lambda e: e.due < DAYS[0], "order"),
        (lambda e: e.due < "31.01.2026", "order"),
        (lambda e: e.local == NOON, "different forms"),
        (lambda e: e.spelt == Decimal(1), "different forms"),
        (lambda e: e.account.number == 1, "by itself"),
        (lambda e: e.labels == ["a"], "whole collections"),
        (lambda e: e.table == {"a": 1}, "whole collections"),
        (lambda e: e.free == None, "missing, null or empty"),  # noqa: E711
    ],
)
def test_a_refusal_names_its_cause(condition, said):
    with pytest.raises(TypeError, match=said):
        select(Misc).where(condition)


def test_a_serializer_may_need_other_fields_unless_it_changes_the_compared_one():
    class Summed(pydantic.BaseModel):
        n: int
        factor: int

        @pydantic.model_serializer(mode="wrap")
        def write(self, plain):
            return plain(self) | {"total": self.n * self.factor, "factor": self.factor + self.n}

    assert query_message(select(Summed).where(lambda e: e.n == 2)) == query_message(
        event_type("Summed") & tag("n").eq(2)
    )
    with pytest.raises(TypeError, match="this value alone"):
        select(Summed).where(lambda e: e.factor == 2)


def test_each_class_is_translated_by_itself(client, boundary):
    client.save(boundary, [NewEvent("Sold", {"client": "a"}, id="0"), NewEvent("Billed", {"who": "a"}, id="1")])
    both = select(Sold, Billed).where(lambda e: e.customer == "a")
    assert matches(client, boundary, both) == [0, 1]
    assert matches(client, boundary, both.where(lambda e: e.size == Size.LARGE)) == [1]


def test_former_names_are_read_at_any_depth():
    cls = make_dataclass("Toured", [("stops", list[Place]), ("by_day", dict[str, Place | None])])
    data = b'{"stops":[{"zip":"1","town":"Rome"}],"by_day":{"mon":{"zip":"2","t\\u006fwn":"Bern"}}}'
    assert select(cls).decode(Event("Toured", data)) == cls([Place("1", "Rome")], {"mon": Place("2", "Bern")})
    with pytest.raises(TypeError, match="cannot be a former name"):
        select(make_dataclass("Swapped", [("a", Annotated[int, Formerly("b")]), ("b", int)])).where(lambda e: e.a == 1)


def test_the_events_without_a_field_get_an_index(client, boundary, caplog):
    model = select(Bought).where(lambda e: e.shop == "main").latest()
    client.ensure_indexes(boundary, "shop=main")
    client.execute(boundary, model.decide(lambda _: None))
    assert "no index covers the events without shop" in caplog.text
    assert [name[:-9] for name in client.ensure_indexes(boundary, model)] == ["by_without_shop_Bought"]
    assert client.ensure_indexes(boundary, model) == []


def test_a_partial_index_that_the_plan_passes_over_is_created_once(client, boundary):
    client.create_index(boundary, "preferred", "@type", where="@type=T", holds_events=True)
    assert [len(client.ensure_indexes(boundary, "@type=T and not a exists")) for _ in range(2)] == [1, 0]


@pytest.mark.parametrize("kind", [int, Decimal])
def test_another_json_type_is_warned_of_once(caplog, kind):
    cls = make_dataclass(f"Typed{kind.__name__}", [("n", kind), ("other", Any, field(default=None))])
    selection = select(cls).where(lambda e: e.n > 9) | select(Bought)
    for data in [b'{"n":42,"other":"1"}', b'{"n":null}', b'{"n":"42"}', b'{"n":"43"}']:
        try:
            selection.decode(Event(cls.__name__, data))
        except DecodeError:
            continue
    [message] = caplog.messages
    assert "JSON type text in n, but its class declares number" in message


@dataclass
class Visited:
    times: list[datetime]


@stored_as("Visited")
class VisitedModel(pydantic.BaseModel):
    times: list[datetime]


@pytest.mark.parametrize("cls", [Visited, VisitedModel])
def test_a_list_of_finer_times_is_compared_as_it_is_read(tidemark, cls):
    client, boundary = tidemark.client, tidemark.boundary
    ends = [
        "11:59:59.999999499",
        "11:59:59.999999500",
        "12:00:00.000000499",
        "12:00:00.000000999",
        "12:00:00.000001000",
    ]
    lists = [[end] for end in ends] + [[ends[0], ends[-1]]]
    client.save(boundary, [NewEvent("Visited", {"times": [f"2026-01-31T{end}Z" for end in one]}) for one in lists])

    def read(selection):
        return client.state(boundary, selection.fold([], lambda found, event: [*found, event]))

    everything = read(select(cls))
    at_noon = [event for event in everything if NOON in event.times]
    assert len(at_noon) == 2
    assert read(select(cls).where(lambda e: e.times == NOON)) == at_noon
    assert read(select(cls).where(lambda e: ~(e.times == NOON))) == [one for one in everything if one not in at_noon]


@dataclass
class Seated:
    at: datetime
    seat: int


def test_many_times_can_be_ruled_out_and_an_index_on_a_time_serves_its_equality(tidemark):
    client, boundary = tidemark.client, tidemark.boundary
    times = [NOON.replace(hour=hour) for hour in range(20)]
    client.save(boundary, [Seated(at, 1) for at in times])
    others = select(Seated).where(lambda e: reduce(operator.and_, [e.at != at for at in times[1:]]))
    assert client.state(boundary, others.fold([], lambda found, e: [*found, e.at])) == times[:1]

    client.create_index(boundary, "by_at", "at")
    at_midnight = select(Seated).where(lambda e: (e.at == times[0]) & (e.seat > 0))
    explain = v1.ExplainQueryRequest(boundary=boundary, query=query_message(at_midnight))
    assert list(client.call("EventStore.ExplainQuery", explain).plans[0].indexes) == ["by_at"]
    assert client.ensure_indexes(boundary, at_midnight) == []


@dataclass
class Took:
    time: Timespan


def test_a_cached_state_may_have_a_timespan(tidemark, caplog):
    tidemark.given(Took(Timespan(seconds=2)), Took(Timespan(seconds=1)))
    longest = select(Took).fold(Timespan(), lambda longest, e: max(longest, e.time), Cached("longest", 1))
    assert [tidemark.client.state(tidemark.boundary, longest) for _ in range(2)] == [Timespan(seconds=2)] * 2
    assert not caplog.records


@pytest.mark.parametrize("is_model", [False, True])
@pytest.mark.parametrize(("declared", "given"), [(timedelta, Timespan), (Timespan, timedelta)])
def test_a_duration_is_compared_in_the_form_of_its_field(client, boundary, is_model, declared, given):
    """A `Timespan` equals a `timedelta`, but was compared as nanoseconds with the stored string, and found nothing."""
    hints = {"time": declared, "pause": declared | None, "laps": list[declared]}
    if is_model:
        ran = pydantic.create_model("Ran", **{name: (hint, ...) for name, hint in hints.items()})
    else:
        ran = make_dataclass("Ran", hints.items())
    for seconds in (5, 6, 7):
        duration = declared(seconds=seconds)
        client.save(boundary, ran(time=duration, pause=duration, laps=[duration]))
    operand = given(seconds=5)
    assert client.count(boundary, select(ran).where(lambda e: e.time == operand)) == 1
    assert client.count(boundary, select(ran).where(lambda e: e.pause == operand)) == 1
    assert client.count(boundary, select(ran).where(lambda e: e.time != operand)) == 2
    with pytest.raises(TypeError, match="the field holds list"):
        select(ran).where(lambda e: e.laps == operand)
