#!/usr/bin/env python3
"""Times decisions on one context, one after another and all at once, through the drivers of the conformance suite.

    benchmarks/measure-rush.py PROGRAM LANGUAGE… [--decisions 200] [--runs 5]

`make clients` builds the drivers. It ends with 1 if a decision fails or an event is missing.
"""

import argparse
import itertools
import json
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median

sys.path.append(str(Path(__file__).resolve().parents[1] / "scripts/lib"))

from local_nodes import Nodes

REPOSITORY = Path(__file__).resolve().parent.parent
PROCESSES = 8
BOUNDARY = "shop"
CLIENT = 1


class Driver:
    def __init__(self, language: str, nodes: Nodes, stack: ExitStack) -> None:
        program = REPOSITORY / ("client" if language == "rust" else f"clients/{language}") / "driver"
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


def timed(nodes: Nodes, rounds: list[list[Driver]], sku: str, is_shared: bool = True) -> float:
    """The decisions of a round run at once, one for each time that it lists a driver."""
    began = time.monotonic()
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


def measure(language: str, nodes: Nodes, decisions: int, runs: int) -> str:
    with ExitStack() as stack:
        drivers = [Driver(language, nodes, stack) for _ in range(PROCESSES)]
        timed(nodes, [[driver] for driver in drivers] * 20, f"{language}_warm")
        serial, ratios = [], []
        for run in range(runs):
            name = f"{language}_{run}"
            serial.append(timed(nodes, [drivers[:1]] * decisions, f"{name}_serial"))
            one = timed(nodes, [drivers[:1] * decisions], f"{name}_one")
            all_of_them = timed(nodes, [drivers * (decisions // PROCESSES)], f"{name}_all")
            unrelated = timed(nodes, [drivers[:1] * decisions], f"{name}_unrelated", is_shared=False)
            ratios.append([seconds / serial[-1] for seconds in (one, all_of_them, unrelated)])
    cells = (f"{median(column):.2f} (at most {max(column):.2f})" for column in zip(*ratios))
    return f"| {language} | {median(serial):.2f} | {' | '.join(cells)} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", type=Path)
    parser.add_argument("languages", nargs="+")
    parser.add_argument("--decisions", type=int, default=200)
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory, Nodes(options.program, Path(directory), 3) as nodes:
        nodes.start_missing()
        nodes.program.output("boundary", "create", BOUNDARY)
        nodes.program.output("index", "create", BOUNDARY, "by_sku", "--field=sku", "--wait")
        print(f"| client | one after another, s | one process | {PROCESSES} processes | unrelated contexts |")
        print("| --- | --- | --- | --- | --- |")
        for language in options.languages:
            print(measure(language, nodes, options.decisions, options.runs), flush=True)


if __name__ == "__main__":
    main()
