"""A command on a cached model of many events against one of ten, in each language."""

import argparse
import time
from contextlib import closing
from statistics import median

from client_folders import TARGET
from commanders import Commander, append_payments, create_payments
from local_nodes import user_environment

from .clients import add_languages
from .cluster import Cluster
from .figures import Settings, event_count, print_table

SHORT_ACCOUNTS = 50


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_languages(parser)
    parser.add_argument("--events", type=event_count, default=10**6)


def milliseconds(one: Commander, account: str) -> float:
    began = time.monotonic()
    one.begin(account, 1)
    one.send(1)
    return 1000 * (time.monotonic() - began)


def row(settings: Settings, one: Commander) -> list[str]:
    first, accounts = milliseconds(one, "long"), [f"{one.language}{number}" for number in range(SHORT_ACCOUNTS)]
    turns = [(milliseconds(one, "long"), milliseconds(one, short)) for short in accounts * (1 + settings.runs)]
    long, short = map(median, zip(*turns[SHORT_ACCOUNTS:], strict=True))
    return [one.language, f"{first / 1000:.1f}", f"{long:.2f}", f"{short:.2f}", f"{long / short:.2f}"]


def measure(settings: Settings, options: argparse.Namespace) -> None:
    with Cluster(settings, 1) as cluster:
        cluster.start()
        create_payments(cluster)
        append_payments(cluster, "long", range(options.events))
        variables = user_environment(settings.tidemark, cluster.directory) | {"TIDEMARK_URL": cluster.url}
        variables.setdefault("RUST_EXAMPLES", str(TARGET / "release/examples"))
        rows = []
        for language in options.languages:
            for number in range(SHORT_ACCOUNTS):
                append_payments(cluster, f"{language}{number}", range(10))
            with closing(Commander(language, cluster.directory, variables)) as one:
                rows.append(row(settings, one))
    print_table(["client", "first command, s", f"{options.events:,} events, ms", "ten events, ms", "ratio"], rows)
