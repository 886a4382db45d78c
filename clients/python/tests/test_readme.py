"""The cached model, the deadline and the reaction that the README shows."""

from dataclasses import dataclass
from datetime import UTC, datetime

from tidemark_client import NOTHING, START, Cached, Group, Observation, new_event, select


@dataclass
class Paid:
    booking: str
    cents: int


@dataclass
class Overdue:
    booking: str


@dataclass
class Cancelled:
    booking: str
    refund: int


@dataclass
class Confirmed:
    booking: str


def paid(booking):
    payments = select(Paid).where(lambda e: e.booking == booking)
    return payments.fold(0, lambda total, e: total + e.cents, Cached("paid", 1))


def deadline(booking):
    unconfirmed = Observation(select(Confirmed).where(lambda e: e.booking == booking), NOTHING)
    return new_event(Overdue(booking), delay=900, fire_if=[unconfirmed])


def cancel(event):
    booking = select(Overdue).decode(event).booking
    return paid(booking).decide(lambda cents: Cancelled(booking, refund=cents))


def test_a_booking_that_is_not_confirmed_in_time_is_refunded(client, boundary):
    handles = client.save(boundary, [deadline("b-1"), deadline("b-2")]).handles
    client.save(boundary, [Confirmed("b-1"), Paid("b-2", 300), Paid("b-2", 400)])
    for handle in handles:
        client.reschedule(boundary, handle, datetime.now(UTC))

    worker = client.worker(boundary, "cancellations", create=Group(query=select(Overdue), after=START))
    react = client.reaction(boundary, cancel)

    worker.run(lambda work: (react(work), worker.stop()))
    assert [event.json() for event in client.read(boundary, select(Cancelled))] == [{"booking": "b-2", "refund": 700}]
    assert client.scheduled_outcome(boundary, handles[0]).state == "dropped"
