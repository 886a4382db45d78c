"""Runs a projection through switchovers of PostgreSQL, and through reset and stalled connections to the nodes.

A client without a store for PostgreSQL writes to SQLite, and has only the faults of its connections.
"""

import runpy
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from client_folders import ROOT
from local_nodes import PATIENCE_SECONDS, user_environment
from projectors import Postgres, Projector, Sqlite, compare_with_log, count, pay

from . import postgres_pair
from .rounds import STALL_SECONDS, Round, Violation, comes_true, pause, repeating

WITH_POSTGRES = runpy.run_path(str(ROOT / "scripts/check/check-projections.py"))["WITH_POSTGRES"]
SWITCHOVERS = 2
# A node cuts the batches of a subscription at 1,000 events.
LARGE_SAVE_EVENTS = 1203
SMALL_SAVE_EVENTS = 7


class _LoggingProjector(Projector):
    """Its warnings are expected, so they go to a file."""

    def start_with_log(self, file: Path) -> None:
        with file.open("ab") as log:
            self.instances.append(subprocess.Popen(self.command("run"), env=self.variables, stdout=log, stderr=log))


class Story:
    def __init__(self, round_: Round, projector: Projector) -> None:
        self.round = round_
        self.projector = projector
        self.paid = 0

    def pay(self, events: int = SMALL_SAVE_EVENTS) -> None:
        pay(self.round.nodes, 1, events)
        self.paid += events

    def expect_progress(self, since: str) -> None:
        """The next fault might free a projection that is stuck, so it must get past each one first."""
        wanted = self.paid + 1
        with _judging():
            if not comes_true(lambda: self.projector.has_applied(wanted), every=0.5):
                applied = count(self.projector.totals())
                evidence = f"{PATIENCE_SECONDS} s after {since} the table has {applied} of {self.paid} events"
                raise Violation("read model", evidence)


@contextmanager
def _judging() -> Iterator[None]:
    """The checks of `projectors` end their script if the table is wrong."""
    try:
        yield
    except SystemExit as complaint:
        raise Violation("read model", str(complaint)) from None


def play(round_: Round) -> str:
    language = round_.plan.language
    choices = round_.choices("read model")
    round_.command("boundary", "create", "payments")
    with ExitStack() as at_end:
        pair = at_end.enter_context(postgres_pair.running()) if language in WITH_POSTGRES else None
        database = Postgres(pair.by_name, language) if pair else Sqlite(round_.directory / "totals.db")
        proxy = round_.front
        variables = user_environment(round_.plan.tidemark, round_.directory)
        variables["TIDEMARK_URL"] = ",".join(proxy.addresses)
        projector = at_end.enter_context(closing(_LoggingProjector(language, database, variables)))
        story = Story(round_, projector)
        story.pay(LARGE_SAVE_EVENTS)
        projector.start_with_log(round_.directory / "projector.log")
        faults = ["reset", "stall"] + ["switchover"] * (SWITCHOVERS if pair else 0)
        choices.shuffle(faults)
        with repeating(story.pay, every=0.5):
            story.expect_progress("its start")
            for fault in faults:
                if fault == "reset":
                    proxy.reset()
                elif fault == "stall":
                    with proxy.stalled():
                        pause(STALL_SECONDS)
                elif pair:
                    pair.switch_over()
                    # Long enough for the projection to connect to the demoted server.
                    pause(choices.uniform(2, 4))
                    pair.move_name()
                story.expect_progress(f"a {fault}")
        with _judging():
            comes_true(lambda: projector.has_applied(story.paid), every=0.5)
            events = compare_with_log(round_.nodes, [projector])
    return f"the table in {'PostgreSQL' if pair else 'SQLite'} equals the fold of {events} events: {', '.join(faults)}"
