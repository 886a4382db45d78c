"""A read model in PostgreSQL, with its checkpoint in the table `tidemark_checkpoints`. Needs the extra `postgres`."""

import asyncio
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager, contextmanager
from typing import Any, Protocol

import psycopg
from psycopg import AsyncConnection, Connection
from psycopg.errors import LockNotAvailable, ReadOnlySqlTransaction
from psycopg.rows import tuple_row

from tidemark_client import _postgres_sql as sql

__all__ = ["AsyncPostgresStore", "PostgresStore"]


class _Pool(Protocol):
    def connection(self) -> AbstractContextManager[Connection[Any]]: ...


class _AsyncPool(Protocol):
    def connection(self) -> AbstractAsyncContextManager[AsyncConnection[Any]]: ...


class _Store:
    # Seconds: the wait for the lock of the checkpoint, and the silence after which its holder counts as dead.
    _lock_timeout = 5.0
    _silence_max = 10.0
    _has_table = False
    _recipe: sql.Recipe | None = None

    def is_transient(self, error: Exception) -> bool:
        """Whether the error may pass: a lost connection, a restart, a serialization failure, a deadlock or a lock."""
        return sql.is_transient(error)

    def _beginning(self, name: str, expected: str | None) -> tuple[str, ...]:
        timeout = f"{round(self._lock_timeout * 1000)}ms"
        return (sql.BEGIN_RESET,) if expected is None else (sql.BEGIN_BATCH, timeout, name)


class PostgresStore(_Store):
    """A `tidemark_client.Store` on psycopg. It outlasts restarts of the server, and works through pgbouncer.

    Give it a pool of `psycopg_pool`, a function that connects, or a connection that nothing else uses while the
    projection runs. When that connection breaks, the store makes another with the same parameters, adapters and
    session settings. It cannot see settings of your own, such as `app.tenant`, nor the other hosts of a list: for
    those, give a function. So the function of the projection must use the connection that it gets.

    If the checkpoint is locked by a batch whose client has been silent for 10 s, the active instance ends that session.
    """

    def __init__(self, connection: Connection[Any] | _Pool | Callable[[], Connection[Any]]) -> None:
        self._source, self._lock = connection, threading.Lock()
        self._db = connection if isinstance(connection, Connection) else None
        if self._db is not None:
            with self._connected():
                pass

    def checkpoint(self, name: str) -> str:
        """See `tidemark_client.Store.checkpoint`."""
        with self._connected() as db, db.transaction():
            return next((str(row[0]) for row in _rows(db, sql.LOAD, name)), "")

    def advance(self, name: str, expected: str | None, new: str, change: Callable[[Connection[Any]], object]) -> bool:
        """See `tidemark_client.Store.advance`."""
        with self._connected() as db:
            stored = None
            try:
                with db.transaction():
                    [[pid, timeout, *_]] = _rows(db, *self._beginning(name, expected))
                    [[stored, _]] = _rows(db, sql.LOCK, name, timeout)
                    if is_ours := expected in (None, stored):
                        with sql.unprepared_behind_pooler(db, pid):
                            change(db)
                        _rows(db, sql.STORE, new, name)
            except LockNotAvailable:
                if stored is None and expected is not None:
                    self._release(db, name)
                raise
            return is_ours

    def close(self) -> None:
        """Closes a connection that the store has made itself."""
        with self._lock:
            self._drop()

    def _release(self, db: Connection[Any], name: str) -> None:
        try:
            with db.transaction():
                for pid in sql.abandoned(name, _rows(db, sql.HOLDERS, self._silence_max, name, self._lock_timeout)):
                    _rows(db, sql.TERMINATE, pid)
        except psycopg.Error as error:
            sql.warn_of_failed_release(name, error)

    @contextmanager
    def _connected(self) -> Iterator[Connection[Any]]:
        with self._lock, self._borrowed() as db:
            sql.check_idle(db)
            if not self._has_table:
                with db.transaction():
                    _rows(db, sql.CREATE)
                    if db is self._source:
                        self._recipe = sql.recipe_of(db, _rows(db, sql.SETTINGS))
                self._has_table = True
            yield db

    @contextmanager
    def _borrowed(self) -> Iterator[Connection[Any]]:
        if not (isinstance(self._source, Connection) or callable(self._source)):
            with self._source.connection() as db:
                yield db
            return
        if self._db is None or (self._db.broken and (self._recipe or self._db is not self._source)):
            self._drop()
            self._db = self._source() if callable(self._source) else self._reconnect()
        try:
            yield self._db
        except ReadOnlySqlTransaction:
            # After a failover, a new connection may lead to the primary.
            self._drop()
            raise

    def _drop(self) -> None:
        db, self._db = self._db, None
        if db is self._source:
            self._db = None if self._recipe else db
        elif db is not None:
            db.close()

    def _reconnect(self) -> Connection[Any]:
        assert self._recipe is not None
        model, attempts = self._recipe.model, self._recipe.attempts()
        try:
            db: Connection[Any] = type(model).connect(**attempts[0])
        except psycopg.OperationalError:
            if len(attempts) == 1:
                raise
            db = type(model).connect(**attempts[1])
        try:
            db.set_isolation_level(model.isolation_level)
            with db.transaction():
                for setting in self._recipe.settings:
                    _rows(db, sql.SET, *setting)
        except BaseException:
            db.close()
            raise
        return db


