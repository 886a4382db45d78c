"""A client keeps to one cluster. The mock ignores the identity of a call, so the client must compare by itself."""

import asyncio
import pickle

import pytest
from mock_node import LOST, SILENT, MockNode
from waiting import until

import tidemark_client as tm
from tidemark_client import AsyncClient, NewEvent, Options, v1

OURS, NONCE, THEIRS = "a" * 32, "-" + "1" * 16, "b" * 32
KEY = "tidemark-cluster-identity"
PAID = NewEvent("Paid", {})
WRITTEN = v1.WriteResult(write_id="w")


@pytest.fixture
async def other():
    async with MockNode(THEIRS) as node:
        yield node


async def test_an_advertised_address_of_another_cluster_gets_nothing_but_the_question(mock, other, caplog):
    mock.become(OURS, [other, mock])
    mock.script["SaveEvents"] += [WRITTEN]
    async with AsyncClient(mock.address) as client:
        await client.save("b", PAID)
        await until(lambda: len(other.requests["GetServerInfo"]) > 2)
        assert client.cluster_identity == OURS
    assert list(other.requests) == ["GetServerInfo"]
    assert other.headers["GetServerInfo"][0][KEY] == mock.headers["SaveEvents"][0][KEY] == OURS
    assert caplog.text.count(f"leads to the cluster {THEIRS}") == 1


async def test_only_a_configured_address_completes_the_identity(mock, other):
    mock.become(OURS, [other, mock])
    other.become(OURS + NONCE, [other, mock])
    async with AsyncClient(Options(mock.address, refresh_interval=0.05)) as client:
        await until(lambda: len(other.requests["GetClusterInfo"]) > 1)
        assert client.cluster_identity == OURS
        mock.become(OURS + NONCE, [other, mock])
        await until(lambda: client.cluster_identity == OURS + NONCE)


async def test_a_replaced_cluster_gets_new_saves_but_nothing_that_began_before(mock, caplog):
    mock.become(OURS)
    mock.script["SaveEvents"] += [SILENT, WRITTEN]
    mock.script["ReadEvents"] += [[v1.ReadEventsResponse(events=[{}], next_position={}), SILENT]]
    async with mock.client() as client:
        await anext(reader := client.read("b"))
        saving = asyncio.create_task(client.save("b", PAID))
        await until(lambda: mock.requests["SaveEvents"])
        mock.become(THEIRS)
        await mock.restart()
        with pytest.raises(tm.OutcomeUnknownError) as unknown:
            await saving
        assert client.cluster_identity == THEIRS
        fresh = mock.client()
        for call in [unknown.value.retry(), pickle.loads(pickle.dumps(unknown.value)).retry(fresh), anext(reader)]:
            with pytest.raises(tm.ApiError) as raised:
                await call
            assert (raised.value.reason, raised.value.detail.what) == ("OTHER_CLUSTER", THEIRS)
        await fresh.close()
        await client.save("b", PAID)
    assert [headers[KEY] for headers in mock.headers["SaveEvents"]] == [OURS, THEIRS]
    assert f"moves to {THEIRS}" in caplog.text


async def test_the_client_stays_while_a_member_of_its_cluster_answers(mock, other):
    for node in mock, other:
        node.become(OURS, [mock, other])
        node.script["SaveEvents"] += [WRITTEN]
    async with AsyncClient(mock.address) as client:
        mock.become(THEIRS)
        await mock.restart()
        asked = len(mock.requests["GetServerInfo"])
        await client.save("b", PAID)
        await until(lambda: len(mock.requests["GetServerInfo"]) > asked + 3)
        assert (client.cluster_identity, mock.requests["SaveEvents"]) == (OURS, [])


async def test_a_round_that_began_before_the_members_were_known_moves_nothing(mock, other, caplog):
    for node in mock, other:
        node.become(OURS, [mock, other])
    # Connecting and the first refresh in the background each ask once.
    mock.script["GetClusterInfo"].insert(0, [0.5, v1.Error(reason=v1.OTHER_CLUSTER, subject={"what": THEIRS})])
    async with AsyncClient(mock.address):
        await until(lambda: f"leads to the cluster {THEIRS}" in caplog.text or len(mock.requests["GetClusterInfo"]) > 2)
        assert "moves to" not in caplog.text


async def test_a_known_neighbour_does_not_replace_a_cluster_that_is_down(mock, other, caplog):
    mock.become(OURS, [mock])
    other.script["GetServerInfo"][:] = [LOST]
    async with AsyncClient(Options([mock.address, other.address], refresh_interval=0.05)) as client:
        other.become(THEIRS)
        # Without a leader the client keeps asking all addresses.
        mock.become(OURS, [mock], leader=0)
        await until(lambda: f"leads to the cluster {THEIRS}" in caplog.text)
        await mock.server.stop(None)
        with pytest.raises((tm.UnavailableError, tm.OutcomeUnknownError)):
            await client.save("b", PAID, timeout=1.5)
        assert (client.cluster_identity, other.requests["SaveEvents"]) == (OURS, [])


async def test_a_client_that_is_given_an_identity_never_moves(mock, other):
    with pytest.raises(tm.ApiError) as raised:
        await AsyncClient.connect(Options(other.address, cluster_identity=OURS))
    assert raised.value.reason == "OTHER_CLUSTER"
    mock.become(OURS)
    async with AsyncClient(Options([other.address, mock.address], cluster_identity=OURS)) as client:
        mock.become(THEIRS)
        await mock.restart()
        with pytest.raises((tm.UnavailableError, tm.OutcomeUnknownError)):
            await client.save("b", PAID, timeout=0.7)
        assert (client.cluster_identity, mock.requests["SaveEvents"]) == (OURS, [])


async def test_a_retry_sends_the_same_save_and_never_says_that_nothing_was_written(mock):
    mock.become(OURS)
    mock.script["GetLatestByCriteria"] += [v1.GetLatestByCriteriaResponse()]
    mock.script["SaveEvents"] += [LOST, v1.Error(reason=v1.UNAUTHENTICATED), v1.Error(reason=v1.NO_QUORUM)]
    async with mock.client() as client:
        with pytest.raises(tm.OutcomeUnknownError) as first:
            await client.decide("b", tm.latest("seat=1"), lambda _: PAID)
        with pytest.raises(tm.OutcomeUnknownError) as second:
            await first.value.retry(timeout=0.2)
        mock.script["SaveEvents"][:] = [WRITTEN]
        assert (await second.value.retry()).write_id == "w"
    assert first.value.request.consistency[0].query.text == "seat=1"
    assert all(save == first.value.request for save in mock.requests["SaveEvents"])


def test_a_node_refuses_a_client_of_another_cluster(client, address):
    assert client.cluster_identity
    with pytest.raises(tm.ApiError) as raised:
        tm.Client.connect(Options(address, cluster_identity=THEIRS))
    assert raised.value.detail.what.startswith(client.cluster_identity)
