"""A read model in PostgreSQL, with its checkpoint in the table `tidemark_checkpoints`. Needs the extra `postgres`."""

import asyncio
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    asynccontextmanager,
    contextmanager,
    nullcontext,
    suppress,
)
from typing import Any, Protocol

import psycopg
from psycopg import AsyncConnection, Connection
from psycopg.errors import LockNotAvailable
from psycopg.pq import TransactionStatus
from psycopg.rows import tuple_row

from tidemark_client import _postgres_sql as sql
from tidemark_client._store import causes
from tidemark_client._store_calls import cancelled_at_most_once

__all__ = ["AsyncPostgresStore", "PostgresStore"]


# A store that connects by a function reads checkpoints on so many connections, however many requests wait.
_READS_MAX = 4


class _Pool(Protocol):
    def connection(self) -> AbstractContextManager[Connection[Any]]: ...


class _AsyncPool(Protocol):
    def connection(self) -> AbstractAsyncContextManager[AsyncConnection[Any]]: ...


class _Store[C: sql.AnyConnection]:
    """Knows which connections may be used again. It does no I/O."""

    # Seconds: the wait for the lock of the checkpoint, and the silence after which its holder counts as dead.
    _lock_timeout = 5.0
    _silence_max = 10.0
    _has_table = False
    _recipe: sql.Recipe | None = None

    def __init__(self, given: C | None) -> None:
        self._given = given
        self._is_given_replaced = False
        # The store's own connections between two calls.
        self._idle: list[C] = []
        self._guard = threading.Lock()
        self._times_closed = 0

    def is_transient(self, error: Exception) -> bool:
        """Whether the error may pass: a lost connection, a restart, a standby, or a conflict between transactions."""
        return sql.is_transient(error)

    def _beginning(self, name: str, expected: str | None) -> tuple[str, ...]:
        timeout = f"{round(self._lock_timeout * 1000)}ms"
        return (sql.BEGIN_RESET,) if expected is None else (sql.BEGIN_BATCH, timeout, name)

    def _is_spoiled(self, db: C, error: BaseException | None) -> bool:
        """After a transient error, a new connection may do better: the old one may lead to a demoted primary."""
        if db.broken:
            return True
        was_interrupted = error is not None and not isinstance(error, Exception)
        # A copy may lack settings of the application's connection, so an interruption or a conflict does not cost that.
        if db is self._given and (was_interrupted or any(map(sql.is_conflict, causes(error)))):
            return False
        if was_interrupted:
            return not sql.is_idle(db)
        return any(map(self.is_transient, causes(error)))

    def _take_idle(self) -> C | None:
        if self._given is not None:
            # The application may have broken its connection between two calls.
            if self._given.broken:
                self._replace_given()
            if not self._is_given_replaced:
                return self._given
        with self._guard:
            return self._idle.pop() if self._idle else None

    def _replace_given(self) -> None:
        """Without a recipe there can be no copy, so the store stays with what it has."""
        self._is_given_replaced = self._recipe is not None

    def _put_back(self, db: C, error: BaseException | None, times_closed: int) -> list[C]:
        """Keeps the connection for the next call, or returns it to be closed. The application's is never closed."""
        is_spoiled = self._is_spoiled(db, error)
        if db is self._given:
            if is_spoiled:
                self._replace_given()
            return []
        with self._guard:
            is_kept = not is_spoiled and times_closed == self._times_closed
            if is_kept:
                self._idle.append(db)
        return [] if is_kept else [db]

    def _take_all_own(self) -> list[C]:
        """The idle connections to close. `_put_back` returns those that are in use now."""
        with self._guard:
            self._times_closed += 1
            own, self._idle = self._idle, []
        return own

    @contextmanager
    def _ended_if_spoiled(self, pooled: C) -> Iterator[None]:
        """A pool replaces a connection that comes back ended. With `close_returns`, `close` would not end it."""
        try:
            yield
        except BaseException as error:
            if self._is_spoiled(pooled, error):
                pooled.pgconn.finish()
            raise


