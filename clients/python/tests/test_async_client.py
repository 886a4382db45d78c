"""What only the client for asyncio does, against a real node."""

import asyncio

import pytest

import tidemark_client as tm
from tidemark_client import START, AsyncClient, Group, NewEvent, _consume, v1

PAID = NewEvent("Paid", {})


async def group(client, boundary):
    return (await client.call("Groups.GetGroup", v1.GetGroupRequest(boundary=boundary, name="g"))).group


async def test_a_deciding_function_may_be_a_coroutine_and_its_error_comes_out_unchanged(async_client, boundary):
    async def interfere(_):
        await async_client.save(boundary, PAID)
        return PAID

    with pytest.raises(tm.ContendedError) as raised:
        await async_client.decide(boundary, "@type=Paid", interfere, attempts_max=2)
    assert (raised.value.attempts, raised.value.last.observation) == (2, 0)

    def refuse(_):
        raise raised.value.last

    with pytest.raises(tm.ConflictError) as own:
        await async_client.decide(boundary, "@type=Paid", refuse)
    assert own.value is raised.value.last
    assert (await async_client.decide(boundary, "@type=Paid", lambda _: PAID)).attempts == 1


async def test_waits_that_are_cancelled_again_and_again_lose_no_event(async_client, boundary):
    saves = asyncio.gather(*(async_client.save(boundary, PAID) for _ in range(200)))
    received = []
    async with async_client.subscribe(boundary, after=START) as board, asyncio.timeout(30):
        while len(received) < 200:
            waiting = asyncio.create_task(anext(aiter(board)))
            await asyncio.sleep(0)
            waiting.cancel()
            received += [got for got in await asyncio.gather(waiting, return_exceptions=True) if type(got) is tm.Event]
    assert [event.position for event in received] == sorted(written.position for written in await saves)
    with pytest.raises(tm.ClosedError):
        await board.receive()


async def test_each_kind_of_failure_settles_its_event(async_client, boundary, caplog):
    async def cancelled():
        raise asyncio.CancelledError

    def fail(work):
        match work.event.type, work.attempt:
            case "Later", 1:
                raise tm.RetryAfter(0.01)
            case "Later", 2:
                worker.stop()
            case "Unreadable", _:
                raise tm.Park("unreadable")
            case "Exhausted", _:
                next(iter([]))
            case "Cancelled", _:
                return cancelled()

    await async_client.save(
        boundary, [NewEvent(name, {}) for name in ["Unreadable", "Exhausted", "Cancelled", "Later"]]
    )
    worker = async_client.worker(boundary, "g", create=Group(after=START, shortest_backoff=60), name="me")
    assert await asyncio.wait_for(worker.run(fail), 30) == tm.Summary(acked=1, failed=3, parked=1)
    assert caplog.text.count("the handler of g has failed") == 2
    assert (await group(async_client, boundary)).definition.shortest_backoff_ms == 60_000


async def test_a_worker_stops_in_order_when_cancelled_and_at_once_when_cancelled_again(async_client, boundary):
    await async_client.save(boundary, [PAID, PAID])
    begun, releases = asyncio.Semaphore(0), asyncio.Semaphore(0)

    async def handle(_):
        begun.release()
        await releases.acquire()

    worker = async_client.worker(boundary, "g", create=Group(after=START), grace=3600)
    running = asyncio.create_task(worker.run(handle))
    async with asyncio.timeout(30):
        await asyncio.gather(begun.acquire(), begun.acquire())
        running.cancel()
        releases.release()
        while worker.summary.acked == 0:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        assert not running.done()
        running.cancel()
        await asyncio.wait([running])
    assert running.cancelled() and worker.summary == tm.Summary(acked=1)


async def test_a_stopping_worker_gets_no_more_events(async_client, boundary):
    await async_client.save(boundary, PAID)
    worker = async_client.worker(boundary, "g", create=Group(after=START))

    async def stop_and_save(_):
        worker.stop()
        while worker._run._settling:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        await async_client.save(boundary, PAID)

    assert await asyncio.wait_for(worker.run(stop_and_save), 30) == tm.Summary(acked=1)
    assert (await group(async_client, boundary)).delivered == 1


async def test_a_worker_replaces_a_stream_that_has_sent_much_and_repeats_no_event(async_client, boundary, monkeypatch):
    monkeypatch.setattr(_consume, "SENT_BYTES_MAX", 500)
    await async_client.save(boundary, [PAID] * 100)
    worker = async_client.worker(boundary, "g", create=Group(after=START, max_attempts=1), concurrency=4)
    sessions, all_begun = [], asyncio.Event()

    async def handle(_):
        sessions.append(worker._run._session)
        if len(sessions) == 1:
            await all_begun.wait()
            worker.stop()
        elif len(sessions) == 100:
            all_begun.set()

    assert await asyncio.wait_for(worker.run(handle), 30) == tm.Summary(acked=100)
    assert len(sessions) == 100 and len(set(sessions)) > 3


async def test_a_handler_that_would_never_run_is_refused(async_client):
    def handle(_):
        yield

    with pytest.raises(TypeError, match="must not yield"):
        await async_client.worker("b", "g").run(handle)


async def test_close_leaves_no_task(address, boundary):
    before = asyncio.all_tasks()
    client = await AsyncClient.connect(address)
    await client.save(boundary, PAID)
    handling = asyncio.Event()

    async def hang(_):
        handling.set()
        await asyncio.Future()

    board = client.subscribe(boundary, "a=1", after=START)
    waits = asyncio.gather(
        client.worker(boundary, "g", create=Group(after=START)).run(hang), anext(board), return_exceptions=True
    )
    await asyncio.wait_for(handling.wait(), 30)
    await client.close()
    assert [type(error) for error in await asyncio.wait_for(waits, 30)] == [tm.ClosedError] * 2
    left = asyncio.all_tasks() - before
    # Those of gRPC end when its core has seen that their calls were cancelled.
    assert all(task.get_coro().__qualname__.startswith("_AioCall.") for task in left)
    await asyncio.wait_for(asyncio.gather(*left), 10)


async def test_a_client_belongs_to_one_event_loop(async_client, boundary):
    with pytest.raises(RuntimeError, match="another event loop"):
        await asyncio.to_thread(asyncio.run, async_client.save(boundary, PAID))


async def test_an_ordered_event_goes_back_only_when_the_thread_of_its_handler_has_ended(async_client, boundary):
    await async_client.save(boundary, PAID)
    worker = async_client.worker(boundary, "g", create=Group(after=START, ordered_by="n"), grace=0.01)
    loop, in_flight = asyncio.get_running_loop(), []

    async def look_later():
        worker.stop()
        await asyncio.sleep(0.3)
        in_flight.append((await group(async_client, boundary)).in_flight)

    summary = await asyncio.wait_for(
        worker.run(lambda _: asyncio.run_coroutine_threadsafe(look_later(), loop).result()), 30
    )
    assert (summary, in_flight) == (tm.Summary(given_back=1), [1])
