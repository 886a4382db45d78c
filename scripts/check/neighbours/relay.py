"""Restarts and kills NATS servers while a relay publishes, and reads each replica of its stream."""

import json
import random
import threading
import time
from collections import Counter
from dataclasses import dataclass
from functools import partial

from local_nodes import PATIENCE_SECONDS

from .nats_cluster import SERVERS, NatsCluster
from .rounds import Round, Violation, comes_true, need, pause, repeating

BOUNDARY = "parcels"
STREAM = f"TIDEMARK_{BOUNDARY}"
# NATS replaces its log by a snapshot when it exceeds 8 MiB. The rest follows that snapshot.
BACKLOG_EVENTS = 1500
BACKLOG_EVENT_BYTES = 7000
# Several at a time, so that the relay has more than one message in flight.
TRICKLE_EVENTS = 5
RESUMES_WITHIN_SECONDS = 15
# An election takes NATS 4 to 9 s, and longer if it must be repeated. The relay has at least this time after it.
AFTER_ELECTION_SECONDS = 8
STATUS_WITHIN_SECONDS = 30
# A relay asks about its stream before it publishes, unless it has done so within this time.
OWNER_CHECK_SECONDS = 1


@dataclass(frozen=True)
class Resumption:
    """In seconds after the kill of the stream's leader."""

    elected_after: float
    resumed_after: float


