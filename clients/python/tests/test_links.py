"""A node or a proxy that limits the calls of one connection."""

import asyncio

from mock_node import SILENT, MockNode
from waiting import until

from tidemark_client import NewEvent, _link, v1

CAUGHT_UP = v1.CatchUpSubscribeToEventsResponse(caught_up={})
SUBSCRIBE = "CatchUpSubscribeToEvents"


def open_links(client):
    return sum(not entry.link.is_dropped for entry in client._cluster.topology.preferred.links._entries)


async def test_streams_beyond_the_limit_take_further_connections_until_they_end(monkeypatch):
    monkeypatch.setattr(_link, "SPARE_IDLE_MAX", 0.1)
    async with MockNode(calls_max=4) as node, node.client() as client:
        node.script[SUBSCRIBE] += [[CAUGHT_UP, SILENT]]
        node.script["SaveEvents"] += [v1.WriteResult()]
        boards = [client.subscribe("b") for _ in range(12)]
        await asyncio.gather(*(board.receive() for board in boards))
        await asyncio.gather(*(client.save("b", NewEvent("Paid", {})) for _ in range(30)))
        await until(lambda: len(node.requests["Ping"]) >= 9)
        assert (len(node.requests[SUBSCRIBE]), len(node.requests["SaveEvents"])) == (12, 30)
        assert not node.ended.is_set()
        for board in boards:
            await board.close()
        await until(lambda: open_links(client) == 1)


async def test_a_spare_connection_is_not_idle_while_it_carries_a_ping(monkeypatch):
    monkeypatch.setattr(_link, "SPARE_IDLE_MAX", 0.3)
    async with MockNode(calls_max=1) as node, node.client() as client:
        node.script[SUBSCRIBE] += [[CAUGHT_UP, SILENT]]
        node.script["Ping"][:] = [[0.7, v1.PingResponse()]]
        await (board := client.subscribe("b")).receive()
        link = board._open[1]._link
        await until(lambda: link.is_dropped or len(node.requests["Ping"]) >= 3)
        assert not link.is_dropped


async def test_a_silent_node_is_noticed_although_its_connection_is_full():
    async with MockNode(calls_max=1) as node, node.client() as client:
        node.script[SUBSCRIBE] += [[CAUGHT_UP, SILENT]]
        await (board := client.subscribe("b")).receive()
        link = board._open[1]._link
        node.script["Ping"][:] = [SILENT]
        await until(lambda: link.is_dropped)
