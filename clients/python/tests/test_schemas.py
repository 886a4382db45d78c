from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from enum import Enum, Flag
from typing import Annotated, Any, Literal
from uuid import UUID, uuid4

import pydantic
import pytest

from tidemark_client import ApiError, Formerly, NewEvent, select, stored_as, tag, v1


@dataclass
class Line:
    sku: str
    parts: list["Line"] = field(default_factory=list)


@stored_as(formerly="Credited")
@dataclass
class Earned:
    account: Annotated[str, Formerly("owner")]
    amount: Decimal
    currency: str
    note: str | None = None
    lines: list[Line] | None = None


@stored_as("Earned", formerly="Credited")
class EarnedModel(pydantic.BaseModel):
    account: str = pydantic.Field(validation_alias=pydantic.AliasChoices("account", "owner"))
    amount: Decimal
    currency: str
    note: str | None = None
    lines: list[Line] | None = None


@pytest.mark.parametrize("cls", [Earned, EarnedModel])
def test_the_shared_schemas(tidemark, typed_vectors, cls):
    client, boundary, vectors = tidemark.client, tidemark.boundary, typed_vectors["schemas"]
    client.save(boundary, [NewEvent("Earned", data) for data in vectors["stored"]])
    events = select(cls).where(lambda e: (e.account == "c") & (e.amount == 1) & (e.currency == "EUR") & (e.note == "x"))
    assert [finding.message for finding in client.check(boundary, events.latest().map(bool), events)] == vectors[
        "findings"
    ]

    tidemark.strict(cls, attributes=["tenant"])
    assert [(one.number, one.is_new) for one in client.declare(boundary, cls, attributes=["tenant"])] == [(1, False)]
    for misfit in vectors["misfits"]:
        with pytest.raises(ApiError, match=misfit["why"]):
            client.save(boundary, NewEvent("Earned", misfit["data"]))
    event = cls(account="c", amount=Decimal("1.50"), currency="EUR")
    tidemark.when(events.where(tag("tenant").eq("t")).latest().decide(lambda _: event)).then_saves(event)
    tidemark.when(events.where(tag("tenat").eq("t")).latest().decide(lambda _: event)).then_raises(
        ApiError, "mean tenant?"
    )


Status = Enum("Status", {"OPEN": "Open", "PAID": "Paid"})
Rights = Flag("Rights", "READ WRITE")


class Mixed(pydantic.BaseModel):
    id: UUID = pydantic.Field(default_factory=uuid4, alias="ID")
    status: Status | None = Status.PAID
    rights: Rights = Rights.READ | Rights.WRITE
    kind: Literal["a", 1] = 1
    at: pydantic.AwareDatetime = datetime(2026, 1, 1, tzinfo=UTC)
    wait: timedelta = timedelta(days=1)
    by_day: dict[int, float] = {1: 1e300}
    pair: tuple[int, str] = (1, "a")
    line: Line = Line("a", [Line("b")])
    root: pydantic.RootModel[frozenset[int]] = pydantic.RootModel[frozenset[int]]({1})
    free: Any = None
    quoted: list[Annotated[Decimal, pydantic.PlainSerializer(str)]] = [Decimal(1)]
    marked: Annotated[int, pydantic.PlainSerializer(str)] = 1
    count: int = 1

    @pydantic.field_serializer("count")
    def _as_string(self, count):
        return str(count)


def test_what_is_stored_fits(tidemark):
    tidemark.strict(Mixed).given(Mixed(), Mixed(status=None))
    slip = select(Mixed).where(tag("status").eq("Payed")).latest()
    tidemark.when(slip.decide(lambda _: Mixed())).then_raises(ApiError, "did you mean Paid?")


def test_a_retired_schema_is_warned_of(client, boundary, caplog):
    client.declare(boundary, Mixed)
    client.call("EventTypes.RetireSchema", v1.RetireSchemaRequest(boundary=boundary, event_type="Mixed", number=1))
    assert client.declare(boundary, Mixed)[0].retired
    assert "schema 1 of Mixed" in caplog.text
