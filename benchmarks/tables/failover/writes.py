"""Writes through a follower at a fixed pace, without waiting for responses, so that no client's timeout or back-off counts."""

import asyncio
import json
import os
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from functools import partial
from itertools import pairwise
from signal import Signals
from typing import Any

from local_nodes import PATIENCE_SECONDS

from ..cluster import Cluster
from ..delay import parts
from ..figures import Settings, Timed
from ..peers.other_stores import ETCD, NATS

PACE_SECONDS = 0.005
TIMEOUT_SECONDS = 2
STEADY_WRITES = 150
"""Are acknowledged before the fault, and again after it."""


async def longest_pause(write: Callable[[], Awaitable[bool]], leader: int, fault: Signals) -> Timed:
    acknowledged: list[float] = []
    attempts = []

    async def attempt() -> None:
        with suppress(OSError):
            if await asyncio.wait_for(write(), TIMEOUT_SECONDS):
                acknowledged.append(time.monotonic())

    async def write_until(holds: Callable[[], bool]) -> None:
        async with asyncio.timeout(PATIENCE_SECONDS):
            while not holds():
                attempts.append(asyncio.create_task(attempt()))
                await asyncio.sleep(PACE_SECONDS)

    await write_until(lambda: len(acknowledged) >= STEADY_WRITES)
    acknowledged[:] = [time.monotonic()]
    os.kill(leader, fault)
    await write_until(lambda: os.waitid(os.P_PID, leader, os.WEXITED | os.WSTOPPED | os.WNOHANG | os.WNOWAIT) is not None)
    enough = len(acknowledged) + STEADY_WRITES
    await write_until(lambda: len(acknowledged) >= enough)
    return Timed(max(later - earlier for earlier, later in pairwise(acknowledged)))


async def post(address: str, path: str, message: object) -> bool:
    body = json.dumps(message)
    head = f"POST {path} HTTP/1.1\r\nHost: {address}\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
    reader, writer = await asyncio.open_connection(*parts(address))
    with closing(writer):
        writer.write(f"{head}\r\n\r\n{body}".encode())
        return b" 200 " in await reader.readline()


async def ask_nats(address: str, subject: str, message: object) -> dict[str, Any]:
    """The response is empty if nobody listens on the subject."""
    body, inbox = json.dumps(message), f"inbox.{time.monotonic_ns()}"
    reader, writer = await asyncio.open_connection(*parts(address))
    with closing(writer):
        writer.write(b'CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\n')
        writer.write(f"SUB {inbox} 1\r\nPUB {subject} {inbox} {len(body)}\r\n{body}\r\n".encode())
        while (line := await reader.readline()) and not line.startswith(b"HMSG"):
            if line.startswith(b"MSG"):
                return dict(json.loads(await reader.readline()))
        return {}


def tidemark(settings: Settings, fault: Signals) -> Timed:
    with Cluster(settings, 3) as cluster:
        cluster.start()
        cluster.program.output("boundary", "create", "bench")
        leader, save = cluster.leader(), {"boundary": "bench", "events": [{"eventType": "Written", "data": {}}]}
        write = partial(post, cluster.address_of(leader % 3 + 1), "/tidemark.v1.EventStore/SaveEvents", save)
        return asyncio.run(longest_pause(write, cluster.nodes[leader].pid, fault))


def etcd(settings: Settings, fault: Signals) -> Timed:
    with ETCD.running(settings.directory) as (leader, pids):
        follower = next(address for address in pids if address != leader)
        write = partial(post, follower, "/v3/kv/put", {"key": "YQ==", "value": "YQ=="})
        return asyncio.run(longest_pause(write, pids[leader], fault))


async def create_stream(address: str) -> int:
    """Returns the number of its leader, once both followers have caught up."""
    give_up = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < give_up:
        with suppress(OSError):
            creating = ask_nats(address, "$JS.API.STREAM.CREATE.bench", {"name": "bench", "num_replicas": 3})
            group = (await asyncio.wait_for(creating, TIMEOUT_SECONDS)).get("cluster", {})
            if sum(replica["current"] for replica in group.get("replicas", [])) == 2:
                return int(group["leader"])
        await asyncio.sleep(0.1)
    sys.exit("NATS has created no stream with three replicas")


def nats(settings: Settings, fault: Signals) -> Timed:
    with NATS.running(settings.directory, nats_options="") as (first, pids):
        leader, addresses = asyncio.run(create_stream(first)), list(pids)

        async def write() -> bool:
            return bool((await ask_nats(addresses[leader - 1], "bench", {})).get("seq"))

        return asyncio.run(longest_pause(write, pids[addresses[leader]], fault))
