from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import pytest
from waiting import wait_until

import tidemark_client as tm
from tidemark_client import v1


@dataclass
class Paid:
    n: int


PAID = tm.select(Paid)
TOTAL = PAID.fold(0, lambda total, paid: total + paid.n)
CACHED = PAID.fold(0, lambda total, paid: total + paid.n, tm.Cached("total", 1))


@pytest.fixture
def events(client, boundary):
    """Three, in different milliseconds."""
    client.save(boundary, [tm.new_event(Paid(n), delay=n / 100, metadata={"n": n}) for n in (1, 2, 4)])
    wait_until(lambda: client.count(boundary) == 3)
    return list(client.read(boundary))


def test_each_kind_of_model_has_an_earlier_state(client, boundary, events):
    second, tick = events[1], timedelta(microseconds=1)
    for as_of, total, last in [
        (None, 7, Paid(4)),
        (second.position, 3, Paid(2)),
        (second.created_at, 3, Paid(2)),
        (second.created_at - tick, 1, Paid(1)),
        (datetime(1960, 1, 1, tzinfo=UTC), 0, None),
        (tm.START, 0, None),
        (tm.NOTHING, 0, None),
        (datetime(2999, 1, 1, tzinfo=UTC), 7, Paid(4)),
        (None, 7, Paid(4)),
    ]:
        models = [TOTAL, CACHED, PAID.latest(), (CACHED + PAID.latest()).map(lambda *both: both)]
        assert [client.state(boundary, one, as_of=as_of) for one in models] == [total, total, last, (total, last)]


async def test_a_long_history_ends_at_the_position(async_client, boundary):
    middle, _ = [await async_client.save(boundary, [Paid(1)] * 300) for _ in range(2)]
    assert await async_client.state(boundary, TOTAL, as_of=middle.position, events_max=300) == 300


def test_a_point_that_retention_has_removed_is_refused(client, boundary, events):
    client.call("Boundaries.ChangeBoundary", v1.ChangeBoundaryRequest(name=boundary, max_events=1, confirm=True))
    wait_until(lambda: client.count(boundary) == 1)
    for as_of in events[1].position, events[0].created_at:
        with pytest.raises(tm.ApiError) as refusal:
            client.state(boundary, TOTAL, as_of=as_of)
        assert refusal.value.reason == "HISTORY_REMOVED"


@pytest.mark.parametrize("cached", [None, tm.Cached("seen", 1)])
def test_a_fold_sees_the_stored_events(client, boundary, events, cached):
    def line(n, stored):
        return f"{n} {stored.position} {stored.created_at} {stored.metadata}\n"

    model = PAID.fold_stored("", lambda text, paid, stored: text + line(paid.n, stored), cached)
    assert client.state(boundary, model) == "".join(map(line, (1, 2, 4), events, strict=True))


@pytest.mark.parametrize("delays", [(0, 0), (0, 3600), (3600, 0, 3600), (3600,)])
def test_the_result_of_an_append_gives_the_state_just_after_it(client, boundary, events, delays):
    written = client.save(boundary, [tm.new_event(Paid(10), delay=delay or None) for delay in delays])
    client.save(boundary, Paid(100))
    assert client.state(boundary, TOTAL, as_of=written) == 7 + 10 * delays.count(0)


def test_an_append_ends_before_its_delayed_event_whatever_becomes_of_that(client, boundary):
    unless = [tm.Observation(PAID, tm.NOTHING)]
    happened = client.save(boundary, [Paid(1), tm.new_event(Paid(10), delay=0.01)])
    wait_until(lambda: client.count(boundary) == 2)
    conditional = client.save(boundary, tm.new_event(Paid(100), delay=3600, fire_if=unless))
    cancelled = client.save(boundary, [Paid(1), tm.new_event(Paid(100), delay=3600)])
    gone = client.save(boundary, tm.new_event(Paid(100), delay=3600))
    for written in cancelled, gone:
        client.cancel_scheduled(boundary, written.position)
    client.save(boundary, Paid(100))
    assert [client.state(boundary, TOTAL, as_of=one) for one in (happened, conditional, cancelled)] == [1, 11, 12]
    with pytest.raises(ValueError, match="gone or were moved"):
        client.state(boundary, TOTAL, as_of=gone)
