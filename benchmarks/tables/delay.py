"""TCP proxies that hold each piece of data back for a fixed time."""

import asyncio
import threading
from contextlib import suppress


def start_proxies(routes: dict[str, str], delay_seconds: float) -> None:
    """From each listening address to its target, delayed in both directions, until the program ends."""
    loop = asyncio.new_event_loop()
    for listen, target in routes.items():
        loop.run_until_complete(serve(listen, target, delay_seconds))
    threading.Thread(target=loop.run_forever, daemon=True).start()


async def serve(listen: str, target: str, delay_seconds: float) -> None:
    async def pump(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        later = asyncio.get_running_loop().call_later
        with suppress(OSError):
            while data := await source.read(1 << 20):
                later(delay_seconds, sink.write, data)
                await sink.drain()
        later(delay_seconds, sink.close)

    async def connect(from_caller: asyncio.StreamReader, to_caller: asyncio.StreamWriter) -> None:
        try:
            from_target, to_target = await asyncio.open_connection(*parts(target))
        except OSError:
            to_caller.close()
            return
        await asyncio.gather(pump(from_caller, to_target), pump(from_target, to_caller))

    await asyncio.start_server(connect, *parts(listen))


def parts(address: str) -> tuple[str, int]:
    host, port = address.split(":")
    return host, int(port)
