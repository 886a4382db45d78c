"""Orisun's own load program against one node, and against Orisun on SQLite, in turns."""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from ..cluster import Cluster
from ..figures import Runs, Settings, print_table
from ..links.network import ip
from .other_stores import Servers, Store, listening, output

CLIENTS = {1: "1 client", 64: "64 clients", 256: "256 clients"}
ORISUN_ADDRESS = "127.0.0.1:5005"
ORISUN_SETTINGS = {"ORISUN_BACKEND": "sqlite", "ORISUN_SQLITE_SYNCHRONOUS": "FULL", "ORISUN_OTEL_ENABLED": "false"}
SERVER_PACKAGE = "github.com/OrisunLabs/Orisun/orisun"


@dataclass(frozen=True)
class Rate:
    per_second: float


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--source", type=Path, required=True, help="a clone of Orisun, with the release to measure checked out")


def build(source: Path, directory: Path) -> str:
    """Builds Orisun's server and load program into `directory`, and returns their version."""
    version = output("git", "-C", source, "describe", "--tags").removeprefix("v")
    commit = output("git", "-C", source, "rev-parse", "--short", "HEAD")
    date = output("git", "-C", source, "log", "-1", "--format=%cI")
    # The load program refuses to run unless it and the server have all three stamps.
    stamps = {"Version": version, "GitCommit": commit, "BuildTime": date}
    flags = " ".join(f"-X {SERVER_PACKAGE}.{name}={value} -X main.benchmark{name}={value}" for name, value in stamps.items())
    output("go", "-C", source, "build", "-ldflags", flags, "-o", f"{directory}/", "./cmd/orisun-sqlite", "./cmd/orisun-bench")
    return version


def leave_the_network() -> None:
    """Moves this process into a network namespace of its own, because Orisun listens on every interface."""
    os.unshare(os.CLONE_NEWNET)
    ip("link set lo up")


def run_scenarios(settings: Settings, address: str) -> dict[tuple[str, int], Rate]:
    """Returns the rate for each scenario and number of clients. The load program fails if any request does."""
    with tempfile.TemporaryDirectory(dir=settings.directory) as results:
        place = [f"--address={address}", "--backend=sqlite", "--create-boundary", f"--output={results}"]
        load = ["--scenarios=all", f"--concurrency={','.join(map(str, CLIENTS))}"]
        times = [f"--duration={settings.seconds}s", "--warmup=500ms"]
        subprocess.run([settings.directory / "orisun-bench", *place, *load, *times], stdout=sys.stderr, check=True)
        [report] = Path(results).glob("*/results.json")
        points = json.loads(report.read_text())["results"]
    return {(point["scenario"], point["concurrency"]): Rate(point["events_per_second"]) for point in points}


def measure(settings: Settings, options: argparse.Namespace) -> None:
    if os.geteuid() != 0:
        sys.exit("this table needs root, to keep Orisun in a network namespace")
    version = build(options.source.resolve(), settings.directory)
    leave_the_network()
    server = Servers([[]], [ORISUN_ADDRESS], lambda: listening(ORISUN_ADDRESS))
    orisun = Store("Orisun", str(settings.directory / "orisun-sqlite"), lambda: server, ORISUN_SETTINGS)

    runs = Runs()
    for _ in range(settings.runs):
        with Cluster(settings, 1) as cluster:
            cluster.start()
            runs.add("fsync probe", cluster.run(*settings.load("save", 1)))
            own_rates = run_scenarios(settings, cluster.addresses[0])
        with orisun.running(settings.directory) as (address, _):
            other_rates = run_scenarios(settings, address)
        for point, rate in own_rates.items():
            runs.add(("Tidemark", *point), rate)
            runs.add(("Orisun", *point), other_rates[point])

    def cell(scenario: str, clients: int) -> str:
        own = ("Tidemark", scenario, clients)
        other = ("Orisun", scenario, clients)
        return f"{runs.shown(own)} / {runs.shown(other)} **{runs.median(own) / runs.median(other):.1f}**"

    scenarios = dict.fromkeys(scenario for scenario, _ in own_rates)
    rows = ([f"`{scenario}`", *(cell(scenario, clients) for clients in CLIENTS)] for scenario in scenarios)
    print_table(["events/s: Tidemark / Orisun **ratio**", *CLIENTS.values()], rows)
    print(f"The other store was Orisun {version}. {runs.fsync()}")
