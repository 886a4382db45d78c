"""What is particular to cached models in Python. scripts/check/check-models.py has what all clients share."""

import asyncio
import copy
import pickle
import threading
from collections import Counter
from dataclasses import dataclass, replace
from decimal import Decimal

import pydantic
import pytest

from tidemark_client import AsyncClient, Cached, Client, NewEvent, Options, _states, select


@dataclass
class Paid:
    amount: Decimal


@dataclass(frozen=True, slots=True)
class Frozen:
    items: list[int] | None = None


class Total(pydantic.BaseModel):
    amount: Decimal = Decimal(0)


@pytest.mark.parametrize(
    ("initial", "evolve", "state_type", "is_kept"),
    [
        (Decimal(0), lambda total, e: total + e.amount, None, True),
        (Total(), lambda total, e: Total(amount=total.amount + e.amount), None, True),
        (Paid(Decimal(0)), lambda _, e: e, None, True),
        (set(), lambda seen, e: seen | {e.amount}, set[Decimal], True),
        (None, lambda _, e: e, Paid | None, True),
        (0, lambda total, e: total + e.amount, None, True),
        (0, lambda total, e: total + e.amount, int, False),
        (Counter(), lambda seen, _: seen + Counter("a"), dict[str, int], False),
        ([], lambda seen, _: [*seen, (1, 2)], None, False),
        ([], lambda _, e: [e, e], list[Paid], False),
        ([], lambda *_: [Total()] * 2, list[Total], False),
        ([], lambda *_: [Frozen([])] * 2, list[Frozen], False),
        ([], lambda *_: [Frozen()] * 2, list[Frozen], True),
    ],
)
def test_a_state_is_kept_only_if_it_comes_back_the_same(client, boundary, caplog, initial, evolve, state_type, is_kept):
    client.save(boundary, [Paid(Decimal("1.50"))] * 2)
    folded, cached = [], Cached("m", 1, state_type=state_type)
    model = select(Paid).fold(initial, lambda state, e: folded.append(e) or evolve(state, e), cached)
    expected = repr(client.state(boundary, select(Paid).fold(initial, evolve)))
    assert [repr(client.state(boundary, model, events_max=1)) for _ in range(2)] == [expected] * 2
    assert (len(folded), "cannot load or keep" in caplog.text) == ((2, False) if is_kept else (4, True))


async def test_snapshots_go_to_an_async_store_whose_failure_stops_nothing(async_client, client, boundary, caplog):
    class Store(dict):
        async def checkpoint(self, name):
            if failures:
                raise failures.pop()
            return self.get(name, "")

        async def advance(self, name, expected, new, change):
            await change(None)
            self[name] = new

    await async_client.save(boundary, [Paid(Decimal(1))] * 1000)
    store, failures = Store(), [OSError()]
    for initial in 0, 5:
        model = select(Paid).fold(initial, lambda count, _: count + 1, Cached("count", 1, store=store))
        assert await async_client.state(boundary, model) == initial + 1000
    assert [record.split()[-1] for record in store.values()] == ["1000", "1005"]
    assert "cannot load or keep" in caplog.text
    with pytest.raises(TypeError, match="use AsyncClient"):
        client.state(boundary, model)


async def test_a_record_goes_when_it_is_old_or_others_need_the_room(monkeypatch):
    monkeypatch.setattr(_states, "_GENERATION_SECONDS", 0.01)
    states, large = _states.States(), "x" * (20 << 20)
    for name in "abcc":
        states.put(name, large)
    assert [name for name in "abc" if states.get(name)] == ["b", "c"]
    for _ in range(3):
        await asyncio.sleep(0.02)
    assert not states.get("c")


@pytest.mark.parametrize("clone", [copy.copy, replace, lambda event: pickle.loads(pickle.dumps(event))])
def test_a_copy_of_an_event_has_the_fields_that_were_not_converted_yet(client, boundary, clone):
    client.save(boundary, [NewEvent("A", {"text": "x" * size}, attributes={"by": 7}) for size in (1, 2000)])
    small, large = map(clone, client.read(boundary))
    assert (small.attributes, small.created_at, small.appended_at) == ({"by": [7]}, large.created_at, large.appended_at)
    assert not hasattr(small, "unknown")


async def test_concurrent_commands_fold_a_cold_or_stale_history_once(async_client, boundary):
    folded = []
    model = select(Paid).fold(0, lambda count, e: folded.append(e) or count + 1, Cached("count", 1))
    await async_client.save(boundary, NewEvent("Registered", {"customer": "c7", "town": "Ulm"}))
    await async_client.save(boundary, [Paid(Decimal(1))] * 1000)
    for is_stale in False, True:
        if is_stale:
            preview = await async_client.erase(boundary, "customer=c7", fields=["town"])
            await async_client.erase(boundary, "customer=c7", fields=["town"], confirm=preview.erasure.id)
        folded.clear()
        assert await asyncio.gather(*(async_client.state(boundary, model) for _ in range(5))) == [1000] * 5
        assert 1000 <= len(folded) < 2000


async def test_a_silent_store_is_given_up_and_then_left_alone(tidemark):
    asked, end = [], threading.Event()

    class Silent:
        advance = None

        def checkpoint(self, name):
            asked.append(name)
            end.wait()

    options = Options(tidemark.address, request_timeout=3)
    models = [select(Paid).fold(n, lambda *_: 0, Cached("m", 1, store=Silent())) for n in (1, 2)]
    with Client(options) as blocking:
        assert [blocking.state(tidemark.boundary, model) for model in models] == [1, 2]
    async with AsyncClient(options) as other:
        assert [await other.state(tidemark.boundary, model) for model in models] == [1, 2]
    end.set()
    assert len(asked) == 2


def test_a_scenario_fails_if_the_cache_changes_a_state(tidemark):
    def when(initial, evolve, key=""):
        tidemark.when(select(Paid).fold(initial, evolve, Cached("m", 1, key=key)).decide(lambda _: [])).then_saves()

    tidemark.given(Paid(Decimal(1)), Paid(Decimal(1)))
    when(0, lambda n, _: n + 1)
    when(0, lambda n, _: n + 2, key="2")
    with pytest.raises(AssertionError, match="gives 2, but a plain fold 4"):
        when(0, lambda n, _: n + 2)
    opened = ["open"]
    with pytest.raises(AssertionError, match="but a plain fold"):
        when([], lambda state, _: ["closed"] if state is opened else opened)


def test_a_kept_pydantic_model_knows_which_fields_were_set(client, boundary):
    class Cart(pydantic.BaseModel):
        note: str = ""
        totals: list[Total] = []

    def evolve(cart, event):
        folded.append(event)
        cart.note = "\t"
        cart.totals.extend([Total(), Total(amount=0)])
        return cart

    client.save(boundary, Paid(Decimal(1)))
    folded, model = [], select(Paid).fold(Cart(), evolve, Cached("m", 1))
    for _ in range(2):
        cart = client.state(boundary, model)
        assert [one.model_fields_set for one in (cart, *cart.totals)] == [{"note"}, set(), {"amount"}]
    assert len(folded) == 1
