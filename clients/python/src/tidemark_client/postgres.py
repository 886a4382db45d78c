"""A read model in PostgreSQL, with its checkpoint in the table `tidemark_checkpoints`. Needs the extra `postgres`."""

import asyncio
import threading
from collections.abc import Awaitable, Callable
from typing import Any

from psycopg import AsyncConnection, Connection
from psycopg.pq import TransactionStatus
from psycopg.rows import scalar_row

__all__ = ["AsyncPostgresStore", "PostgresStore"]

# IF NOT EXISTS alone fails if two instances start together, and needs the privilege CREATE even if the table exists.
_CREATE = """DO $$ BEGIN IF to_regclass('tidemark_checkpoints') IS NULL THEN
    PERFORM pg_advisory_xact_lock(hashtext('tidemark_checkpoints'));
    CREATE TABLE IF NOT EXISTS tidemark_checkpoints (name text PRIMARY KEY, checkpoint text NOT NULL);
END IF; END $$"""
_LOAD = "SELECT checkpoint FROM tidemark_checkpoints WHERE name = %s"
_LOCK = """INSERT INTO tidemark_checkpoints VALUES (%s, '')
ON CONFLICT (name) DO UPDATE SET name = excluded.name RETURNING checkpoint"""
# It comes last, so it fails if the application has swallowed an error that aborted the transaction.
_STORE = "UPDATE tidemark_checkpoints SET checkpoint = %s WHERE name = %s"


class PostgresStore:
    """A `tidemark_client.Store` on a psycopg connection. Nothing else may use that while the projection runs."""

    def __init__(self, connection: Connection[Any]) -> None:
        self._db, self._lock = connection, threading.Lock()
        _check_idle(connection)
        with connection.transaction():
            connection.execute(_CREATE)

    def checkpoint(self, name: str) -> str:
        """See `tidemark_client.Store.checkpoint`."""
        with self._lock, self._db.transaction():
            return self._value(_LOAD, name)

    def advance(self, name: str, expected: str | None, new: str, change: Callable[[Connection[Any]], object]) -> bool:
        """See `tidemark_client.Store.advance`."""
        with self._lock:
            _check_idle(self._db)
            with self._db.transaction():
                if is_ours := expected in (None, self._value(_LOCK, name)):
                    change(self._db)
                    self._db.execute(_STORE, [new, name])
            return is_ours

    def _value(self, statement: str, name: str) -> str:
        return self._db.cursor(row_factory=scalar_row).execute(statement, [name]).fetchone() or ""


class AsyncPostgresStore:
    """A `PostgresStore` for `tidemark_client.AsyncProjection`."""

    def __init__(self, connection: AsyncConnection[Any]) -> None:
        self._db, self._lock, self._has_table = connection, asyncio.Lock(), False

    async def checkpoint(self, name: str) -> str:
        """See `tidemark_client.Store.checkpoint`."""
        async with self._lock:
            await self._prepare()
            async with self._db.transaction():
                return await self._value(_LOAD, name)

    async def advance(
        self, name: str, expected: str | None, new: str, change: Callable[[AsyncConnection[Any]], Awaitable[object]]
    ) -> bool:
        """See `tidemark_client.Store.advance`."""
        async with self._lock:
            await self._prepare()
            async with self._db.transaction():
                if is_ours := expected in (None, await self._value(_LOCK, name)):
                    await change(self._db)
                    await self._db.execute(_STORE, [new, name])
            return is_ours

    async def _prepare(self) -> None:
        _check_idle(self._db)
        if not self._has_table:
            async with self._db.transaction():
                await self._db.execute(_CREATE)
            self._has_table = True

    async def _value(self, statement: str, name: str) -> str:
        cursor = await self._db.cursor(row_factory=scalar_row).execute(statement, [name])
        return await cursor.fetchone() or ""


def _check_idle(connection: Connection[Any] | AsyncConnection[Any]) -> None:
    """Inside another transaction, psycopg would make a savepoint and commit nothing."""
    if connection.info.transaction_status in (TransactionStatus.INTRANS, TransactionStatus.INERROR):
        raise ValueError("the connection is in a transaction: commit it, or connect with autocommit=True")
