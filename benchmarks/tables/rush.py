"""Decisions on one context, one after another and all at once, through the drivers that `make clients` builds."""

import argparse
import itertools
import json
import subprocess
import sys
import time
from contextlib import ExitStack
from functools import partial

from client_folders import FOLDERS
from local_nodes import Nodes

from .clients import add_languages
from .cluster import Cluster
from .figures import Runs, Settings, print_table, repeated

PROCESSES = 8
BOUNDARY = "shop"
CLIENT = 1


class Driver:
    def __init__(self, language: str, nodes: Nodes, stack: ExitStack) -> None:
        program = FOLDERS[language] / "driver"
        process = stack.enter_context(subprocess.Popen([program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        assert process.stdin and process.stdout
        self._commands, self._answers, self._ids = process.stdin, process.stdout, itertools.count(CLIENT)
        # The driver exits when its input ends.
        stack.callback(self._commands.close)
        self._answers.readline()
        self._send({"do": "connect", "addresses": nodes.addresses})
        self.wait()

    def decide(self, sku: str) -> None:
        facts = [{"query": [[["sku", "eq", sku]]], "latest": True}]
        events = [{"type": "Sold", "data": json.dumps({"sku": sku})}]
        self._send({"do": "decide", "client": CLIENT, "boundary": BOUNDARY, "facts": facts, "events": events})

    def wait(self) -> None:
        answer = json.loads(self._answers.readline())
        if "ok" not in answer:
            sys.exit(f"a command has failed: {answer}")

    def _send(self, command: dict[str, object]) -> None:
        print(json.dumps({"id": next(self._ids), **command}), file=self._commands, flush=True)


def timed(nodes: Nodes, rounds: list[list[Driver]], is_shared: bool = True) -> float:
    """The decisions of a round run at once, one for each time that it lists a driver."""
    began, sku = time.monotonic(), f"s{time.monotonic_ns()}"
    for drivers in rounds:
        for number, driver in enumerate(drivers):
            driver.decide(sku if is_shared else f"{sku}-{number}")
        for driver in drivers:
            driver.wait()
    seconds = time.monotonic() - began
    stored = int(nodes.program.output("count", BOUNDARY, f"sku={sku}" if is_shared else f"sku^={sku}-"))
    if stored != sum(map(len, rounds)):
        sys.exit(f"{stored} events of {sku} are stored")
    return seconds


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_languages(parser)
    parser.add_argument("--decisions", type=int, default=200)


def row(cluster: Cluster, language: str, decisions: int) -> list[str]:
    with ExitStack() as stack:
        drivers = [Driver(language, cluster, stack) for _ in range(PROCESSES)]
        timed(cluster, [[driver] for driver in drivers] * 20)
        ways = {
            "serial": partial(timed, cluster, [drivers[:1]] * decisions),
            "one": partial(timed, cluster, [drivers[:1] * decisions]),
            "all": partial(timed, cluster, [drivers * (decisions // PROCESSES)]),
            "unrelated": partial(timed, cluster, [drivers[:1] * decisions], is_shared=False),
        }
        cells = {name: partial(repeated, cluster.settings, way) for name, way in ways.items()}
        runs = Runs().take_turns(cluster.settings.runs, cells)
    ratios = (runs.ratio(name, "serial", "seconds") for name in ways if name != "serial")
    return [language, f"{runs.median('serial', 'seconds'):.2f}", *ratios]


def measure(settings: Settings, options: argparse.Namespace) -> None:
    with Cluster(settings, 3) as cluster:
        cluster.start()
        cluster.program.output("boundary", "create", BOUNDARY)
        cluster.program.output("index", "create", BOUNDARY, "by_sku", "--field=sku", "--wait")
        rows = [row(cluster, language, options.decisions) for language in options.languages]
    print_table(["client", "one after another, s", "one process", f"{PROCESSES} processes", "unrelated contexts"], rows)
