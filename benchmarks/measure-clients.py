#!/usr/bin/env python3
"""Compares the processor time that a save costs each client with that of its language's bare gRPC stubs.

Each runs in a process of its own against three nodes. They take many short turns, so that both meet the same noise.
Prints the medians, the median and the quartiles of the ratios within the turns, and the median ratio of their rates.
"""

import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median, quantiles
from typing import NamedTuple

sys.path.append(str(Path(__file__).resolve().parents[1] / "scripts/lib"))

from client_folders import FOLDERS, parser_of_languages
from local_nodes import Nodes

# Until then, Node.js still compiles.
WARM_UP_SAVES = 5000
TURN_SAVES_MIN = 64
TURN_SAVES_OF_A_CALLER = 5


class Turn(NamedTuple):
    micros: float
    seconds: float


def turn(bench: subprocess.Popen[str], saves: int) -> Turn:
    assert bench.stdin and bench.stdout
    began = time.monotonic()
    print(saves, file=bench.stdin, flush=True)
    return Turn(float(bench.stdout.readline()), time.monotonic() - began)


def take_turns(commands: list[list[str]], seconds: float, saves: int) -> list[list[Turn]]:
    with ExitStack() as running:
        benches = [
            running.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            for command in commands
        ]
        for bench in benches:
            turn(bench, WARM_UP_SAVES)
        turns: list[list[Turn]] = []
        end = time.monotonic() + seconds
        while len(turns) < 2 or time.monotonic() < end:
            turns.append([turn(bench, saves) for bench in benches])
        return turns


def figures(turns: list[list[Turn]]) -> str:
    client, stubs = (median(one.micros for one in column) for column in zip(*turns, strict=True))
    lower, middle, upper = quantiles([one.micros / other.micros for one, other in turns])
    rate = median(other.seconds / one.seconds for one, other in turns)
    return f"{client:.0f} | {stubs:.0f} | {middle:.2f} | {lower:.2f} to {upper:.2f} | {rate:.2f} | {len(turns)}"


def main() -> None:
    parser = parser_of_languages(__doc__)
    parser.add_argument("--seconds", type=float, default=60, help="for each row")
    parser.add_argument("--at-once", type=int, nargs="+", default=[1, 64])
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch, Nodes(options.tidemark, Path(scratch), 3) as nodes:
        nodes.start_missing()
        nodes.program.output("boundary", "create", "bench")
        print("| client | saves at once | µs per save | stubs | ratio | quartiles | rate | turns |\n" + "| --- " * 8 + "|")
        for language in options.languages:
            bench = [str(FOLDERS[language] / "tasks"), "bench"]
            for ways in map(str.split, subprocess.check_output(bench, text=True).splitlines()):
                for at_once in options.at_once:
                    commands = [[*bench, nodes.address_of(nodes.leader()), way, str(at_once)] for way in ways]
                    turns = take_turns(commands, options.seconds, max(TURN_SAVES_MIN, TURN_SAVES_OF_A_CALLER * at_once))
                    print(f"| {language} {ways[0]} | {at_once} | {figures(turns)} |", flush=True)


if __name__ == "__main__":
    main()
