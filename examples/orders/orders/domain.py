"""The events, and the rules for placing and paying an order."""

from dataclasses import dataclass, replace

from tidemark_client import NOTHING, Command, Events, Observation, Selection, new_event, select


class NotFound(Exception):
    """The order or the customer does not exist."""


class Refused(Exception):
    """The request contradicts what has already happened."""


@dataclass
class Placed:
    """The only event with personal data. Those fields are optional, because an erasure removes them."""

    order: str
    customer: str
    cents: int
    payment_seconds: int
    name: str | None = None
    address: str | None = None


@dataclass
class Paid:
    """`payment` is the payment provider's id, which tells a retry from a second payment."""

    order: str
    payment: str


@dataclass
class Overdue:
    """The deadline has passed without a payment."""

    order: str


@dataclass
class ErasureConfirmed:
    """The orders before this event lose their personal data. `erasure` is the id of the preview."""

    customer: str
    erasure: str


def history(order: str) -> Selection[Placed | Paid | Overdue]:
    """Selects the events of an order."""
    return select(Placed, Paid, Overdue).where(lambda e: e.order == order)


def uses_of(payment: str) -> Selection[Paid]:
    """Selects the event that has used a payment, whichever order it belongs to."""
    return select(Paid).where(lambda e: e.payment == payment)


def place(new: Placed) -> Command:
    """Appends the order together with its deadline, so no crash can leave one without the other."""
    unpaid = Observation(select(Paid).where(lambda e: e.order == new.order), NOTHING)

    def rules(placed: Placed | None) -> Events:
        if placed is None:
            return [new, new_event(Overdue(new.order), delay=new.payment_seconds, fire_if=[unpaid])]
        # A retry may arrive after an erasure, or after a change of the setting.
        retry = replace(new, payment_seconds=placed.payment_seconds)
        if placed not in (retry, replace(retry, name=None, address=None)):
            raise Refused(f"order {new.order} exists with other content: use a new id")
        return []

    return select(Placed).where(lambda e: e.order == new.order).latest().decide(rules)


def pay(order: str, payment: str) -> Command:
    """Records a payment. If the deadline passes during the decision, the append conflicts and the rules run again."""

    def rules(latest: Placed | Paid | Overdue | None, used: Paid | None) -> Events:
        match latest:
            case None:
                raise NotFound(f"there is no order {order}")
            case Placed() if used:
                raise Refused(f"payment {payment} has already paid another order")
            case Placed():
                return Paid(order, payment)
            case Paid() if latest.payment == payment:
                return []
            case Paid():
                raise Refused(f"order {order} was already paid with another payment")
            case Overdue():
                raise Refused(f"order {order} is overdue: place a new order")

    return (history(order).latest() + uses_of(payment).latest()).decide(rules)
