"""The saves that a thread sends by itself, on a second connection."""

import asyncio
import contextlib
import signal
import sys
import threading

import grpc
import pytest
from mock_node import LOST, SILENT, MockNode
from waiting import wait_until

import tidemark_client as tm
from tidemark_client import Client, Credentials, NewEvent, Options, _blocking_link, v1
from tidemark_client._identity import Pin

PAID = NewEvent("Paid", {})
WRITTEN = v1.WriteResult(write_id="w")
CONFLICT = v1.Error(reason=v1.CONTEXT_CONFLICT, context_conflict={"observation_index": 3})


@contextlib.contextmanager
def mock_in_a_thread():
    """The test's own thread must be free to block, and to take signals."""
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    node = asyncio.run_coroutine_threadsafe(MockNode().__aenter__(), loop).result()
    node.script["SaveEvents"] += [WRITTEN]
    node.stop = lambda: asyncio.run_coroutine_threadsafe(node.__aexit__(), loop).result()
    try:
        yield node
    finally:
        node.stop()
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


@pytest.fixture
def node():
    with mock_in_a_thread() as node:
        yield node


def are_direct(node):
    return ["asyncio" not in headers["user-agent"] for headers in node.headers["SaveEvents"]]


@contextlib.contextmanager
def busy_client(node, *others, **options):
    """Its next save goes over the second connection."""
    with Client(Options([each.address for each in (node, *others)], discovery=False, **options)) as client:
        wait_until(lambda: client.save("b", PAID) and are_direct(node)[-1])
        node.requests.clear()
        node.headers.clear()
        yield client


def when_sent(node, then):
    thread = threading.Thread(target=lambda: (wait_until(lambda: node.headers["SaveEvents"]), then()))
    thread.start()
    return thread


def watchers(before):
    return len([thread for thread in set(threading.enumerate()) - before if thread.name == "tidemark"]) - 1


def test_a_lost_attempt_is_repeated_with_its_key_and_a_refusal_is_final(node):
    with busy_client(node) as client:
        node.script["SaveEvents"][:] = [CONFLICT, LOST, WRITTEN]
        with pytest.raises(tm.ConflictError) as raised:
            client.save("b", PAID)
        assert (raised.value.observation, client.save("b", PAID).write_id) == (3, "w")
    refused, first, second = (save.idempotency_key for save in node.requests["SaveEvents"])
    assert (refused != first == second, are_direct(node)) == (True, [True, True, False])


def test_a_lost_attempt_stays_unknown_after_later_refusals(node):
    with busy_client(node) as client, pytest.raises(tm.OutcomeUnknownError) as raised:
        node.script["SaveEvents"][:] = [LOST, v1.Error(reason=v1.NO_QUORUM)]
        client.save("b", PAID, timeout=1)
    assert raised.value.request == node.requests["SaveEvents"][0]
    node.script["SaveEvents"][:] = [WRITTEN]
    with pytest.raises(tm.ClosedError):
        raised.value.retry()
    with Client(node.address) as other:
        assert raised.value.retry(other).write_id == "w"
    assert node.requests["SaveEvents"][-1] == raised.value.request


def test_the_second_connection_is_not_used_if_it_leads_to_another_cluster(node):
    node.become("a" * 32)
    with busy_client(node) as client:
        client.save("b", PAID)
        assert node.headers["SaveEvents"][0]["tidemark-cluster-identity"] == "a" * 32
    with Client(Options(node.address, discovery=False)) as client:
        node.become("b" * 32)
        node.headers.clear()
        wait_until(lambda: client.save("b", PAID) and node.headers["GetServerInfo"])
        for _ in range(20):
            client.save("b", PAID)
    assert not any(are_direct(node))


def test_a_save_for_a_node_that_has_gone_is_known_to_be_unwritten(node):
    with busy_client(node) as client, pytest.raises(tm.UnavailableError):
        node.stop()
        wait_until(lambda: not client._client._cluster.topology.preferred.is_connected())
        client.save("b", PAID, timeout=1)


def test_a_silent_node_is_left_long_before_the_attempt_times_out(node):
    with mock_in_a_thread() as other, busy_client(node, other) as client:
        node.script["Ping"][:] = node.script["SaveEvents"][:] = [SILENT]
        assert client.save("b", PAID, timeout=8).write_id == "w"
        assert (client.current_address, are_direct(node)) == (other.address, [True])


def test_a_silent_leader_is_left_when_another_node_names_a_later_one(node, monkeypatch):
    monkeypatch.setattr(_blocking_link, "PING_TIMEOUT", 600)
    with mock_in_a_thread() as other:
        for member in node, other:
            member.become("a" * 32, [node, other])
        with Client(Options(node.address, refresh_interval=600)) as client:
            wait_until(lambda: client.save("b", PAID) and are_direct(node)[-1])
            node.script["Ping"][:] = node.script["SaveEvents"][:] = [SILENT]
            other.become("a" * 32, [node, other], leader=2)
            other.script["GetClusterInfo"][0].term = 1
            assert client.save("b", PAID, timeout=8).write_id == "w"
    assert "1" in [headers.get("tidemark-silent-leader") for headers in other.headers["GetClusterInfo"]]


