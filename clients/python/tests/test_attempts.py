"""What the client does when a node fails, lags or falls silent."""

import asyncio
import base64
import json
import time
from pathlib import Path

import grpc
import pytest
from mock_node import LOST, SILENT, MockNode, trailers

import tidemark_client as tm
from tidemark_client import Credentials, NewEvent, Options, Position, v1
from tidemark_client._cluster import Attempts, Cluster
from tidemark_client._failure import Failure, Outcome

TABLE = json.loads((Path(__file__).parents[2] / "conformance/attempts.json").read_text())
PAID = NewEvent("Paid", {})
WRITTEN = v1.WriteResult(write_id="w")
FULL = v1.Error(reason=v1.LIMIT_EXCEEDED, limit_exceeded={"limit": "min_free_bytes", "kind": v1.LIMIT_KIND_QUEUE})
NO_QUORUM = v1.Error(reason=v1.NO_QUORUM, message="no quorum")
UNKNOWN_CALLER = v1.Error(code=16, reason=v1.UNAUTHENTICATED)


def at(number):
    return v1.Position(commit_position=1, prepare_position=number)


def events(*numbers):
    return [v1.Event(position=at(number)) for number in numbers]


def failure_of(row):
    if "code" not in row:
        return Failure.no_answer(Outcome.NOT_SENT)
    code = next(code for code in grpc.StatusCode if code.value[0] == row["code"])
    sent = trailers(v1.Error.FromString(base64.b64decode(row["error"]))) if "error" in row else ()
    return Failure.of_status(grpc.aio.AioRpcError(code, grpc.aio.Metadata(), grpc.aio.Metadata(*sent)))


@pytest.mark.parametrize("row", TABLE["attempts"], ids=lambda row: row["name"])
async def test_each_failure_has_the_same_consequences_as_in_the_rust_client(row):
    cluster = Cluster(Options(TABLE["nodes"], discovery=False))
    attempts, asked = Attempts(cluster), cluster.topology.preferred
    cluster.topology.learn_from(asked, failure_of(row))
    try:
        again = "after a pause" if attempts.next_pause(failure_of(row)) else "at once"
    except tm.ApiError:
        again = "no"
    done = (again, attempts.may_be_written, cluster.topology.preferred.address, asked.is_avoided())
    assert done == (row["again"], row["may_be_written"], row["goes_to"], row["is_avoided"])


async def test_pauses_double_up_to_a_quarter_of_a_second(mock):
    attempts = Attempts(mock.client()._cluster)
    for longest in [0, 0.02, 0.04, 0.08, 0.16, 0.25, 0.25]:
        assert longest / 2 <= attempts.next_pause(Failure.broken("")) <= longest


async def test_all_attempts_of_a_save_have_one_key_and_full_disks_do_not_hide_an_earlier_one(mock):
    mock.script["SaveEvents"] += [LOST, FULL, WRITTEN, FULL]
    async with mock.client() as client:
        assert (await client.save("b", PAID)).write_id == "w"
        with pytest.raises(tm.ApiError) as raised:
            await client.save("b", PAID)
    assert raised.value.detail.limit == "min_free_bytes"
    first, second, third, other = (save.idempotency_key for save in mock.requests["SaveEvents"])
    assert first == second == third != other
    assert mock.headers["SaveEvents"][0]["user-agent"].startswith(f"tidemark-python/{tm.__version__}")


@pytest.mark.parametrize("later", [NO_QUORUM, UNKNOWN_CALLER, grpc.StatusCode.PERMISSION_DENIED])
async def test_a_save_stays_unknown_after_a_later_attempt_was_refused(mock, later):
    mock.script["SaveEvents"] += [LOST, later]
    async with mock.client() as client:
        with pytest.raises(tm.OutcomeUnknownError) as raised:
            await client.save("b", PAID, timeout=0.5)
    assert raised.value.key == mock.requests["SaveEvents"][0].idempotency_key


async def test_a_save_under_way_is_unknown_when_the_client_closes_and_one_that_waits_is_not(mock):
    mock.script["SaveEvents"] += [SILENT]
    async with mock.client(max_in_flight=1) as client:
        sent, waiting = (asyncio.create_task(client.save("b", PAID)) for _ in range(2))
        while not mock.requests["SaveEvents"]:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        with pytest.raises(tm.UnavailableError):
            await client.save("b", PAID, timeout=0.3)
    errors = await asyncio.gather(sent, waiting, return_exceptions=True)
    assert [type(error) for error in errors] == [tm.OutcomeUnknownError, tm.ClosedError]
    assert len(mock.requests["SaveEvents"]) == 1


