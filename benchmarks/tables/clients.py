"""The processor time that an append costs each client, against that of its language's bare gRPC stubs."""

import argparse
import subprocess
import time
from contextlib import ExitStack
from dataclasses import dataclass
from statistics import mean

from client_folders import FOLDERS

from .cluster import Cluster
from .figures import Runs, Settings, print_table

# Until then, Node.js still compiles.
WARM_UP_SAVES = 5000
STEP_SAVES_MIN = 64
STEP_SAVES_OF_A_CALLER = 5


@dataclass(frozen=True)
class Cost:
    micros: float
    seconds: float


def add_languages(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--languages", nargs="+", choices=sorted(FOLDERS), default=sorted(FOLDERS))


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_languages(parser)
    parser.add_argument("--at-once", type=int, nargs="+", default=[1, 64])


def step(bench: subprocess.Popen[str], saves: int) -> Cost:
    assert bench.stdin and bench.stdout
    began = time.monotonic()
    print(saves, file=bench.stdin, flush=True)
    return Cost(float(bench.stdout.readline()), time.monotonic() - began)


def compare(settings: Settings, commands: list[list[str]], saves: int) -> list[str]:
    """Within a run the two alternate in short steps: their difference is smaller than the noise between runs."""
    runs = Runs()
    with ExitStack() as running:
        benches = [
            running.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            for command in commands
        ]
        for bench in benches:
            step(bench, WARM_UP_SAVES)
        for _ in range(settings.runs):
            steps, end = [], time.monotonic() + settings.seconds
            while time.monotonic() < end:
                steps.append([step(bench, saves) for bench in benches])
            for cell, own in zip(("client", "stubs"), zip(*steps, strict=True), strict=True):
                runs.add(cell, Cost(mean(one.micros for one in own), mean(one.seconds for one in own)))
    ratios = runs.ratio("client", "stubs", "micros"), runs.ratio("stubs", "client", "seconds")
    return [f"{runs.median('client', 'micros'):.0f}", *ratios]


def measure(settings: Settings, options: argparse.Namespace) -> None:
    rows = []
    with Cluster(settings, 3) as cluster:
        cluster.start()
        cluster.program.output("boundary", "create", "bench")
        for language in options.languages:
            bench = [str(FOLDERS[language] / "tasks"), "bench"]
            for ways in map(str.split, subprocess.check_output(bench, text=True).splitlines()):
                for at_once in options.at_once:
                    commands = [[*bench, cluster.address_of(cluster.leader()), way, str(at_once)] for way in ways]
                    figures = compare(settings, commands, max(STEP_SAVES_MIN, STEP_SAVES_OF_A_CALLER * at_once))
                    rows.append([f"{language} {ways[0]}", str(at_once), *figures])
    print_table(["client", "appends at once", "µs per append", "CPU time ÷ stubs", "rate ÷ stubs"], rows)
