"""The blocking client, and through it the other one, against a real node."""

import os
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest

import tidemark_client as tm
from tidemark_client import NOTHING, START, Client, Group, NewEvent, Observation, Options, Tracking, tag, v1


def numbered(count):
    return (NewEvent("Counted", {"n": number}) for number in range(count))


def numbers(events):
    return [event.json()["n"] for event in events]


def test_an_event_comes_back_as_it_was_saved(client, boundary):
    new = NewEvent("Paid", {"by": "Zoë"}, id="e1", metadata="{}", attributes={"tag": ["a", 7], "one": "b"}, ttl=60)
    written = client.save(boundary, new)
    [event] = client.read(boundary, tm.write_id(written.write_id))
    assert (event.type, event.data, event.id, event.metadata) == ("Paid", '{"by":"Zoë"}'.encode(), "e1", b"{}")
    assert (event.position, event.attributes) == (written.position, {"tag": ["a", 7], "one": ["b"]})
    assert abs(event.created_at - datetime.now(UTC)) < timedelta(minutes=1)
    assert event.expires_at - event.appended_at == timedelta(seconds=60)


def test_an_erasure_needs_the_id_of_its_dry_run(client, boundary):
    client.save(boundary, NewEvent("Joined", {"customer": "c-7", "email": "ann@example.org"}))
    plan = client.erase(boundary, "customer=c-7", fields="email")
    assert [event.erasure for event in client.read(boundary)] == [""]
    for wrong in {"confirm": True}, {"feilds": ["name"]}:
        with pytest.raises(TypeError, match=next(iter(wrong))):
            client.erase(boundary, "customer=c-7", fields="email", **wrong)
    done = client.erase(boundary, "customer=c-7", fields=["email"], confirm=plan.erasure.id)
    [event] = client.read(boundary)
    assert (event.json(), event.erasure) == ({"customer": "c-7"}, plan.erasure.id)
    assert client.call("Erasures.ListErasures", v1.ListErasuresRequest(boundary=boundary)).erasures == [done.erasure]


def test_scheduled_events_wait(client, boundary):
    tomorrow = datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
    overdue = NewEvent("Overdue", {}, delay=timedelta(days=2), fire_if=[Observation("@type=Paid", NOTHING)])
    assert len(client.save(boundary, [NewEvent("Due", {}, deliver_at=tomorrow), overdue]).handles) == 1
    assert list(client.read(boundary)) == []
    due, _ = client.call("Schedules.ListScheduled", v1.ListScheduledRequest(boundary=boundary, count=9)).events
    assert due.date_created.ToDatetime(UTC) == tomorrow


def test_a_save_depends_on_observations_tracking_and_its_key(client, boundary):
    first = client.save(boundary, numbered(1), key="k", tracking=Tracking("source", 5))
    assert client.save(boundary, numbered(1), key="k", tracking=Tracking("source", 5)).already_applied
    with pytest.raises(tm.ConflictError) as raised:
        client.save(boundary, numbered(1), observe=iter([Observation("n=1", NOTHING), Observation("n=0", NOTHING)]))
    assert (raised.value.observation, raised.value.expected, raised.value.actual) == (1, NOTHING, first.position)
    with pytest.raises(tm.ConflictError):
        client.save(boundary, numbered(1), observe=Observation("n=0", after=START))
    with pytest.raises(tm.ApiError) as raised:
        client.save(boundary, numbered(1), tracking=Tracking("source", 5))
    assert (raised.value.reason, raised.value.detail.current) == ("TRACKING_NOT_ADVANCED", 5)


def test_a_read_takes_its_options_and_tells_its_context_at_the_end(client, boundary):
    written = client.save(boundary, numbered(5))
    with client.read(boundary, tag("n").gte(1), consistency=written.position) as reader:
        first = next(reader)
        with pytest.raises(RuntimeError, match="after the last event"):
            _ = reader.context_position
        assert (numbers(reader), reader.context_position) == ([2, 3, 4], written.position)
    with pytest.raises(tm.ClosedError, match="reader"):
        next(reader)
    assert numbers(client.read(boundary, descending=True, count=2)) == [4, 3]
    assert numbers(client.read(boundary, from_position=first.position, count=1)) == [1]
    with pytest.raises(ValueError, match="count is 0"):
        client.read(boundary, count=0)