async def test_a_cancelled_save_ends_its_call_and_frees_its_place(mock):
    mock.script["SaveEvents"] += [SILENT, WRITTEN]
    async with mock.client(max_in_flight=1) as client:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(client.save("b", PAID), 1)
        await asyncio.wait_for(mock.ended.wait(), 10)
        assert (await client.save("b", PAID)).write_id == "w"


async def test_a_refused_connection_is_named():
    async with MockNode() as gone:
        pass
    with pytest.raises(tm.UnavailableError, match=f"{gone.address}: .*refused"):
        await tm.AsyncClient.connect(Options(gone.address, request_timeout=2))


async def test_a_silent_node_is_left_long_before_the_attempt_times_out(mock):
    async with MockNode() as other:
        other.script["SaveEvents"] += [WRITTEN]
        async with tm.AsyncClient(Options([mock.address, other.address], discovery=False)) as client:
            mock.script["Ping"][:] = mock.script["SaveEvents"][:] = [SILENT]
            assert (await client.save("b", PAID, timeout=8)).write_id == "w"
            assert client.current_address == other.address


async def test_a_slow_node_that_answers_pings_is_kept_even_by_a_busy_process(mock):
    mock.script["SaveEvents"] += [SILENT]
    async with mock.client() as client:
        mock.script["Ping"].insert(0, SILENT)
        asyncio.get_running_loop().call_later(1, time.sleep, 2)
        with pytest.raises(tm.OutcomeUnknownError):
            await client.save("b", PAID, timeout=4)
    assert len(mock.requests["SaveEvents"]) == 1


async def test_a_save_above_the_limits_is_not_sent(mock):
    mock.script["GetServerInfo"] += [v1.GetServerInfoResponse(limits={"max_event_bytes": 20_000})]
    async with mock.client() as client:
        with pytest.raises(tm.ApiError, match="max_event_bytes is 20000, but the request has 20001"):
            await client.save("b", NewEvent("Large", bytes(20_001)))
    assert not mock.requests["SaveEvents"]


async def test_what_is_missing_after_a_lost_removal_counts_as_removed(mock):
    mock.script["DeleteGroup"] += [LOST, v1.Error(reason=v1.NOT_FOUND)]
    async with mock.client() as client:
        assert await client.call("Groups.DeleteGroup", v1.DeleteGroupRequest()) == v1.DeleteGroupResponse()
        with pytest.raises(tm.ApiError):
            await client.call("Groups.DeleteGroup", v1.DeleteGroupRequest())


async def test_a_refused_token_file_is_read_again_once(mock, tmp_path):
    mock.script["SaveEvents"] += [UNKNOWN_CALLER]
    (file := tmp_path / "token").write_text("old")
    async with mock.client(credentials=Credentials.token_file(file)) as client:
        file.write_text("\ufeff new\r\n")
        with pytest.raises(tm.ApiError):
            await client.save("b", PAID)
    assert [headers["authorization"] for headers in mock.headers["SaveEvents"]][1:] == ["Bearer new"]


async def test_a_resumed_read_refuses_an_older_view_and_ends_with_the_first(mock):
    def page(applied, *numbers):
        view = v1.ReadState(applied_event_id=applied)
        return v1.ReadEventsResponse(events=events(*numbers), next_position=at(numbers[-1] + 1), read_state=view)

    mock.script["ReadEvents"] += [[page(4, 1, 2), LOST], [page(3, 3)], [page(9, 3, 4, 5), SILENT]]
    async with mock.client() as client:
        reader = client.read("b", count=7, consistency="local")
        assert [event.position.prepare async for event in reader] == [1, 2, 3, 4]
    assert reader.context_position == Position(1, 4)
    _, second, third = mock.requests["ReadEvents"]
    assert second == third
    assert (third.from_position, third.count, third.consistency.at_least.prepare_position) == (at(3), 5, 4)


