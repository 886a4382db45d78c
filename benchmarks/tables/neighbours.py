"""What an append costs beside consumer groups that it does not match, each with a consumer."""

import argparse
import json
import socket
import sys
from contextlib import ExitStack
from functools import partial

from local_nodes import PATIENCE_SECONDS

from .cluster import Cluster
from .delay import parts
from .figures import Runs, Settings, print_table

CLIENTS = [1, 64]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--groups", type=int, default=200)


def consume(address: str, group: str) -> socket.socket:
    definition = {"name": group, "query": f"@type={group}"}
    line = json.dumps({"open": {"boundary": "bench", "group": group, "credit": 10, "create": definition}}) + "\n"
    head = f"POST /tidemark.v1.Groups/Consume HTTP/1.1\r\nHost: {address}\r\nContent-Type: application/x-ndjson"
    stream = socket.create_connection(parts(address), PATIENCE_SECONDS)
    stream.sendall(f"{head}\r\nTransfer-Encoding: chunked\r\n\r\n{len(line):x}\r\n{line}\r\n".encode())
    with stream.makefile() as response:
        if "started" not in (first := next((text for text in response if text.startswith("{")), "")):
            sys.exit(f"the consumer of {group} has not started: {first}")
    return stream


def measure(settings: Settings, options: argparse.Namespace) -> None:
    with Cluster(settings, 1) as alone, Cluster(settings, 1) as beside, ExitStack() as consumers:
        nodes = {"alone": alone, "beside": beside}
        for node in nodes.values():
            node.start()
            node.program.output("boundary", "create", "bench")
        for number in range(options.groups):
            consumers.enter_context(consume(beside.url, f"other{number}"))
        cells = {(name, count): partial(nodes[name].run, *settings.load("save", count)) for count in CLIENTS for name in nodes}
        runs = Runs().take_turns(settings.runs, cells)
    figures = ["per_second", "server_cpu_us"]
    rows = ([str(count), *(runs.spread(("beside", count), ("alone", count), one) for one in figures)] for count in CLIENTS)
    print_table(["clients", f"rate beside {options.groups} groups ÷ alone", "CPU time of the server ÷ alone"], rows)
