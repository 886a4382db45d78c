"""Nodes that export spans against nodes that do not, in turns: the rate, and the processor time of the servers."""

import argparse
import subprocess
from contextlib import ExitStack
from functools import partial

from local_nodes import free_addresses

from .cluster import Cluster
from .figures import Runs, Settings, print_table

RATIOS = ["0", "0.01", "1"]
# It accepts every call and reads no span, as a collector on another machine would cost this one nothing.
COLLECTOR = """
const server = require("node:http2").createServer().on("sessionError", () => {});
server.on("stream", (stream) => stream.on("error", () => {}).resume().on("end", () => {
  if (stream.destroyed) return;
  stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
  stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" })).end(Buffer.alloc(5));
}));
const { hostname, port } = new URL(process.argv[1]);
server.listen(port, hostname);
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--nodes", type=int, default=1)


def measure(settings: Settings, options: argparse.Namespace) -> None:
    runs, endpoint = Runs(), f"http://{free_addresses(1)[0]}"
    with ExitStack() as running:
        running.callback(running.enter_context(subprocess.Popen(["node", "-e", COLLECTOR, endpoint])).kill)
        clusters = {name: running.enter_context(Cluster(settings, options.nodes)) for name in ["off", *RATIOS]}
        for name, cluster in clusters.items():
            if name in RATIOS:
                cluster.program.variables.update({"TIDEMARK_TRACES_ENDPOINT": endpoint, "TIDEMARK_TRACES_SAMPLE_RATIO": name})
            cluster.start()
        load = settings.load("conditional", 64)
        runs.take_turns(settings.runs, {name: partial(cluster.run, *load) for name, cluster in clusters.items()})
    figures = ("per_second", "server_cpu_us")
    rows = [[name, *(runs.spread(name, "off", one) for one in figures)] for name in clusters if name != "off"]
    print_table(["`traces.sample_ratio`", "rate", "CPU time of the server"], rows)
    print(runs.fsync())
