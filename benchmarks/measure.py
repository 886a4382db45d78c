#!/usr/bin/env python3
"""Measures a table and prints it as Markdown. `all` measures those of docs/benchmarks.md, and writes them there.

All servers listen on loopback, or in network namespaces of their own, and keep their data in a temporary directory.
Progress goes to standard error.
"""

import argparse
import importlib
import io
import signal
import sys
import tempfile
import time
from contextlib import redirect_stdout
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "scripts/lib"))

import pages
from client_folders import TARGET
from tables.figures import Settings, progress

ALL = ["peers", "large", "failover", "conditions", "growth", "reads", "delivery", "operations", "traces"]
OTHERS = ["builds", "counts", "schemas", "profile", "console", "clients", "rush", "projections", "models", "retention", "archive", "soak"]
OTHERS += ["restarts", "zones", "links", "neighbours", "upkeep", "erasures", "backlogs", "stalled", "orisun"]
MODULES = {
    "large": "peers.large",
    "orisun": "peers.orisun",
    "backlogs": "readers.backlogs",
    "stalled": "readers.stalled",
    "erasures": "upkeep.erasures",
}
"""Those that are not named as their tables."""
SLOW_SYNCS = ["peers", "--slow-syncs", "--only", "conditions", "decisions"]
RELEASE = TARGET / "dist/tidemark"
SECONDS_MIN = 3


def parse(words: list[str]) -> list[argparse.Namespace]:
    """The options of each table to measure. Common flags may stand before or after its name."""
    common = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    common.add_argument("--tidemark", type=Path, default=RELEASE, help="the binary [default: that of make release]")
    common.add_argument("--engine", choices=["rocksdb", "sqlite"], default="rocksdb")
    common.add_argument("--runs", type=int, default=3, help="of each figure, in turns with the others")
    common.add_argument("--seconds", type=int, default=SECONDS_MIN, help="of each run, after one second of warm-up")
    common.add_argument("--directory", type=Path, help="on the disk to measure [default: the temporary directory]")
    common.add_argument("--write", action="store_true", help="replaces the table in the pages that show it")
    common.add_argument("--build", help="how the binary was built, for the line below a table")
    parser = argparse.ArgumentParser(description=__doc__, parents=[common], allow_abbrev=False)
    tables = parser.add_subparsers(required=True, dest="table", metavar="TABLE")
    tables.add_parser("all", help=f"{', '.join(ALL)}; implies --write")
    for name in ALL + OTHERS:
        module = importlib.import_module(f"tables.{MODULES.get(name, name)}")
        own = tables.add_parser(name, help=module.__doc__, description=module.__doc__)
        module.add_arguments(own)
        own.set_defaults(measure=module.measure, marker=None)
    given, rest = common.parse_known_args(words)
    options = parser.parse_args(rest, given)
    if options.table == "all":
        commands = [*([name] for name in ALL), SLOW_SYNCS]
        return [parser.parse_args(["--write", *own], argparse.Namespace(**vars(given), arguments=own[1:])) for own in commands]
    options.arguments = rest[1:]
    return [options]


def refusal(options: argparse.Namespace) -> str | None:
    if not options.tidemark.is_file():
        return f"there is no {options.tidemark}: run make release, or name a binary with --tidemark"
    if min(options.runs, options.seconds) < 1:
        return "--runs and --seconds must be at least 1"
    if not options.write:
        return None
    if options.seconds < SECONDS_MIN:
        return f"the pages take only runs of at least {SECONDS_MIN} s: raise --seconds"
    if options.tidemark.resolve() != RELEASE and not options.build:
        return f"say with --build how {options.tidemark} was built"
    return None if pages.showing(options.table) else f"no page shows {options.table}: leave out --write"


def measure(options: argparse.Namespace) -> None:
    binary, printed, began = options.tidemark.resolve(), io.StringIO(), time.monotonic()
    build = options.build or ("`make release`" if binary == RELEASE else binary.name)
    try:
        with (
            tempfile.TemporaryDirectory(prefix="tidemark-measure-", dir=options.directory) as directory,
            redirect_stdout(printed),
        ):
            settings = Settings(binary, options.engine, Path(directory).resolve(), options.runs, options.seconds)
            options.measure(settings, options)
            print(pages.date_line(build, options.engine, [options.table, *options.arguments]))
    finally:
        print(printed.getvalue(), flush=True)
    if options.write:
        pages.write(options.marker or options.table, printed.getvalue())
    progress(f"{options.table} took {time.monotonic() - began:.0f} s")


def main() -> None:
    # The servers are stopped on the way out.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    for options in parse(sys.argv[1:]):
        if why := refusal(options):
            sys.exit(why)
        measure(options)


if __name__ == "__main__":
    main()
