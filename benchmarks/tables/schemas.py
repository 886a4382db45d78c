"""Conditional appends of ten fields with a schema against those without, in turns."""

import argparse
import json
from contextlib import ExitStack
from functools import partial

from .cluster import Cluster
from .figures import Runs, Settings, print_table

MODES = ["enforce", "strict"]
FIELDS = {
    **{name: {"type": "string", "maxLength": 256} for name in ["account", "filler"]},
    **{f"n{number}": {"type": "number", "minimum": 0} for number in range(3, 11)},
}
SCHEMA = {"type": "object", "properties": FIELDS, "required": list(FIELDS), "additionalProperties": False}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--clients", type=int, default=64)


def measure(settings: Settings, options: argparse.Namespace) -> None:
    runs, file = Runs(), settings.directory / "schemas.json"
    file.write_text(json.dumps({"BenchEvent": SCHEMA}))
    with ExitStack() as running:
        clusters = {mode: running.enter_context(Cluster(settings, 1)) for mode in ["off", *MODES]}
        for mode, cluster in clusters.items():
            cluster.start()
            if mode in MODES:
                cluster.program.output("boundary", "create", "bench")
                cluster.program.output("type", "declare", "bench", str(file))
                cluster.program.output("boundary", "change", "bench", "--schemas", mode)
        load = [*settings.load("conditional", options.clients), f"--fields={len(FIELDS)}"]
        runs.take_turns(settings.runs, {mode: partial(cluster.run, *load) for mode, cluster in clusters.items()})
    rows = [[mode, *(runs.spread(mode, "off", one) for one in ("per_second", "server_cpu_us"))] for mode in MODES]
    print_table(["`--schemas`", "rate", "CPU time of the server"], rows)
    print(runs.fsync())
