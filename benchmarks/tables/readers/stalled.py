"""What subscribers that have stopped reading cost one node: its memory, and the rate of a subscriber that reads."""

import argparse
import resource
import socket
import sys
from contextlib import ExitStack
from functools import partial

from local_nodes import metric
from usage import memory_mib, wait_until_quiet

from ..cluster import Cluster
from ..delivery import catch_up
from ..figures import Runs, Settings, event_count, print_table, repeated

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, SETTINGS, PING = 0, 1, 4, 6
END_STREAM, END_HEADERS = 1, 4
# A CatchUpSubscribeToEventsRequest with the boundary `bench` and an empty `after_position`, which is the start.
REQUEST = b"\x0a\x05bench\x1a\x00"


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--subscribers", type=int, default=5000, help="that stall, each on its own connection")
    parser.add_argument("--events", type=event_count, default=3 * 10**5, help="in the boundary")


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


def subscribe_and_stall(address: str) -> socket.socket:
    """Speaks HTTP/2 itself, because a library would go on reading and grant the node more room."""
    fields = {
        b":method": b"POST",
        b":scheme": b"http",
        b":authority": address.encode(),
        b":path": b"/tidemark.v1.Subscriptions/CatchUpSubscribeToEvents",
        b"content-type": b"application/grpc",
        b"te": b"trailers",
    }
    literals = (bytes([0, len(name)]) + name + bytes([len(value)]) + value for name, value in fields.items())
    message = b"\0" + len(REQUEST).to_bytes(4) + REQUEST
    host, port = address.split(":")
    connection = socket.create_connection((host, int(port)))
    connection.sendall(PREFACE + frame(SETTINGS, 0, 0, b""))
    connection.sendall(frame(HEADERS, END_HEADERS, 1, b"".join(literals)) + frame(DATA, END_STREAM, 1, message))
    return connection


def measure(settings: Settings, options: argparse.Namespace) -> None:
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with Cluster(settings, 1) as cluster, ExitStack() as connections:
        cluster.start()
        cluster.fill(options.events)
        [address], [pid] = cluster.addresses, cluster.pids()
        reading = partial(repeated, settings, partial(catch_up, cluster, options.events))
        runs = Runs().take_turns(settings.runs, {"alone": reading})
        idle_mib = memory_mib(pid)

        stalled = [connections.enter_context(subscribe_and_stall(address)) for _ in range(options.subscribers)]
        for _ in range(settings.runs):
            # The node closes a connection on which it hears nothing.
            for connection in stalled:
                connection.sendall(frame(PING, 0, 0, bytes(8)))
            wait_until_quiet([pid])
            runs.add("beside", reading())
        grown_mib = memory_mib(pid) - idle_mib
        if (connected := metric(address, "subscriptions")) < options.subscribers:
            sys.exit(f"only {connected:.0f} subscribers were connected to the end: lower --seconds")

    ratio = runs.median("alone", "seconds") / runs.median("beside", "seconds")
    head = ["stalled subscribers", "memory above the idle node's", "another one's catch-up ÷ alone"]
    print_table(head, [[f"{options.subscribers:,}", f"{grown_mib:,.0f} MiB", f"{ratio:.2f}"]])
