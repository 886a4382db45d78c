"""Plants secrets and removes them, and knows which of them the cluster must have and which it must not."""

import json
from dataclasses import dataclass, field
from random import Random

from .cluster import Cluster, event_line

INDEX = "by_alias"
SECRETS_PER_CUSTOMER = 8
ALIASES_PER_CROWD = 60


@dataclass
class Boundary:
    name: str
    events: int = 0
    has_index: bool = False
    customers: dict[str, list[str]] = field(default_factory=dict)
    """Those who are not erased, with their secrets."""


class Ledger:
    def __init__(self, cluster: Cluster, random: Random) -> None:
        self.cluster, self.random = cluster, random
        self.boundaries: list[Boundary] = []
        self.created_indexes = 0
        self.removed: dict[str, str] = {}
        """For each secret, how it was removed."""

    def stored(self) -> set[str]:
        return {secret for boundary in self.boundaries for own in boundary.customers.values() for secret in own}

    def token(self, length: int) -> str:
        return self.random.randbytes(length // 2).hex()

    def create(self, customers: int, crowds: int) -> Boundary:
        """A crowd is an event with many aliases that are no secrets. In the index they lie between the secrets."""
        boundary = Boundary(f"shop_{self.token(6)}")
        self.cluster.command("boundary", "create", boundary.name)
        self.boundaries.append(boundary)
        self.create_index(boundary)
        self.plant(boundary, customers)
        aliases = ([self.token(8) for _ in range(ALIASES_PER_CROWD)] for _ in range(crowds))
        self.cluster.append(boundary.name, (event_line("Gathered", {"alias": own}) for own in aliases), batch=100)
        boundary.events += crowds
        return boundary

    def plant(self, boundary: Boundary, customers: int) -> None:
        """A customer's first secret is only in the event. The others are keys of the index, too."""
        lines = []
        for _ in range(customers):
            customer = f"c-{self.token(10)}"
            secrets = [self.token(24) for _ in range(SECRETS_PER_CUSTOMER)]
            boundary.customers[customer] = secrets
            lines.append(event_line("Named", {"customer": customer, "note": secrets[0], "alias": secrets[1:]}))
        self.cluster.append(boundary.name, lines, batch=10)
        boundary.events += customers
        self.cluster.counts["planted secrets"] += customers * SECRETS_PER_CUSTOMER

    def create_index(self, boundary: Boundary) -> None:
        """Every second index holds its events, and so has copies of all secrets."""
        holds_events = self.created_indexes % 2 == 1
        flags = ["--hold-events"] if holds_events else []
        self.cluster.command("index", "create", boundary.name, INDEX, "--field=alias:text", *flags)
        self.created_indexes += 1
        self.cluster.counts["indexes that hold their events"] += holds_events
        boundary.has_index = True

    def drop_index(self, boundary: Boundary) -> None:
        self.cluster.command("index", "drop", boundary.name, INDEX)
        boundary.has_index = False
        self.cluster.counts["dropped indexes"] += 1

    def delete(self, boundary: Boundary) -> None:
        self.cluster.command("boundary", "delete", boundary.name, f"--confirm={boundary.name}")
        self.boundaries.remove(boundary)
        self._forget(boundary, list(boundary.customers), f"deleted with {boundary.name}")
        self.cluster.counts["deleted boundaries"] += 1

    def erase(self, boundary: Boundary, count: int, has_dry_run: bool) -> None:
        customers = self.random.sample(list(boundary.customers), count)
        words = ["erase", boundary.name, "--fields=note,alias", "--json"]
        if count == 1:
            words.append(f"customer={customers[0]}")
        else:
            (self.cluster.directory / "customers.txt").write_text("\n".join(customers) + "\n")
            words += ["--each=customer", "--values-from=customers.txt"]
            self.cluster.counts["erasures with values from a file"] += 1
        if has_dry_run:
            words.append(f"--id={json.loads(self.cluster.command(*words))['id']}")
            self.cluster.counts["erasures confirmed by id"] += 1
        report = json.loads(self.cluster.command(*words, "--yes"))
        assert report["events"] == count, f"{count} events were to be erased: {report}"
        self._forget(boundary, customers, f"erased in {boundary.name}")
        self.cluster.counts["erasures"] += 1

    def _forget(self, boundary: Boundary, customers: list[str], how: str) -> None:
        for customer in customers:
            self.removed |= dict.fromkeys(boundary.customers.pop(customer), how)
