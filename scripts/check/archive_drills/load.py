"""Conditional appends, and a record of those that were acknowledged."""

import json
import random
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from local_nodes import request

from .sites import Position, Site, until

WRITERS = 4


class Load:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.acknowledged: dict[Position, Any] = {}
        """The data of each event."""
        self.errors: list[str] = []

    def append(self, note_bytes: int = 64) -> None:
        """A transfer as in projectors.py. It is retried until it is acknowledged, or all nodes have exited."""
        key, amount, note = (
            f"k{random.getrandbits(96)}",
            random.randrange(10**6),
            random.randbytes(note_bytes // 4).hex(),
        )
        debit, credit = (
            {"key": key, "account": f"a{one % 97}", "amount": one, "note": note} for one in (-amount, amount)
        )
        message = {
            "boundary": "payments",
            "idempotencyKey": key,
            "events": [{"eventType": "Paid", "data": data} for data in (debit, credit)],
            "consistency": [{"query": f"key={key}", "position": "none"}],
        }

        def attempt() -> bool:
            status, body = request(random.choice(self.site.addresses), "/tidemark.v1.EventStore/SaveEvents", message)
            if status != 200:
                assert status not in (400, 404, 409), body
                self.errors.append(body)
                return all(node.poll() is not None for node in list(self.site.nodes.values()))
            last = Position.parse(json.loads(body)["logPosition"])
            self.acknowledged.update({Position(last.ms, last.event_id - 1): debit, last: credit})
            return True

        until("an append is acknowledged", attempt)

    @contextmanager
    def running(self) -> Iterator[None]:
        done = threading.Event()

        def write() -> None:
            while not done.wait(0.05 if self.site.drill.full else 0.2):
                self.append()

        with ThreadPoolExecutor(WRITERS) as threads:
            self.writers = [threads.submit(write) for _ in range(WRITERS)]
            try:
                self.advance()
                yield
            finally:
                done.set()
                for writer in self.writers:
                    writer.result()

    def advance(self) -> None:
        wanted = len(self.acknowledged) + (200 if self.site.drill.full else 20)
        until("the load advances", lambda: len(self.acknowledged) >= wanted or any(one.done() for one in self.writers))

    def compare(self, site: Site, before: Position | None = None) -> int:
        """The site must have exactly the acknowledged events."""
        expected = [(at, data) for at, data in sorted(self.acknowledged.items()) if not before or at < before]
        found = list(stored(site).items())
        assert expected and found == expected, (
            f"the {len(found)} events of {site.name} are not the expected {len(expected)}"
        )
        return len(found)

    def lost_at(self, site: Site, flushed: Position) -> list[Position]:
        """The site must have all acknowledged events up to some point after `flushed`. Returns the later ones."""
        found = stored(site)
        end = max(flushed, *(found.keys() & self.acknowledged.keys()))
        assert all(found.get(at) == data for at, data in self.acknowledged.items() if at <= end)
        return sorted(at for at in self.acknowledged if at > end)

    def flush(self) -> Position:
        last = max(self.acknowledged.copy())
        self.site.flush()
        return last


def stored(site: Site) -> dict[Position, Any]:
    return {Position.parse(event["position"]): event["data"] for event in site.events()}