class AsyncPostgresStore(_Store):
    """A `PostgresStore` for `tidemark_client.AsyncProjection`."""

    def __init__(
        self, connection: AsyncConnection[Any] | _AsyncPool | Callable[[], Awaitable[AsyncConnection[Any]]]
    ) -> None:
        self._source, self._lock = connection, asyncio.Lock()
        self._db = connection if isinstance(connection, AsyncConnection) else None

    async def checkpoint(self, name: str) -> str:
        """See `tidemark_client.Store.checkpoint`."""
        async with self._connected() as db, db.transaction():
            return next((str(row[0]) for row in await _async_rows(db, sql.LOAD, name)), "")

    async def advance(
        self, name: str, expected: str | None, new: str, change: Callable[[AsyncConnection[Any]], Awaitable[object]]
    ) -> bool:
        """See `tidemark_client.Store.advance`."""
        async with self._connected() as db:
            stored = None
            try:
                async with db.transaction():
                    [[pid, timeout, *_]] = await _async_rows(db, *self._beginning(name, expected))
                    [[stored, _]] = await _async_rows(db, sql.LOCK, name, timeout)
                    if is_ours := expected in (None, stored):
                        with sql.unprepared_behind_pooler(db, pid):
                            await change(db)
                        await _async_rows(db, sql.STORE, new, name)
            except LockNotAvailable:
                if stored is None and expected is not None:
                    await self._release(db, name)
                raise
            return is_ours

    async def close(self) -> None:
        """See `PostgresStore.close`."""
        async with self._lock:
            await self._drop()

    async def _release(self, db: AsyncConnection[Any], name: str) -> None:
        try:
            async with db.transaction():
                holders = await _async_rows(db, sql.HOLDERS, self._silence_max, name, self._lock_timeout)
                for pid in sql.abandoned(name, holders):
                    await _async_rows(db, sql.TERMINATE, pid)
        except psycopg.Error as error:
            sql.warn_of_failed_release(name, error)

    @asynccontextmanager
    async def _connected(self) -> AsyncIterator[AsyncConnection[Any]]:
        async with self._lock, self._borrowed() as db:
            sql.check_idle(db)
            if not self._has_table:
                async with db.transaction():
                    await _async_rows(db, sql.CREATE)
                    if db is self._source:
                        self._recipe = sql.recipe_of(db, await _async_rows(db, sql.SETTINGS))
                self._has_table = True
            yield db

    @asynccontextmanager
    async def _borrowed(self) -> AsyncIterator[AsyncConnection[Any]]:
        if not (isinstance(self._source, AsyncConnection) or callable(self._source)):
            async with self._source.connection() as db:
                yield db
            return
        if self._db is None or (self._db.broken and (self._recipe or self._db is not self._source)):
            await self._drop()
            self._db = await (self._source() if callable(self._source) else self._reconnect())
        try:
            yield self._db
        except ReadOnlySqlTransaction:
            await self._drop()
            raise

    async def _drop(self) -> None:
        db, self._db = self._db, None
        if db is self._source:
            self._db = None if self._recipe else db
        elif db is not None:
            await db.close()

    async def _reconnect(self) -> AsyncConnection[Any]:
        assert self._recipe is not None
        model, attempts = self._recipe.model, self._recipe.attempts()
        try:
            db: AsyncConnection[Any] = await type(model).connect(**attempts[0])
        except psycopg.OperationalError:
            if len(attempts) == 1:
                raise
            db = await type(model).connect(**attempts[1])
        try:
            await db.set_isolation_level(model.isolation_level)
            async with db.transaction():
                for setting in self._recipe.settings:
                    await _async_rows(db, sql.SET, *setting)
        except BaseException:
            await db.close()
            raise
        return db


def _rows(db: Connection[Any], statement: str, *values: object) -> list[sql.Row]:
    cursor = psycopg.Cursor(db, row_factory=tuple_row).execute(statement, values or None, prepare=False)
    return sql.decoded(cursor.fetchall()) if cursor.description else []


async def _async_rows(db: AsyncConnection[Any], statement: str, *values: object) -> list[sql.Row]:
    cursor = await psycopg.AsyncCursor(db, row_factory=tuple_row).execute(statement, values or None, prepare=False)
    return sql.decoded(await cursor.fetchall()) if cursor.description else []
