"""Erases a customer's name and address from the events, and tells the projection to do the same.

No transaction spans both stores. So a confirmation is first recorded as an event, and both follow from that event.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from tidemark_client import START, ApiError, AsyncClient, DecisionContext, Events, Group, Selection, Work, select, v1

from orders.domain import ErasureConfirmed, NotFound, Placed, Refused

FIELDS = ["name", "address"]
# Seconds. A dry run reads the whole boundary, so it needs more time than other calls.
TIMEOUT = 120


@dataclass
class Preview:
    """What a confirmation of `id` would remove.

    `kept` names other places that contain the same values. The cluster searches only for values of 4 to 256 bytes.
    """

    id: str
    orders: int
    fields: list[str]
    kept: list[str]
    warnings: list[str]


def orders_of(customer: str) -> Selection[Placed]:
    """Selects the events that an erasure changes."""
    return select(Placed).where(lambda e: e.customer == customer)


def confirmations_of(customer: str) -> Selection[ErasureConfirmed]:
    """Selects the confirmed erasures of a customer."""
    return select(ErasureConfirmed).where(lambda e: e.customer == customer)


@contextmanager
def _refusals() -> Iterator[None]:
    """Turns the cluster's refusals of an erasure into the service's."""
    try:
        yield
    except ApiError as error:
        match error.detail:
            case v1.InvalidArgument(field="id"):
                raise Refused("this is not a current preview for this customer: preview again") from error
            case v1.InvalidArgument(field="release"):
                # The message ends with advice for the command line.
                uses = str(error).rsplit(";", 1)[0]
                raise Refused(f"a consumer group or a condition depends on the data: {uses}") from error
        raise


@dataclass
class Erasures:
    """The erasures of one boundary."""

    client: AsyncClient
    boundary: str

    async def preview(self, customer: str) -> Preview:
        """Asks the cluster for a dry run, which changes nothing."""
        if await self.client.state(self.boundary, orders_of(customer).latest()) is None:
            raise NotFound(f"customer {customer} has no orders")
        with _refusals():
            plan = await self.client.erase(self.boundary, orders_of(customer), fields=FIELDS, timeout=TIMEOUT)
        fields = [field.name for field in plan.report.removed]
        return Preview(plan.erasure.id, plan.erasure.events, fields, [*plan.report.kept], [*plan.report.warnings])

    async def confirm(self, customer: str, erasure: str) -> None:
        """Records the confirmation, on the condition that the preview still covers all the customer's orders."""
        events = orders_of(customer) | confirmations_of(customer)

        async def rules(seen: DecisionContext) -> Events:
            history = [events.decode(event) for event in seen.events]
            if ErasureConfirmed(customer, erasure) in history:
                return []
            if not history:
                raise NotFound(f"customer {customer} has no orders")
            if isinstance(history[-1], ErasureConfirmed):
                raise Refused(f"erasure {history[-1].erasure} already covers all orders of customer {customer}")
            await self._check(customer, erasure)
            return ErasureConfirmed(customer, erasure)

        await self.client.decide(self.boundary, events, rules)

    async def finish(self, customer: str) -> None:
        """Runs the latest confirmed erasure, which covers the earlier ones. Repeating it does no harm."""
        if confirmed := await self.client.state(self.boundary, confirmations_of(customer).latest()):
            query, erasure = orders_of(customer), confirmed.erasure
            with _refusals():
                await self.client.erase(self.boundary, query, fields=FIELDS, confirm=erasure, timeout=TIMEOUT)

    async def keep_finishing(self) -> None:
        """Finishes confirmed erasures, in case the process that took the request has died. Parks what keeps failing."""
        confirmations = select(ErasureConfirmed)

        async def handle(work: Work) -> None:
            await self.finish(confirmations.decode(work.event).customer)

        await self.client.worker(self.boundary, "erasures", create=Group(query=confirmations, after=START)).run(handle)

    async def _check(self, customer: str, erasure: str) -> None:
        # With an id and without `confirm`, the cluster checks the id and changes nothing. `erase` has no such option.
        tags = [v1.Tag(key="__eventType", value="Placed"), v1.Tag(key="customer", value=customer)]
        query = v1.Query(criteria=[v1.Criterion(tags=tags)])
        request = v1.EraseRequest(boundary=self.boundary, query=query, fields=FIELDS, id=erasure)
        with _refusals():
            plan = await self.client.call("Erasures.Erase", request, timeout=TIMEOUT)
        if plan.report.spared:
            raise Refused(f"customer {customer} has ordered since this preview: preview again")
