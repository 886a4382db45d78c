"""Prints the microseconds of CPU that one save costs this process: `bench.py ADDRESS WAY SAVES AT_ONCE`.

Without arguments it prints the pairs of ways. The stubs get the same event, and neither a key nor a deadline.
"""

import asyncio
import importlib
import json
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from importlib.resources import files
from pathlib import Path
from typing import Any

import grpc
from grpc_tools import protoc

from generate import PROTOS
from tidemark_client import AsyncClient, Client, NewEvent, v1

DATA = {"account": "a-17", "amount": 42, "note": "x" * 213}
WARM_UP = 500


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


async def in_tasks(save: Callable[[], Awaitable[object]], saves: int, at_once: int) -> float:
    async def repeat(times: int) -> None:
        for _ in range(times):
            await save()

    await repeat(WARM_UP)
    began = time.process_time()
    await asyncio.gather(*(repeat(saves // at_once) for _ in range(at_once)))
    return time.process_time() - began


def in_threads(save: Callable[[], object], saves: int, at_once: int) -> float:
    def repeat(times: int) -> None:
        for _ in range(times):
            save()

    repeat(WARM_UP)
    began = time.process_time()
    with ThreadPoolExecutor(at_once) as threads:
        list(threads.map(repeat, [saves // at_once] * at_once))
    return time.process_time() - began


async def with_asyncio(address: str, way: str, saves: int, at_once: int) -> float:
    if way == "client":
        async with AsyncClient(address) as client:
            return await in_tasks(lambda: client.save("bench", NewEvent("Paid", DATA)), saves, at_once)
    async with grpc.aio.insecure_channel(address) as channel:
        stub = generated_stub(channel)
        return await in_tasks(lambda: stub.SaveEvents(request()), saves, at_once)


def measure(address: str, way: str, saves: int, at_once: int) -> float:
    if way == "blocking-client":
        with Client(address) as client:
            return in_threads(lambda: client.save("bench", NewEvent("Paid", DATA)), saves, at_once)
    if way == "blocking-stubs":
        with grpc.insecure_channel(address) as channel:
            stub = generated_stub(channel)
            return in_threads(lambda: stub.SaveEvents(request()), saves, at_once)
    return asyncio.run(with_asyncio(address, way, saves, at_once))


if __name__ == "__main__":
    if len(sys.argv) == 1:
        print("client stubs\nblocking-client blocking-stubs")
    else:
        saves, at_once = map(int, sys.argv[3:])
        print(measure(sys.argv[1], sys.argv[2], saves, at_once) * 1e6 / (saves // at_once * at_once))
