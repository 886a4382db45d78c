"""Measures the CPU that saves cost this process: `bench.py ADDRESS WAY AT_ONCE`.

For each line of input it makes that many saves, and prints the microseconds of one. Without arguments it prints the
pairs of ways. The stubs get the same event, and neither a key nor a deadline.
"""

import asyncio
import importlib
import json
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from importlib.resources import files
from pathlib import Path
from typing import Any

import grpc
from grpc_tools import protoc

from generate import PROTOS
from tidemark_client import AsyncClient, Client, NewEvent, v1

DATA = {"account": "a-17", "amount": 42, "note": "x" * 213}


def generated_stub(channel: grpc.Channel | grpc.aio.Channel) -> Any:
    with tempfile.TemporaryDirectory() as scratch:
        includes = [f"-I{PROTOS}", f"-I{files('grpc_tools') / '_proto'}"]
        protoc.main(["protoc", *includes, f"--grpc_python_out={scratch}", "tidemark/v1/event_store.proto"])
        text = Path(scratch, "tidemark/v1/event_store_pb2_grpc.py").read_text()
        Path(scratch, "stubs.py").write_text(text.replace("from tidemark.v1", "from tidemark_client.v1"))
        sys.path.append(scratch)
        return importlib.import_module("stubs").EventStoreStub(channel)


def request() -> v1.SaveEventsRequest:
    return v1.SaveEventsRequest(
        boundary="bench", events=[v1.EventToSave(event_type="Paid", data=json.dumps(DATA).encode())]
    )


def turns(at_once: int) -> Iterator[int]:
    """Yields how many saves each caller makes, and times what happens until the next turn."""
    for line in sys.stdin:
        times, began = int(line) // at_once, time.process_time()
        yield times
        print((time.process_time() - began) * 1e6 / (times * at_once), flush=True)


async def in_tasks(save: Callable[[], Awaitable[object]], at_once: int) -> None:
    async def repeat(times: int) -> None:
        for _ in range(times):
            await save()

    waiting = turns(at_once)
    # The loop runs between the turns, as that of an application does.
    while times := await asyncio.to_thread(next, waiting, 0):
        await asyncio.gather(*(repeat(times) for _ in range(at_once)))


def in_threads(save: Callable[[], object], at_once: int) -> None:
    def repeat(times: int) -> None:
        for _ in range(times):
            save()

    with ThreadPoolExecutor(at_once) as threads:
        for times in turns(at_once):
            list(threads.map(repeat, [times] * at_once))


async def with_asyncio(address: str, way: str, at_once: int) -> None:
    if way == "client":
        async with AsyncClient(address) as client:
            return await in_tasks(lambda: client.save("bench", NewEvent("Paid", DATA)), at_once)
    async with grpc.aio.insecure_channel(address) as channel:
        stub = generated_stub(channel)
        return await in_tasks(lambda: stub.SaveEvents(request()), at_once)


def measure(address: str, way: str, at_once: int) -> None:
    if way == "blocking-client":
        with Client(address) as client:
            return in_threads(lambda: client.save("bench", NewEvent("Paid", DATA)), at_once)
    if way == "blocking-stubs":
        with grpc.insecure_channel(address) as channel:
            stub = generated_stub(channel)
            return in_threads(lambda: stub.SaveEvents(request()), at_once)
    return asyncio.run(with_asyncio(address, way, at_once))


if __name__ == "__main__":
    if len(sys.argv) == 1:
        print("client stubs\nblocking-client blocking-stubs")
    else:
        measure(sys.argv[1], sys.argv[2], int(sys.argv[3]))