async def test_a_reader_that_is_left_by_break_ends_its_stream(mock):
    mock.script["ReadEvents"] += [[v1.ReadEventsResponse(events=events(1), next_position=at(2)), SILENT]]
    async with mock.client() as client:
        async for _ in client.read("b"):
            break
        await asyncio.wait_for(mock.ended.wait(), 10)


async def test_a_subscription_resumes_after_its_heartbeat_in_the_same_boundary(mock):
    message = v1.CatchUpSubscribeToEventsResponse
    started = message(started={"after_position": at(1), "epoch": 9})
    mock.script["CatchUpSubscribeToEvents"] += [
        [started, message(heartbeat={"position": at(5)})],
        v1.Error(reason=v1.SUBSCRIBER_BUSY),
        [started, message(events={"events": events(6)}), SILENT],
    ]
    async with mock.client() as client, client.subscribe("b", name="n", resume=True) as subscription:
        assert (await anext(subscription)).position == subscription.position == Position(1, 6)
    last = mock.requests["CatchUpSubscribeToEvents"][-1]
    assert (last.after_position, last.resume) == (at(5), False)
    headers = mock.headers["CatchUpSubscribeToEvents"][-1]
    assert (headers["tidemark-incarnation"], headers["tidemark-previous-epoch"]) == ("7", "9")


@pytest.mark.parametrize(("seen", "asked"), [((), [9, 1]), ((5,), [9, 5]), ((6,), [9])])
async def test_a_subscription_goes_back_to_its_last_event_only_if_that_has_survived(mock, seen, asked):
    message = v1.CatchUpSubscribeToEventsResponse
    started, heartbeat = message(started={"after_position": at(1)}), message(heartbeat={"position": at(9)})
    mock.script["CatchUpSubscribeToEvents"] += [
        [started, message(events={"events": events(*seen)}), heartbeat],
        v1.Error(reason=v1.HISTORY_LOST, message="lost", history_lost={"last_position": at(5)}),
    ]
    async with mock.client() as client, client.subscribe("b") as subscription:
        with pytest.raises(tm.ApiError, match="lost"):
            _ = [event async for event in subscription]
    assert [one.after_position.prepare_position for one in mock.requests["CatchUpSubscribeToEvents"][1:]] == asked


async def test_streams_that_have_worked_renew_their_credentials_again_although_they_were_idle(mock, tmp_path):
    (file := tmp_path / "token").write_text("token")
    for method, started in [
        ("CatchUpSubscribeToEvents", v1.CatchUpSubscribeToEventsResponse(started={})),
        ("Consume", v1.ConsumeResponse(started={"group": {"definition": {"ack_timeout_ms": 30_000}}})),
    ]:
        mock.script[method] += [UNKNOWN_CALLER, [started, 1.5, UNKNOWN_CALLER], v1.Error(reason=v1.NOT_FOUND)]
    async with mock.client(credentials=Credentials.token_file(file)) as client:
        streams = client.subscribe("b").receive(), client.worker("b", "g").run(print)
        errors = await asyncio.gather(*streams, return_exceptions=True)
    assert [error.reason for error in errors] == ["NOT_FOUND"] * 2


async def test_the_latest_matches_are_joined_from_pages_of_one_view(mock):
    def page(number, context, next_index=0):
        results = [{"event": event} for event in events(number)]
        return v1.GetLatestByCriteriaResponse(results=results, context_position=at(context), next_index=next_index)

    mock.script["GetLatestByCriteria"] += [page(1, 2, 1), page(2, 2), page(1, 2, 1), page(3, 3), page(4, 4)]
    async with mock.client() as client:
        assert [event.position.prepare for event in (await client.latest("b", "a=1")).events] == [1, 2]
        assert (await client.latest("b", "a=1")).position == Position(1, 4)
    assert [request.from_index for request in mock.requests["GetLatestByCriteria"]] == [0, 1, 0, 1, 0]
    assert mock.requests["GetLatestByCriteria"][-1].count == 0


async def test_an_upload_gets_the_time_of_those_that_are_open_beside_it():
    cluster = Cluster(Options(TABLE["nodes"], discovery=False))
    first, second = Attempts(cluster), Attempts(cluster)
    first.begin_upload(bytes(320 << 10))
    second.begin_upload(bytes(96 << 10))
    assert 18 < second.next_deadline() - time.monotonic() <= 23
    first.end_upload()
    assert 10 < second.next_deadline() - time.monotonic() <= 13
