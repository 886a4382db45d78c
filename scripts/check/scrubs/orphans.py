"""A directed round in which seeded faults leave entries of a dropped index behind, with erased values as their keys.

With the faults, a member keeps its place in the removal of an index when a snapshot replaces its database. If the sender was not as
far, the entries between the two places stay. So the receiver gets a head start here, but must not reach the end.
"""

import signal
import time
from random import Random

from . import judges
from .cluster import INSTALLED, Cluster
from .ledger import Ledger

FAULTS = ["cursor-outlives-database", "scrub-keeps-orphans"]
SENDER, BYSTANDER, RECEIVER = 1, 2, 3
CUSTOMERS, CROWDS = 100, 5_000
HEAD_STARTS = [2.0, 0.5, 5.0, 0.0, 10.0]
"""Seconds. No command shows how far a removal is, so each attempt takes another one."""


def strand_entries(ledger: Ledger, head_start: float) -> None:
    cluster = ledger.cluster
    boundary = ledger.create(CUSTOMERS, CROWDS)
    cluster.wait_until_level()
    cluster.lead(SENDER)
    ledger.drop_index(boundary)
    cluster.wait_until_level()
    for number in SENDER, BYSTANDER:
        cluster.nodes[number].send_signal(signal.SIGSTOP)
    time.sleep(head_start)
    for number in SENDER, BYSTANDER:
        cluster.nodes[number].send_signal(signal.SIGCONT)
    cluster.leave_behind(RECEIVER)
    installed = cluster.logged(RECEIVER, INSTALLED)
    cluster.revive(RECEIVER)
    cluster.wait_until_logged(RECEIVER, INSTALLED, installed)
    ledger.erase(boundary, CUSTOMERS, has_dry_run=False)


def is_caught(ledger: Ledger) -> bool:
    """Whether a scrub leaves erased values. If so, the members start again without the faults."""
    cluster = ledger.cluster
    cluster.scrub()
    with cluster.stopped():
        for number in SENDER, BYSTANDER:
            assert not (left := judges.remains(ledger, number)), f"node {number} got no snapshot, but has {left}"
        if not (left := judges.remains(ledger, RECEIVER)):
            return False
        print(f"  caught: {len(left)} files of node {RECEIVER} have erased values")
        complaint = judges.diagnosis(cluster, RECEIVER)
        assert "of which no definition is left" in complaint, f"doctor misses the entries: {complaint or 'it is content'}"
        print("  doctor reports the entries")
        cluster.faults = []
    return True


def run(cluster: Cluster, seed: int, head_start: float) -> bool:
    """False if the timing did not give the faults their chance."""
    ledger = Ledger(cluster, Random(seed))
    cluster.faults = FAULTS
    cluster.flags = [*cluster.flags, "--raft-snapshot-bytes-per-second=32MiB"]
    cluster.found()
    with cluster.visited():
        ledger.create(CUSTOMERS, crowds=0)
        strand_entries(ledger, head_start)
        if not is_caught(ledger):
            return False
        cluster.scrub()
        judges.check_files(ledger)
    judges.check_calm(cluster)
    print("  without the faults, one scrub cleans the files, and doctor is content")
    return True
