"""The rebuild of a projection against a plain read, and the cost of the test fixture, in each language."""

import argparse
from functools import partial

from client_folders import TARGET
from local_nodes import user_environment
from projectors import Projector, Sqlite, compare_with_log, pay

from .clients import add_languages
from .cluster import Cluster
from .figures import Runs, Settings, event_count, print_table, repeated

MODES = ("read", "rebuild", "session", "tests")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_languages(parser)
    parser.add_argument("--events", type=event_count, default=10**5)


def row(settings: Settings, projector: Projector, events: int) -> list[str]:
    cells = {mode: partial(repeated, settings, partial(projector.seconds, mode)) for mode in MODES}
    runs = Runs().take_turns(settings.runs, cells)
    read, rebuild, session, tests = (runs.median(mode, "seconds") for mode in MODES)
    rates = f"{events / read:,.0f}", f"{events / rebuild:,.0f}", runs.ratio("read", "rebuild", "seconds")
    return [projector.language, *rates, f"{1000 * session:.0f}", f"{1000 * (tests - session) / 99:.1f}"]


def measure(settings: Settings, options: argparse.Namespace) -> None:
    with Cluster(settings, 3) as cluster:
        cluster.start()
        cluster.program.output("boundary", "create", "payments")
        pay(cluster, options.events // 100, 100, note_bytes=210)
        variables = user_environment(settings.tidemark, cluster.directory) | {"TIDEMARK_URL": cluster.url}
        variables.setdefault("RUST_EXAMPLES", str(TARGET / "release/examples"))
        projectors = [Projector(one, Sqlite(cluster.directory / f"{one}.db"), variables) for one in options.languages]
        rows = [row(settings, one, options.events) for one in projectors]
        compare_with_log(cluster, projectors)
    head = ["read, events/s", "rebuild, events/s", "ratio", "fixture: first test, ms", "each further test, ms"]
    print_table(["client", *head], rows)