def test_an_answer_above_the_limit_says_what_to_raise(address, boundary):
    with Client(Options(address, max_message_bytes=5000)) as client:
        client.save(boundary, NewEvent("Large", {"text": "x" * 9000}))
        with pytest.raises(tm.ApiError, match="raise max_message_bytes"):
            list(client.read(boundary))


def test_latest_gives_the_match_of_each_criterion(client, boundary):
    written = client.save(boundary, numbered(3))
    found = client.latest(boundary, "n=7 or n<=1 or n=2")
    assert (numbers(found.events), found.by_criterion[0], found.position) == ([1, 2], None, written.position)


def test_a_decision_runs_in_the_callers_thread_and_again_after_a_conflict(client, boundary):
    client.save(boundary, numbered(3))
    calls = []

    def decide(seen):
        calls.append((threading.current_thread(), seen.attempt, numbers(seen.events)))
        if seen.attempt == 1:
            client.save(boundary, numbered(1))
        yield NewEvent("Decided", {"n": 9})

    decided = client.decide(boundary, ["n=0", tm.latest("n>0")], decide)
    assert calls == [(threading.current_thread(), 1, [0, 2]), (threading.current_thread(), 2, [0, 2, 0])]
    assert (decided.attempts, decided.written.position) == (2, client.latest(boundary, "n=9").position)
    assert client.decide(boundary, "n=0", lambda _: None) == tm.Decided(None, 1)
    with pytest.raises(tm.TooManyEventsError):
        client.decide(boundary, ["n=0", "n=1"], lambda _: None, events_max=2)


def test_a_subscription_loses_nothing_by_a_timeout_and_resumes_after_its_commit(client, boundary):
    with client.subscribe(boundary, "n>0", after=START, name="board") as board:
        assert board.commit() is None
        assert isinstance(board.receive(), tm.CaughtUp)
        with pytest.raises(TimeoutError):
            board.receive(timeout=0.05)
        written = client.save(boundary, numbered(3))
        event = next(iter(board))
        assert (numbers([event]), board.position, board.commit()) == ([1], event.position, event.position)
    with pytest.raises(tm.ClosedError, match="subscription"):
        board.receive()
    assert client.commit_position(boundary, "board", START) == event.position
    assert client.commit_position(boundary, "other", event.position) == event.position
    with client.subscribe(boundary, after=START, name="other", resume=True) as resumed:
        assert next(resumed).position == written.position


def test_a_worker_runs_handlers_side_by_side_and_stops_from_any_thread(client, boundary):
    client.save(boundary, numbered(20))
    worker = client.worker(boundary, "g", create=Group(after=START), concurrency=20)
    all_run = threading.Barrier(20, action=worker.stop, timeout=20)
    assert worker.run(lambda _: all_run.wait()) == worker.summary == tm.Summary(acked=20)


def test_an_interrupted_worker_finishes_its_event_first(client, boundary):
    client.save(boundary, numbered(2))
    worker = client.worker(boundary, "g", create=Group(after=START), concurrency=1)

    def interrupt(_):
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
        while not worker._worker._is_stopped:
            os.sched_yield()

    # A job in the background of a shell begins with SIGINT ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with pytest.raises(KeyboardInterrupt):
        worker.run(interrupt)
    assert worker.summary == tm.Summary(acked=1)


def test_call_takes_only_unary_methods_with_their_own_request(client):
    assert client.call("EventStore.Ping", v1.PingRequest(payload=b"x")).payload == b"x"
    for method, said in [("Ping", "no method"), ("EventStore.SaveEvents", "use save"), ("Groups.Consume", "a stream")]:
        with pytest.raises(ValueError, match=said):
            client.call(method, v1.PingRequest())
    with pytest.raises(TypeError, match=r"takes v1\.DeleteBoundaryRequest"):
        client.call("Boundaries.DeleteBoundary", v1.GetBoundaryRequest(name="b"))


