"""A random round. The seed decides what is done; what it meets also depends on timing."""

import time
from collections.abc import Callable
from random import Random

from . import judges
from .cluster import INSTALLED, MEMBERS, RECEIVING, Cluster
from .ledger import Boundary, Ledger

CUSTOMERS = 12
BOUNDARIES_MAX = 3


class Workload:
    def __init__(self, cluster: Cluster, seed: int, crowds: int) -> None:
        self.cluster, self.random, self.crowds = cluster, Random(seed), crowds
        self.ledger = Ledger(cluster, self.random)

    def run(self, steps: int) -> None:
        """However few the steps, there is an erasure, a snapshot and a scrub."""
        weights: dict[Callable[[], None], int] = {
            self.plant: 2,
            self.erase: 4,
            self.toggle_index: 2,
            self.delete_boundary: 1,
            self.restart: 2,
            self.change_leader: 1,
            self.fall_behind: 3,
            self.scrub: 3,
        }
        chosen = [self.erase, self.fall_behind, *self.random.choices(list(weights), list(weights.values()), k=steps)]
        self.random.shuffle(chosen)
        self.cluster.found()
        with self.cluster.visited():
            # It keeps the control's secrets, whatever happens to the others.
            self.ledger.create(CUSTOMERS, crowds=0)
            for step in [*chosen, self.scrub]:
                began = time.monotonic()
                print(f"  {step.__name__}", end="", flush=True)
                step()
                self.cluster.check_alive()
                print(f": {time.monotonic() - began:.1f} s")
        judges.check_calm(self.cluster)
        judges.check_events(self.ledger)
        self.cluster.check_alive()

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def pause(self, longest: float) -> None:
        time.sleep(self.random.uniform(0, longest))

    def create(self) -> Boundary:
        return self.ledger.create(CUSTOMERS, self.random.randint(self.crowds // 4, self.crowds))

    def some_boundary(self) -> Boundary:
        candidates = self.ledger.boundaries[1:]
        return self.random.choice(candidates) if candidates else self.create()

    def plant(self) -> None:
        if len(self.ledger.boundaries) < BOUNDARIES_MAX:
            self.create()
        else:
            self.ledger.plant(self.some_boundary(), CUSTOMERS)

    def erase(self, boundary: Boundary | None = None) -> None:
        boundary = boundary or self.some_boundary()
        count = self.random.choice([1, 1, 3, 8])
        if len(boundary.customers) < count:
            self.ledger.plant(boundary, CUSTOMERS)
        self.ledger.erase(boundary, count, has_dry_run=self.chance(0.5))

    def toggle_index(self) -> None:
        boundary = self.some_boundary()
        if boundary.has_index:
            self.ledger.drop_index(boundary)
        else:
            self.ledger.create_index(boundary)

    def delete_boundary(self) -> None:
        self.ledger.delete(self.some_boundary())

    def restart(self) -> None:
        victims = self.random.sample(MEMBERS, self.random.choice([1, 1, 1, 2, 3]))
        for number in victims:
            self.cluster.crash(number)
        self.pause(1)
        self.cluster.revive(*victims)
        self.cluster.wait_until_level()

    def change_leader(self) -> None:
        self.cluster.lead(self.random.choice(MEMBERS))

    def fall_behind(self) -> None:
        """A member goes down while it removes an index or a boundary, and returns to a snapshot."""
        cluster = self.cluster
        sender, successor, receiver = self.random.sample(MEMBERS, len(MEMBERS))
        indexed = [boundary for boundary in self.ledger.boundaries[1:] if boundary.has_index]
        boundary = self.random.choice(indexed) if indexed else self.create()
        cluster.wait_until_level()
        cluster.lead(sender)
        deletes = self.chance(0.4)
        if deletes:
            self.ledger.delete(boundary)
        else:
            self.ledger.drop_index(boundary)
        self.pause(0.8)
        cluster.leave_behind(receiver)

        begun, installed = cluster.logged(receiver, RECEIVING), cluster.logged(receiver, INSTALLED)
        cluster.revive(receiver)
        cluster.wait_until_logged(receiver, RECEIVING, begun)
        self.pause(0.2)
        mishap = self.random.choice(["nothing", "leader changes", "leader changes", "kills of the sender", "kills of the receiver"])
        if mishap == "leader changes":
            cluster.lead(successor)
        elif mishap != "nothing":
            victim = sender if mishap == "kills of the sender" else receiver
            cluster.crash(victim)
            cluster.revive(victim)
        if mishap != "nothing" and cluster.logged(receiver, INSTALLED) == installed:
            cluster.counts[f"{mishap} during a transfer"] += 1
        judges.check_calm(cluster)
        if not deletes:
            self.erase(boundary)

    def scrub(self) -> None:
        is_full = self.chance(0.3)
        with self.cluster.scrubbing(*(["--full"] if is_full else [])):
            if self.chance(0.4):
                self.pause(3)
                victim = self.random.choice(MEMBERS)
                self.cluster.crash(victim)
                self.cluster.revive(victim)
        self.cluster.counts["scrubs with --full" if is_full else "scrubs without --full"] += 1
        judges.check_files(self.ledger)
