#!/usr/bin/env python3
"""Measures the tables of docs/benchmarks.md, and prints them as Markdown. Progress goes to standard error.

    benchmarks/measure.py [--runs 5] [--seconds 3] TABLE [--help]

All servers listen on loopback and keep their data in a temporary directory, which is removed at the end.
"""

import argparse
import signal
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "scripts/lib"))

from tables import (
    builds,
    conditions,
    console,
    counts,
    growth,
    operations,
    peers,
    retention,
    soak,
    traces,
)
from tables.figures import Settings


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tidemark", type=Path, default="target/release/tidemark", help="the build to measure")
    parser.add_argument("--runs", type=int, default=5, help="runs of each figure, in turns with the others")
    parser.add_argument("--seconds", type=int, default=3, help="of each run, after one second of warm-up")
    parser.add_argument("--directory", type=Path, help="on the disk to measure [default: the temporary directory]")
    tables = parser.add_subparsers(required=True)
    for table in (peers, builds, conditions, counts, growth, operations, retention, console, traces, soak):
        own = tables.add_parser(table.__name__.split(".")[-1], help=table.__doc__, description=table.__doc__)
        own.add_argument("--engine", choices=["rocksdb", "sqlite"], default="rocksdb")
        table.add_arguments(own)
        own.set_defaults(measure=table.measure)
    options = parser.parse_args()
    if not options.tidemark.is_file():
        sys.exit(f"there is no {options.tidemark}: run make release, or name a build with --tidemark")
    # The servers are stopped on the way out.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with tempfile.TemporaryDirectory(prefix="tidemark-measure-", dir=options.directory) as directory:
        place = Path(directory).resolve()
        options.measure(
            Settings(options.tidemark.resolve(), options.engine, place, options.runs, options.seconds), options
        )


if __name__ == "__main__":
    main()
