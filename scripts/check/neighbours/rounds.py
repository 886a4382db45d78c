"""One round: its nodes, its files, and how its parts wait and complain."""

import json
import random
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from local_nodes import PATIENCE_SECONDS, Nodes, Program, request

from .nats_cluster import SERVERS, NatsCluster
from .proxy import Proxy

# A client gives a connection up after 2 s of silence.
STALL_SECONDS = 3
# The nodes suffer no fault here, so a busy machine is not to cost them their leader.
PATIENT_ELECTIONS = ("--raft-election-min-ms=2000", "--raft-election-max-ms=4000")
EXIT_CODE_UNAVAILABLE = 3

interrupted = threading.Event()
"""Ends all waiting, so that the parts stop their processes."""


class Violation(Exception):
    """A judge has seen a broken promise. Any other exception means that the round could not be played."""

    def __init__(self, judge: str, evidence: str) -> None:
        super().__init__(f"{judge}: {evidence}")
        self.judge = judge


@dataclass(frozen=True)
class Plan:
    tidemark: Path
    nats: Path | None
    """None if the round needs no relay."""
    language: str
    seed: int
    fault: str | None
    """The seeded fault of the nodes."""


@dataclass(frozen=True)
class Round:
    plan: Plan
    directory: Path
    nodes: Nodes
    front: Proxy
    """The nodes advertise its addresses, so it stands before every client that follows the leader."""
    nats: NatsCluster | None

    def choices(self, part: str) -> random.Random:
        """Each part has its own, so that a seed means the same whichever parts run."""
        return random.Random(f"{self.plan.seed} {part}")

    def new_proxy(self) -> closing[Proxy]:
        """For a worker whose faults are to hit nobody else."""
        return closing(Proxy(self.nodes.addresses))

    def command(self, *words: str) -> str:
        """What a command prints. It must be safe to repeat, which happens if the cluster is unavailable."""
        give_up = time.monotonic() + PATIENCE_SECONDS
        while (ended := self.nodes.program.run(*words)).returncode != 0:
            if ended.returncode != EXIT_CODE_UNAVAILABLE or time.monotonic() > give_up:
                raise RuntimeError(f"tidemark {' '.join(words)} ended with {ended.returncode}: {ended.stderr}")
            pause(0.5)
        return ended.stdout

    def json(self, *words: str) -> Any:
        return json.loads(self.command(*words, "--json"))

    def append(self, boundary: str, events: Iterable[dict[str, object]]) -> None:
        lines = (json.dumps({"event_type": "Happened", "data": data}) for data in events)
        self.nodes.program.output("append", boundary, "--batch=500", typed="\n".join(lines))

    def append_at_once(self, boundary: str, count: int) -> None:
        """Appends empty events over HTTP. On a busy machine, the command line takes seconds to start."""
        save = {"boundary": boundary, "events": [{"eventType": "Happened", "data": {}}] * count}
        status, body = request(self.nodes.addresses[0], "/tidemark.v1.EventStore/SaveEvents", save)
        if status != 200:
            raise RuntimeError(f"an append to {boundary} got the status {status}: {body}")


def pause(seconds: float) -> None:
    if interrupted.wait(seconds):
        raise InterruptedError


def comes_true(holds: Callable[[], object], patience: float = PATIENCE_SECONDS, every: float = 0.25) -> bool:
    give_up = time.monotonic() + patience
    while not holds():
        if time.monotonic() > give_up:
            return False
        pause(every)
    return True


def need(what: str, holds: Callable[[], object], every: float = 0.25) -> None:
    """Waits for something without which the round cannot go on."""
    if not comes_true(holds, every=every):
        raise TimeoutError(f"waited {PATIENCE_SECONDS} s in vain until {what}")


@contextmanager
def repeating(action: Callable[[], None], every: float) -> Iterator[None]:
    """Does something in the background, again and again."""
    done = threading.Event()

    def repeat() -> None:
        while not done.wait(every):
            action()

    with ThreadPoolExecutor(1) as thread:
        repeats = thread.submit(repeat)
        try:
            yield
        finally:
            done.set()
            # If the action has failed, that is why a judge has seen no progress.
            repeats.result()


class _LoggingProgram(Program):
    """Writes its log to nodes.log."""

    def start(self, *words: str, **_: int | None) -> subprocess.Popen[bytes]:
        with (self.directory / "nodes.log").open("ab") as log:
            return super().start(*words, stderr=log.fileno())


@contextmanager
def running(plan: Plan, directory: Path) -> Iterator[Round]:
    with ExitStack() as at_end:
        flags = [f"--fault={plan.fault}"] if plan.fault else []
        nats = None
        if plan.nats:
            nats = at_end.enter_context(closing(NatsCluster(plan.nats, directory)))
            for server in SERVERS:
                nats.start(server)
            flags += [f"--nats-url={nats.url}", "--nats-mode=event", f"--nats-replicas={len(SERVERS)}"]
        nodes = at_end.enter_context(Nodes(plan.tidemark, directory, 3))
        front = at_end.enter_context(closing(Proxy(nodes.addresses)))
        build = _LoggingProgram(plan.tidemark, directory)
        for number, address in enumerate(front.addresses, 1):
            nodes.start_node(number, f"--advertise={address}", *PATIENT_ELECTIONS, *flags, build=build)
        nodes.start_missing()
        if nats:
            need("NATS has formed a cluster", nats.is_formed)
        yield Round(plan, directory, nodes, front, nats)