def test_close_ends_waits_and_leaves_no_thread(address, boundary):
    before = set(threading.enumerate())
    client = Client.connect(address)
    assert client.current_address == address
    board = client.subscribe(boundary, after=START)
    assert isinstance(board.receive(), tm.CaughtUp)
    with ThreadPoolExecutor() as threads:
        waits = [threads.submit(board.receive), threads.submit(client.worker(boundary, "g", create=Group()).run, print)]
        assert client.create_boundary(v1.BoundaryDefinition(name=boundary)).state == v1.BOUNDARY_STATE_ACTIVE
        client.close()
        assert [type(wait.exception(10)) for wait in waits] == [tm.ClosedError] * 2
    client.close()
    board.close()
    with pytest.raises(tm.ClosedError):
        client.save(boundary, numbered(1))
    assert set(threading.enumerate()) <= before


def test_with_connects_and_closes(address):
    with pytest.raises(tm.UnavailableError), Client(Options(f"https://{address}", request_timeout=0.2)):
        pass
    with Client(address) as client:
        pass
    with pytest.raises(tm.ClosedError):
        client.create_boundary("b")


def run(address, *arguments):
    environment = os.environ | {"TIDEMARK_URL": address}
    ended = subprocess.run([sys.executable, *arguments], env=environment, capture_output=True, text=True, timeout=60)
    assert (ended.returncode, ended.stderr) == (0, "")
    return ended.stdout


def test_several_clients_work_at_once_and_a_program_ends_without_closing_them(address, boundary):
    program = f"""if True:
        from concurrent.futures import ThreadPoolExecutor
        from tidemark_client import *
        clients = [Client(Options.from_environment()) for _ in range(4)]
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda client: client.save("{boundary}", NewEvent("A", {{}})), clients * 50))
        print(len(list(clients[0].read("{boundary}"))))
    """
    assert run(address, "-c", program) == "200\n"


FORKING = """if True:
    import asyncio, gc, os, signal, sys, threading
    from tidemark_client import *
    options, boundary, paid = Options.from_environment(), sys.argv[1], NewEvent("Paid", {})

    def in_child(work):
        if (pid := os.fork()) == 0:
            signal.alarm(30)
            work()
            sys.exit()
        assert os.waitpid(pid, 0)[1] == 0

    def save():
        with Client(options) as client:
            client.save(boundary, paid)
"""


def test_a_child_can_connect_after_close_whatever_is_still_referenced(address, boundary):
    program = f"""{FORKING}
    with Client(options) as client:
        for _ in range(50):
            client.save(boundary, paid)
        board = client.subscribe(boundary, after=START)
        board.receive()
        try:
            client.latest("missing", "a=1")
        except ApiError as error:
            kept = [error]
    in_child(save)

    async def main():
        async with AsyncClient(options) as client:
            board = client.subscribe(boundary, "a=1", after=START)
            for call in [board.receive(), anext(board), anext(client.read("missing"))]:
                try:
                    await asyncio.wait_for(call, 0.2)
                except (ApiError, TimeoutError) as error:
                    kept.append(error)
        kept.extend([client, board])
        # As the client does before a fork: a call that `close` happens to cancel refers to itself.
        gc.collect()
        print(len(threading.enumerate()))

    asyncio.run(main())
    in_child(save)
    """
    assert run(address, "-c", program, boundary) == "1\n"


def test_a_child_is_told_that_it_cannot_use_an_open_client_and_does_it_no_harm(address, boundary, monkeypatch):
    # gRPC remarks on such a fork.
    monkeypatch.setenv("GRPC_VERBOSITY", "ERROR")
    program = f"""{FORKING}
    loop = asyncio.new_event_loop()
    client, other = Client.connect(options), loop.run_until_complete(AsyncClient.connect(options))
    board = client.subscribe(boundary, after=START, name="board")
    board.receive()

    def misuse():
        for call in [lambda: client.save(boundary, paid), lambda: asyncio.run(other.save(boundary, paid)), save]:
            try:
                call()
            except RuntimeError as error:
                print("fork" in str(error))
        board.close()
        client.close()
        asyncio.run(other.close())

    link = client._client._cluster.topology.preferred.links.ready()
    in_child(misuse)
    written = loop.run_until_complete(other.save(boundary, paid))
    print(next(board).position == written.position, link.is_connected())
    loop.run_until_complete(other.close())
    """
    assert run(address, "-W", "ignore::DeprecationWarning", "-c", program, boundary).split() == ["True"] * 5


def test_the_examples_run(address, repository):
    examples = repository / "clients/python/examples"
    assert run(address, examples / "bank.py") == "3 of 8 withdrawals were granted, and 10 is left\n"
