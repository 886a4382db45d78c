"""A TCP proxy on loopback that resets its connections, stalls them, or leads new ones elsewhere."""

import asyncio
import socket
import struct
import threading
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager, suppress
from functools import partial

# With this value of SO_LINGER, closing a socket sends a reset.
NO_LINGER = struct.pack("ii", 1, 0)


class Proxy:
    """Listens at one address for each target."""

    def __init__(self, targets: list[str]) -> None:
        self.targets = list(targets)
        """Where new connections go. Those that are open stay where they are."""
        self._ends: set[asyncio.StreamWriter] = set()
        self._flows = asyncio.Event()
        self._flows.set()
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        self._listeners = [self._run(self._listen(index)) for index in range(len(targets))]
        self.addresses = [f"127.0.0.1:{listener.sockets[0].getsockname()[1]}" for listener in self._listeners]

    def reset(self) -> None:
        """Resets all connections, as a proxy does when it reloads."""
        self._run(self._reset())

    @contextmanager
    def stalled(self) -> Iterator[None]:
        """Nothing passes meanwhile, not even the end of a connection."""
        self._loop.call_soon_threadsafe(self._flows.clear)
        try:
            yield
        finally:
            self._loop.call_soon_threadsafe(self._flows.set)

    def close(self) -> None:
        self._run(self._close())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def _run[T](self, work: Coroutine[None, None, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    async def _listen(self, index: int) -> asyncio.Server:
        return await asyncio.start_server(partial(self._serve, index), "127.0.0.1", 0)

    async def _serve(self, index: int, from_caller: asyncio.StreamReader, to_caller: asyncio.StreamWriter) -> None:
        host, _, port = self.targets[index].partition(":")
        ends = {to_caller}
        self._ends |= ends
        try:
            with suppress(OSError):
                from_target, to_target = await asyncio.open_connection(host, port)
                ends.add(to_target)
                self._ends |= ends
                await asyncio.gather(self._copy(from_caller, to_target), self._copy(from_target, to_caller))
        finally:
            self._ends -= ends
            to_caller.close()

    async def _copy(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            while data := await source.read(1 << 16):
                await self._flows.wait()
                sink.write(data)
                await sink.drain()
        await self._flows.wait()
        sink.close()

    async def _reset(self) -> None:
        for end in self._ends:
            # It may be closed already.
            with suppress(OSError):
                end.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, NO_LINGER)
            end.transport.abort()

    async def _close(self) -> None:
        for listener in self._listeners:
            listener.close()
        while serving := asyncio.all_tasks() - {asyncio.current_task()}:
            await self._reset()
            await asyncio.wait(serving, timeout=0.1)
