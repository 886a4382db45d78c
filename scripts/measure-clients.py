#!/usr/bin/env python3
"""Compares the processor time that a save costs each client with that of its language's bare gRPC stubs.

Both take turns against three nodes. Prints the medians, and the median and the range of the ratios within the turns.
"""

import argparse
import subprocess
import tempfile
from pathlib import Path
from statistics import median

from local_nodes import ThreeNodes

CLIENTS = Path(__file__).resolve().parents[1] / "clients"


def bench(language: str, *words: str) -> str:
    return subprocess.check_output([CLIENTS / language / "tasks", "bench", *words], text=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tidemark", type=Path)
    parser.add_argument("languages", nargs="+", metavar="language", help="a folder of clients/")
    parser.add_argument("--runs", type=int, default=7)
    parser.add_argument("--saves", type=int, default=6400, help="in each run")
    parser.add_argument("--at-once", type=int, nargs="+", default=[1, 64])
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch, ThreeNodes(options.tidemark, Path(scratch)) as nodes:
        nodes.tidemark.output("boundary", "create", "bench")
        print("| client | saves at once | µs per save | stubs | ratio | range |\n" + "| --- " * 6 + "|")
        pairs = [(language, line.split()) for language in options.languages for line in bench(language).splitlines()]
        for language, ways in pairs:
            for at_once in options.at_once:
                address, load = nodes.address_of(nodes.leader()), [str(options.saves), str(at_once)]
                turns = [[float(bench(language, address, way, *load)) for way in ways] for _ in range(options.runs)]
                client, stubs = (median(column) for column in zip(*turns, strict=True))
                ratios = [one / other for one, other in turns]
                figures = f"{client:.0f} | {stubs:.0f} | {median(ratios):.2f} | {min(ratios):.2f} to {max(ratios):.2f}"
                print(f"| {language} {ways[0]} | {at_once} | {figures} |", flush=True)


if __name__ == "__main__":
    main()