class PostgresStore(_Store[Connection[Any]]):
    """A `tidemark_client.Store` on psycopg. It outlasts restarts and failovers, and works through pgbouncer.

    Give it a pool of `psycopg_pool` or a function that connects. Each batch then has a connection to itself, so
    projections can share the store. A connection that has met a transient error is closed.

    It also takes a connection that nothing else uses while the projection runs. All calls then take turns on that.
    After a transient error other than a conflict between transactions, the store makes another with the same
    parameters, adapters and session settings. It cannot see settings of your own, such as `app.tenant`, nor the other
    hosts of a list: for those, give a function. So the function of the projection must use the connection that it gets.

    A call that is cancelled or interrupted rolls back, and the store goes on with your connection. That is lost only if
    psycopg closes it: when the server does not respond to the cancellation for seconds, or at a second Ctrl-C.

    If the checkpoint is locked by a batch whose client has been silent for 10 s, the active instance ends that session.
    """

    def __init__(self, connection: Connection[Any] | _Pool | Callable[[], Connection[Any]]) -> None:
        super().__init__(connection if isinstance(connection, Connection) else None)
        self._source = connection
        self._read_turn: AbstractContextManager[object] = threading.Semaphore(_READS_MAX)
        self._write_turn: AbstractContextManager[object] = nullcontext()
        if self._given is not None:
            self._read_turn = self._write_turn = threading.Lock()
            with self._connected(self._write_turn):
                pass

    def checkpoint(self, name: str) -> str:
        """See `tidemark_client.Store.checkpoint`."""
        with self._connected(self._read_turn) as db, db.transaction():
            return next((str(row[0]) for row in _rows(db, sql.LOAD, name)), "")

    def advance(self, name: str, expected: str | None, new: str, change: Callable[[Connection[Any]], object]) -> bool:
        """See `tidemark_client.Store.advance`."""
        with self._connected(self._write_turn) as db:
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
        """Closes the connections that the store has made itself. One that is in use is closed after that call."""
        for db in self._take_all_own():
            db.close()

    def _release(self, db: Connection[Any], name: str) -> None:
        try:
            with db.transaction():
                for pid in sql.abandoned(name, _rows(db, sql.HOLDERS, self._silence_max, name, self._lock_timeout)):
                    _rows(db, sql.TERMINATE, pid)
        except psycopg.Error as error:
            sql.warn_of_failed_release(name, error)

    @contextmanager
    def _connected(self, turn: AbstractContextManager[object]) -> Iterator[Connection[Any]]:
        with self._borrowed(turn) as db:
            sql.check_idle(db)
            try:
                if not self._has_table:
                    self._prepare(db)
                yield db
            except BaseException:
                if db is self._given:
                    _roll_back(db)
                raise

    def _prepare(self, db: Connection[Any]) -> None:
        with db.transaction():
            _rows(db, sql.CREATE)
            if db is self._given:
                self._recipe = sql.recipe_of(db, _rows(db, sql.SETTINGS))
        self._has_table = True

    @contextmanager
    def _borrowed(self, turn: AbstractContextManager[object]) -> Iterator[Connection[Any]]:
        """A pool has its own limit, so `turn` is only for the other sources."""
        if not (isinstance(self._source, Connection) or callable(self._source)):
            with self._source.connection() as pooled, self._ended_if_spoiled(pooled):
                yield pooled
            return
        times_closed = self._times_closed
        with turn:
            db = self._take_idle() or (self._source() if callable(self._source) else self._reconnect())
            failure = None
            try:
                yield db
            except BaseException as error:
                failure = error
                raise
            finally:
                for unwanted in self._put_back(db, failure, times_closed):
                    unwanted.close()

    def _reconnect(self) -> Connection[Any]:
        assert self._recipe is not None
        model = self._recipe.model
        db = _connect(type(model), self._recipe.attempts())
        try:
            db.set_isolation_level(model.isolation_level)
            with db.transaction():
                for setting in self._recipe.settings:
                    _rows(db, sql.SET, *setting)
        except BaseException:
            db.close()
            raise
        return db


