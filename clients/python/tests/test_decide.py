"""What a decision sees, its key, and its turns."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
from waiting import until

import tidemark_client as tm
from tidemark_client import NewEvent, Position, _facts, _turns, latest, v1

SOLD = NewEvent("Sold", {"sku": "a"})
CONFLICT = v1.Error(reason=v1.CONTEXT_CONFLICT)


def latest_answer(number, head, clock_ms=0, cut=None, **event):
    position = {"commit_position": 1, "prepare_position": number}
    return v1.GetLatestByCriteriaResponse(
        results=[{"event": {"position": position, **event}}],
        context_position=position,
        read_state={
            "head_position": head and {"commit_position": 1, "prepare_position": head},
            "clock_ms": clock_ms,
            "removed_to": cut and {"commit_position": 1, "prepare_position": cut},
        },
    )


async def test_a_save_between_two_reads_is_seen_by_none_of_them(async_client, boundary, monkeypatch):
    def move(number):
        return async_client.save(boundary, [NewEvent("Moved", {"k": k, "n": number}) for k in "cba"])

    async def read_and_move(*arguments):
        found = await read_latest(*arguments)
        await move(2)
        return found

    await move(1)
    read_latest, seen = _facts.read_latest, []
    monkeypatch.setattr(_facts, "read_latest", read_and_move)
    await async_client.decide(boundary, ["k=a or k=b", latest("k=b"), latest("k=c")], seen.append)
    assert [event.json() for event in seen[0].events] == [{"k": k, "n": 1} for k in "cba"]
    assert [len(found.events) for found in seen[0].found] == [2, 1, 1]


@pytest.mark.parametrize(
    ("first", "second", "positions"),
    [
        (latest_answer(1, 2), latest_answer(3, 3), [4, 5]),
        (latest_answer(1, 2, expires_at={"seconds": 1}), latest_answer(2, 2, clock_ms=1000), [4, 5]),
        (latest_answer(1, 2, expires_at={"seconds": 1}), latest_answer(2, 2, clock_ms=999), [1, 2]),
        (latest_answer(1, None), latest_answer(3, None), [1, 3]),
        (latest_answer(1, 2), latest_answer(2, 2, cut=1), [4, 5]),
        (latest_answer(2, 3), latest_answer(3, 3, cut=1), [2, 3]),
    ],
    ids=[
        "the node ignores the position",
        "an event has expired",
        "an event has not expired",
        "no head",
        "removed",
        "after the cut",
    ],
)
async def test_reads_that_do_not_fit_together_are_repeated_without_an_attempt(mock, first, second, positions):
    mock.script["GetLatestByCriteria"] += [first, second, latest_answer(4, 5), latest_answer(5, 5)]
    seen = []
    async with mock.client() as client:
        assert (await client.decide("b", [latest("a=1"), latest("a=2")], seen.append)).attempts == 1
    assert [event.position for event in seen[0].events] == [Position(1, number) for number in positions]


def test_events_that_a_test_has_made_need_no_positions():
    events = [tm.Event("B", b""), tm.Event("A", b"")]
    assert tm.DecisionContext([tm.Found(events)]).events == events


def test_a_decision_with_a_key_takes_effect_once(client, boundary):
    def overtaken(_):
        results.append(client.decide(boundary, "sku=a", lambda _: SOLD, key="request"))
        return NewEvent("Sold", {"sku": "a", "again": True})

    results = []
    results.append(client.decide(boundary, "sku=a", overtaken, key="request"))
    results.append(client.decide(boundary, "sku=a", lambda _: pytest.fail("it was called"), key="request"))
    [event] = client.read(boundary)
    assert [result.written.already_applied for result in results] == [False, True, True]
    assert {result.written.position for result in results} == {event.position}
    with pytest.raises(ValueError, match="empty"):
        client.decide(boundary, "sku=a", print, key="")


async def test_each_attempt_is_saved_with_the_key(mock):
    mock.script["GetWriteResult"] += [v1.GetWriteResultResponse()]
    mock.script["GetLatestByCriteria"] += [latest_answer(1, 1)]
    mock.script["SaveEvents"] += [CONFLICT, v1.WriteResult()]
    async with mock.client() as client:
        assert (await client.decide("b", latest("a=1"), lambda _: SOLD, key="k")).attempts == 2
    assert [save.idempotency_key for save in mock.requests["SaveEvents"]] == ["k", "k"]


async def test_conflicts_are_retried_until_the_time_is_over(mock):
    mock.script["GetLatestByCriteria"] += [latest_answer(1, 1)]
    mock.script["SaveEvents"] += [CONFLICT]
    async with mock.client(request_timeout=1.5) as client:
        began = asyncio.get_running_loop().time()
        with pytest.raises(tm.ContendedError) as raised:
            await client.decide("b", latest("a=1"), lambda _: SOLD)
    assert asyncio.get_running_loop().time() >= began + 1.5
    assert raised.value.attempts < 60


async def test_decisions_that_conflict_take_turns_also_if_their_queries_differ(async_client, boundary, monkeypatch):
    monkeypatch.setattr(_turns, "TURN_MAX", 60)
    rush = [async_client.decide(boundary, latest(f"sku=a or n={n % 5}"), lambda _: SOLD) for n in range(50)]
    assert sum(decided.attempts for decided in await asyncio.gather(*rush)) < 250
    assert not async_client._cluster.turns._queues


def test_threads_take_turns(client, boundary):
    with ThreadPoolExecutor(30) as threads:
        rush = threads.map(lambda _: client.decide(boundary, latest("sku=a"), lambda _: SOLD), range(60))
        assert sum(decided.attempts for decided in rush) < 180


async def test_a_turn_holds_up_only_its_own_context_and_only_for_a_while(async_client, boundary, monkeypatch):
    async def slow(seen):
        attempts.append(seen.attempt)
        await (async_client.save(boundary, SOLD) if seen.attempt == 1 else asyncio.Future())
        return SOLD

    attempts = []
    monkeypatch.setattr(_turns, "TURN_MAX", 60)
    holding = asyncio.create_task(async_client.decide(boundary, "sku=a", slow))
    await until(lambda: len(attempts) == 2)
    monkeypatch.setattr(_turns, "TURN_MAX", 0.1)
    given_up, next_slow, last = (
        asyncio.create_task(async_client.decide(boundary, "sku=a", decide))
        for decide in [print, lambda _: asyncio.Future(), lambda _: None]
    )
    await async_client.decide(boundary, "sku=b", lambda _: NewEvent("Sold", {"sku": "b"}))
    assert not (given_up.done() or last.done())
    given_up.cancel()
    holding.cancel()
    await asyncio.wait_for(last, 20)
    next_slow.cancel()


def test_a_result_that_is_no_event_is_refused(client, boundary):
    async def coroutine(_):
        return SOLD

    for decide, said in [(coroutine, "AsyncClient"), (lambda _: {}, "not dict")]:
        with pytest.raises(TypeError, match=said):
            client.decide(boundary, "sku=a", decide)
