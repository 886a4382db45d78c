"""The HTTP API. Run it with `uvicorn --factory orders.app:create_app`."""

import asyncio
import logging
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from typing import Annotated, Self

from fastapi import FastAPI, Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse
from psycopg import OperationalError
from psycopg_pool import AsyncConnectionPool
from pydantic import BaseModel, Field
from tidemark_client import AsyncClient, ContendedError, Options, OutcomeUnknownError, UnavailableError

from orders import domain
from orders.domain import ErasureConfirmed, NotFound, Overdue, Paid, Placed, Refused
from orders.erasure import Erasures, Preview, orders_of
from orders.read_model import Order, ReadModel

logger = logging.getLogger(__name__)

# PostgreSQL cannot store NUL, so an event that contained one would stop the projection.
Text = Annotated[str, Field(min_length=1, max_length=500, pattern=r"^[^\x00]*$")]
# Invalid UTF-8 in a path arrives as U+FFFD, so different ids would become equal.
Id = Annotated[str, Field(min_length=1, max_length=64, pattern=r"^[^\x00/\uFFFD]*$")]
# The cluster also takes shorter ids, which are not bound to a preview.
PreviewId = Annotated[str, Field(pattern=r"^[0-9a-f]{40}$")]

OUTAGES: dict[type[Exception], str] = {
    UnavailableError: "the event store is unavailable",
    OutcomeUnknownError: "the event store did not respond, so the request may have taken effect",
    ContendedError: "too many requests change the same data",
    OperationalError: "the database is unavailable",
    TimeoutError: "the read model lags, or the event store or the database is unavailable",
}


@dataclass(frozen=True)
class Settings:
    """The addresses and times of the service. Times are seconds."""

    tidemark: Options
    database_url: str
    boundary: str = "orders"
    payment_seconds: int = 900
    timeout: float = 5

    @classmethod
    def from_environment(cls) -> Self:
        """Reads `DATABASE_URL`, and the client's variables such as `TIDEMARK_URL`."""
        if not (database_url := os.environ.get("DATABASE_URL")):
            raise SystemExit("DATABASE_URL is not set: give it an address such as postgresql://user@host/database")
        return cls(Options.from_environment(), database_url)


class NewOrder(BaseModel, extra="forbid", strict=True):
    """The body of a new order."""

    customer: Id
    cents: Annotated[int, Field(gt=0, le=10**12)]
    name: Text
    address: Text


class NewPayment(BaseModel, extra="forbid", strict=True):
    """The body of a payment."""

    payment: Id


def create_app(settings: Settings | None = None) -> FastAPI:
    """Builds the service. Callers choose the ids, so they can repeat every request."""
    settings = settings or Settings.from_environment()
    boundary, timeout = settings.boundary, settings.timeout
    client = AsyncClient(replace(settings.tidemark, request_timeout=timeout))
    pool = AsyncConnectionPool(settings.database_url, open=False, timeout=timeout)
    reads, erasures = ReadModel(client, boundary, pool, timeout), Erasures(client, boundary)

    @asynccontextmanager
    async def lifespan(_: FastAPI) -> AsyncIterator[None]:
        async with client, pool:
            await client.create_boundary(boundary)
            await client.declare(boundary, Placed, Paid, Overdue, ErasureConfirmed)
            await client.ensure_indexes(boundary, domain.history(""), domain.uses_of(""), orders_of(""))
            await reads.create_table()
            tasks = [asyncio.create_task(work) for work in (reads.projection.run(), erasures.keep_finishing())]
            for task in tasks:
                task.add_done_callback(_log_failure)
            try:
                yield
            finally:
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)

    app = FastAPI(title="Orders", lifespan=lifespan)
    for kind in (RequestValidationError, NotFound, Refused, *OUTAGES):
        app.add_exception_handler(kind, _error_response)

    @app.put("/orders/{order}", status_code=204)
    async def place(order: Id, new: NewOrder) -> None:
        placed = Placed(order, new.customer, new.cents, settings.payment_seconds, new.name, new.address)
        await client.execute(boundary, domain.place(placed))

    @app.put("/orders/{order}/payment", status_code=204)
    async def pay(order: Id, new: NewPayment) -> None:
        await client.execute(boundary, domain.pay(order, new.payment))

    @app.get("/orders/{order}")
    async def read(order: Id) -> Order:
        return await reads.order(order)

    @app.get("/customers/{customer}/erasure-preview")
    async def preview_erasure(customer: Id) -> Preview:
        return await erasures.preview(customer)

    @app.put("/customers/{customer}/erasures/{erasure}", status_code=204)
    async def erase(customer: Id, erasure: PreviewId) -> None:
        await erasures.confirm(customer, erasure)
        await erasures.finish(customer)
        await reads.wait()

    return app


def _log_failure(task: asyncio.Task[None]) -> None:
    if not task.cancelled():
        logger.critical("a background task has ended: fix the cause and restart", exc_info=task.exception())


async def _error_response(_: Request, error: Exception) -> JSONResponse:
    match error:
        case RequestValidationError():
            # FastAPI's own response repeats the input, and fails if that is NaN or invalid Unicode.
            causes = [f"{'.'.join(map(str, cause['loc']))}: {cause['msg']}" for cause in error.errors()]
            return JSONResponse({"detail": "; ".join(causes)}, 422)
        case NotFound():
            return JSONResponse({"detail": str(error)}, 404)
        case Refused():
            return JSONResponse({"detail": str(error)}, 409)
    cause = next(text for kind, text in OUTAGES.items() if isinstance(error, kind))
    logger.warning("%s: %r", cause, error)
    return JSONResponse({"detail": f"{cause}: repeat the request"}, 503, {"Retry-After": "1"})