class AsyncPostgresStore(_Store[AsyncConnection[Any]]):
    """A `PostgresStore` for `tidemark_client.AsyncProjection`."""

    def __init__(
        self, connection: AsyncConnection[Any] | _AsyncPool | Callable[[], Awaitable[AsyncConnection[Any]]]
    ) -> None:
        super().__init__(connection if isinstance(connection, AsyncConnection) else None)
        self._source = connection
        self._read_turn: AbstractAsyncContextManager[object] = asyncio.Semaphore(_READS_MAX)
        self._write_turn: AbstractAsyncContextManager[object] = nullcontext()
        if self._given is not None:
            self._read_turn = self._write_turn = asyncio.Lock()

    async def checkpoint(self, name: str) -> str:
        """See `tidemark_client.Store.checkpoint`."""
        return await self._sparing_given(self._checkpoint(name))

    async def advance(
        self, name: str, expected: str | None, new: str, change: Callable[[AsyncConnection[Any]], Awaitable[object]]
    ) -> bool:
        """See `tidemark_client.Store.advance`."""
        return await self._sparing_given(self._advance(name, expected, new, change))

    async def close(self) -> None:
        """See `PostgresStore.close`."""
        for db in self._take_all_own():
            await db.close()

    async def _sparing_given[T](self, call: Coroutine[Any, Any, T]) -> T:
        """psycopg closes a connection if it is cancelled again while it winds a statement up."""
        return await (call if self._given is None else cancelled_at_most_once(call))

    async def _checkpoint(self, name: str) -> str:
        async with self._connected(self._read_turn) as db, db.transaction():
            return next((str(row[0]) for row in await _async_rows(db, sql.LOAD, name)), "")

    async def _advance(
        self, name: str, expected: str | None, new: str, change: Callable[[AsyncConnection[Any]], Awaitable[object]]
    ) -> bool:
        async with self._connected(self._write_turn) as db:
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

    async def _release(self, db: AsyncConnection[Any], name: str) -> None:
        try:
            async with db.transaction():
                holders = await _async_rows(db, sql.HOLDERS, self._silence_max, name, self._lock_timeout)
                for pid in sql.abandoned(name, holders):
                    await _async_rows(db, sql.TERMINATE, pid)
        except psycopg.Error as error:
            sql.warn_of_failed_release(name, error)

    @asynccontextmanager
    async def _connected(self, turn: AbstractAsyncContextManager[object]) -> AsyncIterator[AsyncConnection[Any]]:
        async with self._borrowed(turn) as db:
            sql.check_idle(db)
            try:
                if not self._has_table:
                    await self._prepare(db)
                yield db
            except BaseException:
                if db is self._given:
                    await _async_roll_back(db)
                raise

    async def _prepare(self, db: AsyncConnection[Any]) -> None:
        async with db.transaction():
            await _async_rows(db, sql.CREATE)
            if db is self._given:
                self._recipe = sql.recipe_of(db, await _async_rows(db, sql.SETTINGS))
        self._has_table = True

    @asynccontextmanager
    async def _borrowed(self, turn: AbstractAsyncContextManager[object]) -> AsyncIterator[AsyncConnection[Any]]:
        if not (isinstance(self._source, AsyncConnection) or callable(self._source)):
            async with self._source.connection() as pooled:
                with self._ended_if_spoiled(pooled):
                    yield pooled
            return
        times_closed = self._times_closed
        async with turn:
            db = self._take_idle() or await (self._source() if callable(self._source) else self._reconnect())
            failure = None
            try:
                yield db
            except BaseException as error:
                failure = error
                raise
            finally:
                for unwanted in self._put_back(db, failure, times_closed):
                    await unwanted.close()

    async def _reconnect(self) -> AsyncConnection[Any]:
        assert self._recipe is not None
        model = self._recipe.model
        db = await _async_connect(type(model), self._recipe.attempts())
        try:
            await db.set_isolation_level(model.isolation_level)
            async with db.transaction():
                for setting in self._recipe.settings:
                    await _async_rows(db, sql.SET, *setting)
        except BaseException:
            await db.close()
            raise
        return db


def _connect(kind: type[Connection[Any]], attempts: list[dict[str, Any]]) -> Connection[Any]:
    for parameters in attempts[:-1]:
        with suppress(psycopg.OperationalError):
            return kind.connect(**parameters)
    return kind.connect(**attempts[-1])


async def _async_connect(kind: type[AsyncConnection[Any]], attempts: list[dict[str, Any]]) -> AsyncConnection[Any]:
    for parameters in attempts[:-1]:
        with suppress(psycopg.OperationalError):
            return await kind.connect(**parameters)
    return await kind.connect(**attempts[-1])


def _roll_back(db: Connection[Any]) -> None:
    """Ends the transaction that stays open if an interruption hits its BEGIN, COMMIT or ROLLBACK."""
    sql.forget_transaction_blocks(db)
    # It fails if the connection is lost, which must not hide the interruption.
    with suppress(psycopg.Error):
        if db.pgconn.transaction_status == TransactionStatus.ACTIVE:
            # Ctrl-C can strike inside psycopg, which then leaves a result unread. This call of libpq discards that.
            db.pgconn.exec_(b"")
        db.rollback()


async def _async_roll_back(db: AsyncConnection[Any]) -> None:
    sql.forget_transaction_blocks(db)
    with suppress(psycopg.Error):
        await db.rollback()


def _rows(db: Connection[Any], statement: str, *values: object) -> list[sql.Row]:
    cursor = psycopg.Cursor(db, row_factory=tuple_row).execute(statement, values or None, prepare=False)
    return sql.decoded(cursor.fetchall()) if cursor.description else []


async def _async_rows(db: AsyncConnection[Any], statement: str, *values: object) -> list[sql.Row]:
    cursor = await psycopg.AsyncCursor(db, row_factory=tuple_row).execute(statement, values or None, prepare=False)
    return sql.decoded(await cursor.fetchall()) if cursor.description else []
