"""Nodes that export spans against nodes that do not, in turns: the rate, and the processor time of the servers."""

import argparse
import subprocess
from contextlib import ExitStack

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
        # The second one shows how much equal nodes differ.
        clusters = {name: running.enter_context(Cluster(settings, options.nodes)) for name in ["off", "off, again", *RATIOS]}
        for name, cluster in clusters.items():
            if name in RATIOS:
                cluster.program.variables.update({"TIDEMARK_TRACES_ENDPOINT": endpoint, "TIDEMARK_TRACES_SAMPLE_RATIO": name})
            cluster.start()
        for _ in range(settings.runs):
            for name, cluster in clusters.items():
                runs.add(name, cluster.run(*settings.load("conditional", 64, 1)))
    figures = ("per_second", "server_cpu_us")
    rows = [[name, f"{runs.median(name):,.0f}", *(runs.ratio(name, "off", one) for one in figures)] for name in clusters]
    print_table(["sample ratio", "per second", "rate ratio", "CPU ratio"], rows)
    print(runs.fsync())