def test_a_slow_node_that_answers_pings_is_kept_even_if_it_refuses_them(node):
    with busy_client(node) as client, pytest.raises(tm.OutcomeUnknownError):
        node.script["SaveEvents"][:] = [SILENT]
        node.script["Ping"][:] = [v1.PingResponse(), grpc.StatusCode.PERMISSION_DENIED]
        client.save("b", PAID, timeout=3)
    assert are_direct(node) == [True]


def test_saves_go_on_where_the_node_has_no_place_for_a_second_connection(node):
    with Client(Options(node.address, discovery=False)) as client:
        node.script["GetServerInfo"][:] = [v1.Error(reason=v1.LIMIT_EXCEEDED, limit_exceeded={"limit": "connections"})]
        node.headers.clear()
        wait_until(lambda: client.save("b", PAID) and node.headers["GetServerInfo"])
        for _ in range(20):
            client.save("b", PAID)
    assert not any(are_direct(node))


def test_it_shows_the_credentials_of_the_moment(node, tmp_path):
    (file := tmp_path / "token").write_text("old")
    with busy_client(node, credentials=Credentials.token_file(file)) as client:
        file.write_text("new")
        wait_until(
            lambda: (
                client.save("b", PAID)
                and (are_direct(node)[-1], node.headers["SaveEvents"][-1]["authorization"]) == (True, "Bearer new")
            )
        )


def test_a_save_under_way_is_unknown_when_the_client_closes_and_one_that_waits_is_not(node):
    before, waited = set(threading.enumerate()), []

    def wait_and_close():
        try:
            client.save("b", PAID, timeout=0.2)
        except tm.UnavailableError:
            waited.append(True)
        client.close()

    with busy_client(node, max_in_flight=1) as client, pytest.raises(tm.OutcomeUnknownError):
        node.script["SaveEvents"][:] = [SILENT]
        closing = when_sent(node, wait_and_close)
        client.save("b", PAID)
    closing.join()
    assert (waited, are_direct(node), watchers(before)) == ([True], [True], -1)


@pytest.mark.parametrize("handler_closes", [False, True])
def test_a_signal_handler_ends_a_save(node, handler_closes):
    def handle(*_):
        if not handler_closes:
            raise ValueError("the handler's own")
        client.close()

    before = signal.signal(signal.SIGUSR1, handle)
    with busy_client(node, max_in_flight=1) as client:
        node.script["SaveEvents"][:] = [SILENT, WRITTEN]
        signalling = when_sent(node, lambda: signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1))
        with pytest.raises(tm.OutcomeUnknownError if handler_closes else ValueError):
            client.save("b", PAID)
        wait_until(node.ended.is_set)
        assert handler_closes or client.save("b", PAID).write_id == "w"
    signalling.join()
    signal.signal(signal.SIGUSR1, before)


def test_one_save_opens_no_second_connection_and_an_idle_one_is_closed(node, monkeypatch):
    before = set(threading.enumerate())
    with Client(Options(node.address, discovery=False)) as client:
        client.save("b", PAID)
        assert watchers(before) == 0
    with busy_client(node) as client:
        assert watchers(before) == 1
        monkeypatch.setattr(_blocking_link, "IDLE_MAX", 0.1)
        wait_until(lambda: watchers(before) == 0)
        assert client.save("b", PAID).write_id == "w"


def test_an_interrupt_that_leaves_a_lock_of_grpc_held_disturbs_no_other_thread(node):
    def interrupt_before_the_release(frame, event, _):
        if event == "call" and frame.f_code is threading.Condition.__exit__.__code__:
            raise KeyboardInterrupt

    before = set(threading.enumerate())
    with busy_client(node) as client:
        with pytest.raises(KeyboardInterrupt):
            sys.settrace(interrupt_before_the_release)
            client.save("b", PAID)
        sys.settrace(None)
        node.headers.clear()
        saved = threading.Thread(
            target=wait_until,
            args=[lambda: client.save("b", PAID) and are_direct(node)[-2:] == [True] * 2],
            daemon=True,
        )
        saved.start()
        saved.join(30)
        assert not saved.is_alive()
    wait_until(lambda: watchers(before) == -1)


def test_a_closed_link_sends_nothing(node):
    link = _blocking_link.BlockingLink(node.address, grpc.insecure_channel(node.address), None, Pin(""), lambda: False)
    wait_until(lambda: link._is_ready)
    link.close()
    # As a thread sees it that has looked just before.
    link._is_ready = True
    assert (link.save(b"", (), 1), node.requests["SaveEvents"]) == (None, [])
