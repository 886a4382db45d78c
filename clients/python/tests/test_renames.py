"""The manual's recipes for renames. After a rename and a rollback, orders were paid twice, paid ones became overdue,
and an erasure left the address under its other name."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, datetime
from typing import Annotated, Generic, NamedTuple, TypedDict, TypeVar

import pydantic
import pytest
from payments import (
    ORIGINAL,
    READS_BOTH,
    RENAMED_IN_CODE,
    WRITES_NEW,
    Captured,
    CapturedInCode,
    Overdue,
    Paid,
    Placed,
    Shipped,
)
from waiting import wait_until

from tidemark_client import ApiError, Event, Formerly, new_event, select

ADDRESS = "7 Mill Lane"
# The releases that run side by side, step by step.
ROLLOUTS = {
    "in code": [[ORIGINAL], [ORIGINAL, RENAMED_IN_CODE], [RENAMED_IN_CODE], [RENAMED_IN_CODE, ORIGINAL], [ORIGINAL]],
    "readers first": [
        *([ORIGINAL], [READS_BOTH, ORIGINAL], [ORIGINAL], [READS_BOTH]),
        *([READS_BOTH, WRITES_NEW], [WRITES_NEW], [WRITES_NEW, READS_BOTH], [READS_BOTH], [WRITES_NEW]),
    ],
}


@pytest.fixture
def shop(tidemark):
    return tidemark.strict(Placed, Paid, Overdue, Shipped)


def orders_with(shop, *types):
    events = [event.json() for event in shop.client.read(shop.boundary) if event.type in types]
    return sorted(data.get("order") or data["order_id"] for data in events)


@pytest.mark.parametrize("recipe", ROLLOUTS)
def test_a_service_goes_through_a_recipe_and_its_rollbacks(shop, recipe):
    client, boundary, steps = shop.client, shop.boundary, ROLLOUTS[recipe]
    paid, unpaid = [], []
    for step, releases in enumerate(steps):
        with ExitStack() as stack:
            instances = [(one, stack.enter_context(one.running(shop.address, boundary))) for one in releases]
            threads = stack.enter_context(ThreadPoolExecutor(4))
            # Each step places an order for itself and for every later step, and one that is never paid.
            for due in range(step, len(steps) + 1):
                release, own = instances[due % len(instances)]
                own.execute(boundary, release.place(f"{step}-{due}"))
            unpaid.append(f"{step}-{len(steps)}")
            paid.extend(f"{placed}-{step}" for placed in range(step + 1))
            # Each instance tries these, and those of the step before.
            calls = [
                threads.submit(own.execute, boundary, one.pay(order, ADDRESS))
                for order in paid[-2 * step - 1 :]
                for one, own in instances
            ]
            assert sum(bool(call.result().written) for call in calls) == step + 1
            wait_until(lambda: client.count(boundary, "@type=Shipped") == len(paid))
    assert orders_with(shop, "Paid", "Captured") == orders_with(shop, "Shipped") == sorted(paid)

    for deadline in client.scheduled(boundary):
        client.reschedule(boundary, deadline.reference, datetime.now(UTC))
    wait_until(lambda: not client.scheduled(boundary))
    assert orders_with(shop, "Overdue") == unpaid

    # An operator knows only the names that the last release stores.
    order, address = ("order_id", "ship_to") if steps[-1] == [WRITES_NEW] else ("order", "address")
    query = f"{order} exists"
    client.erase(boundary, query, fields=address, confirm=client.erase(boundary, query, fields=address).erasure.id)
    assert [event for event in client.read(boundary) if ADDRESS.encode() in event.data] == []
    assert not client.execute(boundary, steps[-1][0].pay(paid[0], ADDRESS)).written


def test_a_rollback_past_the_readers_is_refused_and_pays_nothing_twice(shop):
    client, boundary = shop.client, shop.boundary
    for release in ORIGINAL, WRITES_NEW, ORIGINAL:
        release.prepare(client, boundary)
    client.execute(boundary, ORIGINAL.pay("old", ADDRESS))
    client.execute(boundary, WRITES_NEW.pay("new", ADDRESS))
    with pytest.raises(ApiError, match="renamed"):
        client.execute(boundary, ORIGINAL.pay("new", ADDRESS))

    orders = [str(number) for number in range(40)]
    with ThreadPoolExecutor(4) as threads:
        calls = [
            (one, threads.submit(client.execute, boundary, one.pay(order, ADDRESS)))
            for order in orders
            for one in (WRITES_NEW, ORIGINAL)
        ]
    for release, call in calls:
        assert call.exception() is None or (release is ORIGINAL and "renamed" in str(call.exception()))
    assert orders_with(shop, "Paid", "Captured") == sorted([*orders, "old", "new"])


def test_a_rename_that_a_group_would_miss_needs_confirming(shop, caplog):
    with ORIGINAL.running(shop.address, shop.boundary) as client:
        client.execute(shop.boundary, ORIGINAL.pay("a", ADDRESS))
        wait_until(lambda: orders_with(shop, "Shipped"))
        assert not client.declare(shop.boundary, CapturedInCode)[0].is_new
        with pytest.raises(ApiError, match="shipping"):
            client.declare(shop.boundary, Captured)
        assert client.declare(shop.boundary, Captured, confirm=True)[0].is_new
    assert "shipping" in caplog.text


def test_stored_names_apply_at_any_depth_except_within_pydantic():
    @dataclass
    class Settled:
        payments: list[CapturedInCode] = field(metadata={"stored_as": "all"})

    class Wrapped(pydantic.BaseModel):
        payment: CapturedInCode

    event = Settled([CapturedInCode("a")])
    assert new_event(event).data == b'{"all":[{"order":"a","address":null}]}'
    assert select(Settled).decode(Event("Settled", b'{"all":[{"order":"a","ship_to":"x"}]}')) == event
    with pytest.raises(ValueError, match="use a model with an alias"):
        new_event(Wrapped(payment=CapturedInCode("a")))


def test_renames_apply_within_typed_dicts_named_tuples_and_generics():
    T = TypeVar("T")

    @dataclass
    class Line:
        count: int = field(default=0, metadata={"stored_as": "n"})
        price: Annotated[int, Formerly("cost")] = 0

    class Keyed(TypedDict):
        line: Line

    class Row(NamedTuple):
        line: Line

    @dataclass
    class Page(Generic[T]):
        first: T
        rest: list[T]

    line = Line(2, 3)
    for hint, text, expected in [
        (Keyed, '{"line":@}', {"line": line}),
        (Row, "[@]", Row(line)),
        (Page[Line], '{"first":@,"rest":[@]}', Page(line, [line])),
    ]:
        event = Event("Held", f'{{"value":{text}}}'.replace("@", '{"n":2,"cost":3}').encode())
        assert select(make_dataclass("Held", [("value", hint)])).decode(event).value == expected
