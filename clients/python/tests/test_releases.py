"""Keys and groups while an application changes."""

import asyncio

import pytest
from waiting import until

import tidemark_client as tm
from tidemark_client import NewEvent, tag, v1

MOVED = NewEvent("Moved", {})


@pytest.mark.parametrize(
    "facts",
    [
        lambda name: tag("account").eq(name) | ~tag("a").exists(),
        "account={} or @type in (A, B) and not a exists and @time>2026-01-01".format,
    ],
)
def test_a_key_with_another_condition_is_warned_of(client, boundary, caplog, facts):
    first = client.decide(boundary, facts("anna"), lambda _: MOVED, key="k").written
    assert client.decide(boundary, tm.latest(facts("anna")), print, key="k").written.position == first.position
    assert caplog.messages == []
    assert client.decide(boundary, facts("ben"), print, key="k").written.position == first.position
    assert f"the key 'k' was first used in {boundary}" in caplog.text


def test_a_key_with_another_fingerprint_is_refused(client, boundary, caplog):
    client.decide(boundary, "id=1", lambda _: MOVED, key="k", fingerprint="debit")
    assert client.decide(boundary, "id=2", print, key="k", fingerprint="debit").written.already_applied
    with pytest.raises(tm.ApiError) as raised:
        client.decide(boundary, "id=1", print, key="k", fingerprint="credit")
    assert (raised.value.reason, caplog.messages) == ("IDEMPOTENCY_KEY_REUSED", [])
    for options in [{"fingerprint": "debit"}, {"key": "k", "fingerprint": ""}]:
        with pytest.raises(ValueError, match="fingerprint"):
            client.decide(boundary, "id=1", print, **options)


async def test_a_worker_changes_the_query_once_and_warns_once(mock, caplog):
    group = {"definition": {"ack_timeout_ms": 30_000}}
    started = v1.ConsumeResponse(started={"group": group, "difference": "another order"})
    mock.script["Consume"] += [[started, v1.Error(reason=v1.STOPPING)], [started, v1.Error(reason=v1.NOT_FOUND)]]
    async with mock.client() as client:
        with pytest.raises(ValueError, match="create="):
            client.worker("b", "g", change_query=True)
        with pytest.raises(tm.ApiError):
            await client.worker("b", "g", create=tm.Group(), change_query=True).run(print)
    assert [request.open.change_query for request in mock.requests["Consume"]] == [True, False]
    assert caplog.messages == ["a worker in b: another order"]


async def test_a_worker_with_a_new_query_keeps_the_progress_of_its_group(async_client, boundary):
    async def work(query, last, **options):
        got, worker = [], async_client.worker(boundary, "g", create=tm.Group(query=query, after=tm.START), **options)
        running = asyncio.create_task(worker.run(lambda work: got.append(work.event.type)))
        await until(lambda: last in got)
        worker.stop()
        await running
        return got

    await async_client.save(boundary, NewEvent("Ordered", {}))
    assert await work("@type=Ordered", "Ordered") == ["Ordered"]
    await async_client.save(boundary, NewEvent("Placed", {}))
    assert await work("@type in (Ordered, Placed)", "Placed", change_query=True) == ["Placed"]
