#!/usr/bin/env python3
"""Kills a projection of transfers in each language while leaders die and PostgreSQL restarts.

A second connection must never see a sum other than 0, and in the end the table must equal the fold of the log.
A language with a store for PostgreSQL uses that, unless you give --sqlite.
"""

import itertools
import random
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))

import local_postgres
from client_folders import parser_of_languages
from local_nodes import Nodes, user_environment, wait_until
from projectors import Postgres, Projector, Sqlite, compare_with_log, pay

KILLS_PER_LEADER = 5
WITH_POSTGRES = ("python", "typescript", "go", "java")
# A node cuts the batches of a subscription at 1,000 events. No size divides that, and the last one exceeds it.
SAVE_EVENTS = [7, 33, 101] * 5 + [1203]


def kill(nodes: Nodes, postgres: local_postgres.Postgres, projectors: list[Projector], kills: int) -> None:
    done = threading.Event()

    def keep_paying() -> None:
        for events in itertools.cycle(SAVE_EVENTS):
            if done.wait(0.05):
                return
            pay(nodes, 1, events)

    with ThreadPoolExecutor() as threads, ExitStack() as at_end:
        at_end.callback(threads.submit(keep_paying).result)
        at_end.callback(done.set)
        for one in projectors:
            one.start()
        for turn in range(kills):
            for one in projectors:
                # The only instance makes progress, so it is the active one when its standby starts.
                wait_until(f"{one.language} makes progress", partial(one.has_applied, max(one.seen, default=0) + 1))
                one.start()
            if turn % KILLS_PER_LEADER == 0:
                nodes.start_missing()
                nodes.kill(nodes.leader())
            if turn % KILLS_PER_LEADER == 1:
                local_postgres.restart(postgres.directory)
            for one in random.sample(projectors, len(projectors)):
                until = time.monotonic() + random.uniform(0, 0.8)
                while time.monotonic() < until:
                    one.totals()
                    time.sleep(0.02)
                one.kill_oldest()
                one.totals()
    events, leaders = compare_with_log(nodes, projectors), len(range(0, kills, KILLS_PER_LEADER))
    restarts, states = len(range(1, kills, KILLS_PER_LEADER)), sum(len(one.seen) for one in projectors)
    print(
        f"each projection equals the fold of {events} events, after {kills} kills of it, {leaders} of the leader "
        f"and {restarts} of PostgreSQL; all {states} states that were seen sum to 0"
    )


def main() -> None:
    parser = parser_of_languages(__doc__)
    parser.add_argument("--kills", type=int, default=50)
    parser.add_argument("--sqlite", action="store_true")
    options = parser.parse_args()
    with ExitStack() as at_end:
        directory = Path(at_end.enter_context(tempfile.TemporaryDirectory(prefix="tidemark-projections-")))
        nodes = at_end.enter_context(Nodes(options.tidemark, directory, 3))
        nodes.start_missing()
        nodes.program.output("boundary", "create", "payments")
        variables = user_environment(options.tidemark, directory) | {"TIDEMARK_URL": nodes.url}
        postgres, projectors = at_end.enter_context(local_postgres.running()), []
        for one in options.languages:
            has_postgres = one in WITH_POSTGRES and not options.sqlite
            database = Postgres(postgres, one) if has_postgres else Sqlite(directory / f"{one}.db")
            projectors.append(at_end.enter_context(closing(Projector(one, database, variables))))
        kill(nodes, postgres, projectors, options.kills)


if __name__ == "__main__":
    main()
