"""A service with payments and deadlines, in four releases that rename the payment and its fields."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from threading import Thread
from typing import Annotated, Any

from tidemark_client import (
    NOTHING,
    START,
    Client,
    Command,
    Event,
    Formerly,
    Group,
    Observation,
    Selection,
    new_event,
    select,
    stored_as,
)


@dataclass
class Placed:
    order: str


@dataclass
class Overdue:
    order: str


@dataclass
class Shipped:
    order: str


@dataclass
class Paid:
    order: str
    address: str | None = None


@stored_as("Paid")
@dataclass
class CapturedInCode:
    """The first recipe: what is stored stays the same."""

    order_id: str = field(metadata={"stored_as": "order"})
    ship_to: str | None = field(default=None, metadata={"stored_as": "address"})


@stored_as("Paid", formerly="Captured")
@dataclass
class PaidOrCaptured:
    """The second recipe, first release: it writes the old names, and reads both."""

    order: Annotated[str, Formerly("order_id")]
    address: Annotated[str | None, Formerly("ship_to")] = None


@stored_as(formerly="Paid")
@dataclass
class Captured:
    """The second recipe, second release: it writes the new names, and reads both."""

    order_id: Annotated[str, Formerly("order")]
    ship_to: Annotated[str | None, Formerly("address")] = None


@dataclass(frozen=True)
class Release:
    payment: type[Any]
    order_of: Callable[[Any], str]
    moves_group: bool = False

    def payments(self, order: str) -> Selection[Any]:
        return select(self.payment).where(lambda e: self.order_of(e) == order)

    def place(self, order: str) -> Command:
        unpaid = Observation(self.payments(order), NOTHING)
        deadline = new_event(Overdue(order), delay=timedelta(hours=1), fire_if=[unpaid])
        placed = select(Placed).where(lambda e: e.order == order).latest()
        return placed.decide(lambda done: [] if done else [Placed(order), deadline])

    def pay(self, order: str, address: str) -> Command:
        return self.payments(order).latest().decide(lambda done: [] if done else [self.payment(order, address)])

    def ship(self, event: Event) -> Command:
        order = self.order_of(select(self.payment).decode(event))
        shipped = select(Shipped).where(lambda e: e.order == order).latest()
        return shipped.decide(lambda done: [] if done else [Shipped(order)])

    def prepare(self, client: Client, boundary: str) -> None:
        client.declare(boundary, Placed, Overdue, Shipped, self.payment, confirm=self.moves_group)
        client.ensure_indexes(boundary, self.payments(""))

    @contextmanager
    def running(self, address: str, boundary: str) -> Iterator[Client]:
        """One instance, which ships the paid orders."""
        with Client(address) as client:
            self.prepare(client, boundary)
            group = Group(query=select(self.payment), after=START)
            worker = client.worker(boundary, "shipping", create=group, change_query=self.moves_group)
            shipping = Thread(target=worker.run, args=[client.reaction(boundary, self.ship)])
            shipping.start()
            try:
                yield client
            finally:
                worker.stop()
                shipping.join()


ORIGINAL = Release(Paid, lambda e: e.order)
RENAMED_IN_CODE = Release(CapturedInCode, lambda e: e.order_id)
READS_BOTH = Release(PaidOrCaptured, lambda e: e.order, moves_group=True)
WRITES_NEW = Release(Captured, lambda e: e.order_id)
