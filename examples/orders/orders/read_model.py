"""The table that serves all reads, and the projection that fills it."""

import asyncio
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal

from psycopg import AsyncConnection
from psycopg.rows import class_row
from psycopg_pool import AsyncConnectionPool
from tidemark_client import AsyncClient, AsyncProjection, Batch, select
from tidemark_client.postgres import AsyncPostgresStore

from orders.domain import ErasureConfirmed, NotFound, Overdue, Paid, Placed

# Without the lock, two instances that start together would both try to create the table.
EMPTY_TABLE = """
SELECT pg_advisory_xact_lock(hashtext('orders'));
CREATE TABLE IF NOT EXISTS orders (
    id text PRIMARY KEY, customer text NOT NULL, cents bigint NOT NULL, status text NOT NULL,
    pay_by timestamptz NOT NULL, name text, address text
);
CREATE INDEX IF NOT EXISTS orders_by_customer ON orders (customer);
DELETE FROM orders;
"""


@dataclass
class Order:
    """A row of the table."""

    id: str
    customer: str
    cents: int
    status: Literal["open", "paid", "overdue"]
    pay_by: datetime
    name: str | None
    address: str | None


async def apply(db: AsyncConnection, batch: Batch[Placed | Paid | Overdue | ErasureConfirmed]) -> None:
    """Runs in the transaction that stores the checkpoint, so each event is applied exactly once."""
    for event, stored in batch:
        match event:
            case Placed():
                pay_by = stored.created_at + timedelta(seconds=event.payment_seconds)
                await db.execute(
                    "INSERT INTO orders VALUES (%s, %s, %s, 'open', %s, %s, %s)",
                    [event.order, event.customer, event.cents, pay_by, event.name, event.address],
                )
            case Paid():
                await db.execute("UPDATE orders SET status = 'paid' WHERE id = %s", [event.order])
            case Overdue():
                await db.execute("UPDATE orders SET status = 'overdue' WHERE id = %s", [event.order])
            case ErasureConfirmed():
                # If the request did this instead, a lagging projection could insert the data afterwards.
                await db.execute("UPDATE orders SET name = NULL, address = NULL WHERE customer = %s", [event.customer])


class ReadModel:
    """Each read waits for the projection, so it shows every earlier write, also of another instance."""

    def __init__(self, client: AsyncClient, boundary: str, pool: AsyncConnectionPool, timeout: float) -> None:
        self._pool, self._timeout = pool, timeout
        events = select(Placed, Paid, Overdue, ErasureConfirmed)
        self.projection = AsyncProjection(client, boundary, "orders", events, AsyncPostgresStore(pool), apply)

    async def create_table(self) -> None:
        """Creates a missing table, and resets the checkpoint in the same transaction. So dropping it rebuilds it."""
        async with self._pool.connection() as db:
            missing = await (await db.execute("SELECT WHERE to_regclass('orders') IS NULL")).fetchall()
        if missing:
            await self.projection.reset(lambda db: db.execute(EMPTY_TABLE))

    async def wait(self) -> None:
        """Raises `TimeoutError` if the projection lags for too long."""
        async with asyncio.timeout(self._timeout):
            await self.projection.wait(self._timeout)

    async def order(self, order: str) -> Order:
        """Reads one order."""
        await self.wait()
        async with self._pool.connection() as db, db.cursor(row_factory=class_row(Order)) as rows:
            await rows.execute("SELECT * FROM orders WHERE id = %s", [order])
            found = await rows.fetchone()
        if found is None:
            raise NotFound(f"there is no order {order}")
        return found