class Story:
    def __init__(self, round_: Round, nats: NatsCluster) -> None:
        self.round = round_
        self.nats = nats
        self.choices = round_.choices("relay")
        self.saves: list[int] = []
        """Their sizes. Two threads append."""
        self.resumptions: list[Resumption] = []
        self._trickling = threading.Lock()
        """Whoever holds it keeps the trickle from appending."""

    def append_backlog(self) -> None:
        labels = (random.randbytes(BACKLOG_EVENT_BYTES // 2).hex() for _ in range(BACKLOG_EVENTS))
        self.round.append(BOUNDARY, ({"label": label} for label in labels))
        self.saves.append(BACKLOG_EVENTS)

    def append_few(self) -> None:
        self.round.append_at_once(BOUNDARY, TRICKLE_EVENTS)
        self.saves.append(TRICKLE_EVENTS)

    def trickle(self) -> None:
        with self._trickling:
            self.append_few()

    def miss_backlog(self) -> None:
        """A follower is away for so long that it must catch up from a snapshot."""
        leader = self._leader()
        away = self.choices.choice([server for server in SERVERS if server != leader])
        take_down = self.choices.choice([self.nats.stop, self.nats.kill])
        take_down(away)
        self.append_backlog()
        self.expect_progress(f"{away} went down")
        self._bring_back(away)

    def kill_leader(self) -> None:
        leader = self._leader()
        killed_at = self._kill_with_messages(leader)
        self._await_resumption(leader, killed_at)

    def kill_leader_unnoticed(self) -> None:
        """Only the missing acknowledgements tell the relay of this death.

        A lost connection would tell it too, and so would the question that it asks before a later event. So the leader
        is another server than the relay's, the relay has just asked, and no event follows until there is a new leader.
        """
        leader = self._leader_apart_from_relay()
        with self._trickling:
            pause(OWNER_CHECK_SECONDS + 0.2)
            self.append_few()
            self._await_count(sum(self.saves), "an append", every=0.02)
            killed_at = self._kill_with_messages(leader)
            self._leader()
        self._await_resumption(leader, killed_at)

    def restart_all(self) -> None:
        for server in self.choices.sample(SERVERS, len(SERVERS)):
            self.nats.stop(server)
            self._bring_back(server)
        self.expect_progress("a rolling restart")

    def expect_progress(self, since: str) -> None:
        """Waits until a replica has an event that is appended from now on."""
        self._await_count(sum(self.saves) + 1, since)

    def describe(self) -> str:
        counts = {server: self.nats.count(server, STREAM) for server in SERVERS}
        health = {server: self.nats.health(server) for server in SERVERS}
        troubled = _troubled_relays(self.round) or "none"
        return f"of {sum(self.saves)} events the replicas hold {counts}; health: {health}; troubled relays: {troubled}"

    def _await_count(self, wanted: int, since: str, every: float = 0.25) -> None:
        if not comes_true(lambda: any(self.nats.count(server, STREAM) >= wanted for server in SERVERS), every=every):
            raise Violation("relay", f"no progress {PATIENCE_SECONDS} s after {since}: {self.describe()}")

    def _kill_with_messages(self, leader: str) -> float:
        """The leader dies with messages that it has not acknowledged. Returns the time of the kill."""
        self.nats.freeze(leader)
        self.append_few()
        pause(0.5)
        self.nats.kill(leader)
        return time.monotonic()

    def _await_resumption(self, killed: str, killed_at: float) -> None:
        self._leader()
        elected_after = time.monotonic() - killed_at
        self.expect_progress("the stream's leader was killed")
        self.resumptions.append(Resumption(elected_after, time.monotonic() - killed_at))
        self._bring_back(killed)

    def _leader_apart_from_relay(self) -> str:
        """Lets the stream's leader step down while the relay is connected to it."""

        def is_apart() -> bool:
            leader = self._leader()
            followers = [server for server in SERVERS if server != leader]
            relay = self._relay_client()
            if relay in self.nats.clients(leader):
                self.nats.ask_to_lead(followers[0], STREAM)
                return False
            return any(relay in self.nats.clients(follower) for follower in followers)

        need("the relay is connected to a follower of its stream", is_apart, every=1)
        return self._leader()

    def _relay_client(self) -> str:
        """The name under which NATS knows the node that runs the relay."""
        leases = self.round.json("lease", "list")
        holders = (lease["node_id"] for lease in leases if (lease["kind"], lease["boundary"]) == ("relay", BOUNDARY))
        return f"tidemark node {next(holders, None)}"

    def _leader(self) -> str:
        leader = None

        def is_elected() -> bool:
            nonlocal leader
            leader = self.nats.leader(STREAM)
            return leader is not None

        need("the stream has a leader", is_elected)
        return str(leader)

    def _bring_back(self, server: str) -> None:
        self.nats.start(server)
        wanted = sum(self.saves)
        if not comes_true(lambda: self.nats.count(server, STREAM) >= wanted and self.nats.is_settled(STREAM)):
            raise Violation("replicas", f"{server} has not caught up in {PATIENCE_SECONDS} s: {self.describe()}")


def play(round_: Round) -> str:
    assert round_.nats
    story = Story(round_, round_.nats)
    round_.command("boundary", "create", BOUNDARY)
    with repeating(story.trickle, every=0.4):
        story.expect_progress("its start")
        need("the stream has three replicas", partial(round_.nats.is_settled, STREAM))
        faults = [story.miss_backlog, story.kill_leader, story.kill_leader_unnoticed, story.restart_all]
        for fault in story.choices.sample(faults, len(faults)):
            fault()
    events = judge_replicas(story)
    for resumption in story.resumptions:
        judge_resumption(resumption)
    judge_status(round_)
    costs = " and ".join(f"{resumption.resumed_after:.0f}" for resumption in story.resumptions)
    return f"each replica holds the {events} events; the kills of its leader cost the relay {costs} s"


def judge_replicas(story: Story) -> int:
    """Each replica holds every event once, in order."""
    nats = story.nats
    expected = [json.loads(line)["position"] for line in story.round.command("read", BOUNDARY).splitlines()]
    if not comes_true(lambda: all(nats.count(server, STREAM) >= len(expected) for server in SERVERS)):
        raise Violation("replicas", story.describe())
    leader = nats.leader(STREAM)
    # The leader comes first, which saves an election.
    for server in sorted(SERVERS, key=lambda server: server != leader):
        held = _read_replica(nats, server)
        if held != expected:
            missing = len(set(expected) - set(held))
            surplus = (Counter(held) - Counter(expected)).total()
            first = next((index for index, pair in enumerate(zip(held, expected)) if pair[0] != pair[1]), len(expected))
            evidence = f"{server} lacks {missing} of {len(expected)} events and has {surplus} too many"
            raise Violation("replicas", f"{evidence}; it differs from message {first + 1} on")
    return len(expected)


def _read_replica(nats: NatsCluster, server: str) -> list[str]:
    give_up = time.monotonic() + PATIENCE_SECONDS
    while (positions := nats.positions(server, STREAM)) is None:
        if time.monotonic() > give_up:
            raise TimeoutError(f"{server} has not become the leader of {STREAM} in {PATIENCE_SECONDS} s")
        nats.ask_to_lead(server, STREAM)
        comes_true(lambda: nats.leader(STREAM) == server, patience=3, every=0.1)
    return positions


def judge_resumption(resumption: Resumption) -> None:
    """The relay goes on soon after the stream has a leader again."""
    if resumption.resumed_after > max(RESUMES_WITHIN_SECONDS, resumption.elected_after + AFTER_ELECTION_SECONDS):
        evidence = f"it went on {resumption.resumed_after:.0f} s after the stream's leader was killed"
        raise Violation("relay", f"{evidence}, although NATS had another after {resumption.elected_after:.0f} s")


def judge_status(round_: Round) -> None:
    """With NATS sound again, `lease list` shows no problem of any boundary's relay."""
    if not comes_true(lambda: not _troubled_relays(round_), STATUS_WITHIN_SECONDS, every=1):
        raise Violation("status", f"NATS is sound, but `lease list` shows {_troubled_relays(round_)}")


def _troubled_relays(round_: Round) -> dict[str, str]:
    relays = {lease["boundary"]: lease["relay"] for lease in round_.json("lease", "list") if lease["kind"] == "relay"}
    troubled = {}
    for boundary, relay in ({BOUNDARY: None} | relays).items():
        if relay is None:
            troubled[boundary] = "no status"
        elif relay["state"] != "running" or relay["last_error"]:
            troubled[boundary] = f"{relay['state']}, {relay['last_error']}"
    return troubled
