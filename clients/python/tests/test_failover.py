"""Projections outlast a failover of PostgreSQL and the locks of a migration, with each source of connections."""

import asyncio
import os
import sqlite3
import subprocess
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psycopg
import pytest
from psycopg import AsyncConnection, Connection
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from psycopg_pool import AsyncConnectionPool, ConnectionPool
from waiting import until

from tidemark_client import AsyncClient, AsyncProjection, Client, Projection, select
from tidemark_client.postgres import AsyncPostgresStore, PostgresStore
from tidemark_client.sqlite import SqliteStore

# Seconds after which something that should have ended counts as hanging.
PATIENCE = 20
SOURCES = ["pool", "function", "connection"]
# From its next transaction on, the session refuses writes as one of a standby does.
DEMOTE = "SET default_transaction_read_only = on"


@dataclass
class Counted:
    n: int


def sql(target: str, statement: str) -> list[Any]:
    with psycopg.connect(target, autocommit=True) as db:
        cursor = db.execute(statement)
        return [row[0] for row in cursor] if cursor.description else []


def raising(state: str) -> str:
    return f"DO $$ BEGIN RAISE SQLSTATE '{state}'; END $$"


@contextmanager
def locked(target: str, table: str) -> Iterator[None]:
    with psycopg.connect(target) as migration:
        migration.execute(f"LOCK TABLE {table}")
        yield


@dataclass
class Application:
    """Blocking or with asyncio, behind one interface. A projection inserts into the table with its name."""

    client: Client | AsyncClient
    boundary: str
    at_end: AsyncExitStack
    first_statements: list[str] = field(default_factory=list)
    """Each batch begins with the next of them."""
    pids: list[int] = field(default_factory=list)
    """The session of each batch."""

    @property
    def is_blocking(self) -> bool:
        return isinstance(self.client, Client)

    async def call(self, method: Callable[..., Any], *arguments: object) -> Any:
        work = asyncio.to_thread(method, *arguments) if self.is_blocking else method(*arguments)
        return await asyncio.wait_for(work, PATIENCE)

    async def store(self, source: str, target: str, pool_size: int = 1) -> Any:
        # With `close_returns`, closing a connection does not get it out of its pool.
        pool_options = {"min_size": 1, "max_size": pool_size, "open": False, "close_returns": True}
        connect = Connection.connect if self.is_blocking else AsyncConnection.connect
        if source == "pool":
            given = (ConnectionPool if self.is_blocking else AsyncConnectionPool)(target, **pool_options)
            await self.call(given.open)
        elif source == "connection":
            given = await self.call(connect, target)
        else:
            return self.store_on(lambda: connect(target))
        self.at_end.push_async_callback(self.call, given.close)
        return self.store_on(given)

    def store_on(self, given: Any) -> Any:
        store = PostgresStore(given) if self.is_blocking else AsyncPostgresStore(given)
        self.at_end.push_async_callback(self.call, store.close)
        return store

    def projection(self, store: Any, table: str = "seen") -> Any:
        def statements(db: Any, batch: Any) -> Iterator[str]:
            self.pids.append(db.info.backend_pid)
            if self.first_statements:
                yield self.first_statements.pop(0)
            for event, _ in batch:
                yield f"INSERT INTO {table} VALUES ({event.n})"

        def apply(db: Connection[Any], batch: Any) -> None:
            with wrapped_errors():
                for statement in statements(db, batch):
                    db.execute(statement)

        async def apply_later(db: AsyncConnection[Any], batch: Any) -> None:
            with wrapped_errors():
                for statement in statements(db, batch):
                    await db.execute(statement)

        if self.is_blocking:
            return Projection(self.client, self.boundary, table, select(Counted), store, apply)
        return AsyncProjection(self.client, self.boundary, table, select(Counted), store, apply_later)

    def start(self, projection: Any) -> None:
        async def stop() -> None:
            projection.stop() if self.is_blocking else running.cancel()
            with suppress(asyncio.CancelledError):
                await running

        running = asyncio.create_task(asyncio.to_thread(projection.run) if self.is_blocking else projection.run())
        self.at_end.push_async_callback(stop)

    async def count(self, n: int) -> None:
        await self.call(self.client.save, self.boundary, Counted(n))


@contextmanager
def wrapped_errors() -> Iterator[None]:
    """As an ORM does."""
    try:
        yield
    except psycopg.Error as error:
        raise RuntimeError("a statement has failed") from error


@pytest.fixture(params=["blocking", "asyncio"])
async def app(
    request: pytest.FixtureRequest, client: Client, async_client: AsyncClient, boundary: str, postgres: str
) -> AsyncIterator[Application]:
    sql(postgres, "CREATE TABLE seen (n int); CREATE TABLE other (n int)")
    async with AsyncExitStack() as at_end:
        yield Application(client if request.param == "blocking" else async_client, boundary, at_end)


@pytest.mark.parametrize("source", SOURCES)
async def test_a_session_that_has_become_read_only_is_left(app: Application, postgres: str, source: str) -> None:
    projection = app.projection(await app.store(source, postgres))
    app.first_statements = [DEMOTE]
    for n in [1, 2]:
        await app.count(n)
        await app.call(projection.catch_up)
    assert sql(postgres, "SELECT n FROM seen ORDER BY n") == [1, 2]


@pytest.mark.parametrize("source", SOURCES)
async def test_a_connection_is_not_used_after_its_transient_error(app: Application, postgres: str, source: str) -> None:
    projection = app.projection(await app.store(source, postgres))
    app.first_statements = [raising(state) for state in ["40001", "53200", "25006"]]
    await app.count(1)
    await app.call(projection.catch_up)
    first, *later = app.pids
    assert len(set(later)) == 3
    # The application's own connection outlasts a conflict.
    assert (first in later) == (source == "connection")


@pytest.mark.parametrize("source", SOURCES)
async def test_a_connection_stays_after_another_error(app: Application, postgres: str, source: str) -> None:
    projection = app.projection(await app.store(source, postgres))
    app.first_statements = [raising("0A000")]
    await app.count(1)
    with pytest.raises(RuntimeError, match="a statement has failed"):
        await app.call(projection.catch_up)
    await app.call(projection.catch_up)
    assert len(set(app.pids)) == 1


async def test_the_copy_of_a_connection_follows_the_name_of_its_host(app: Application, postgres: str) -> None:
    class Moved(Connection if app.is_blocking else AsyncConnection):
        """The address that the name had at first now leads to a server that only reads."""

        @classmethod
        def connect(cls, *arguments: Any, **parameters: Any) -> Any:
            if parameters.get("hostaddr"):
                parameters["options"] += " -c default_transaction_read_only=on"
            return super().connect(*arguments, **parameters)

    given = await app.call(Moved.connect, make_conninfo(postgres, host="localhost"))
    app.at_end.push_async_callback(app.call, given.close)
    projection = app.projection(app.store_on(given))
    app.first_statements = [DEMOTE]
    for n in [1, 2]:
        await app.count(n)
        await app.call(projection.catch_up)
    assert sql(postgres, "SELECT n FROM seen ORDER BY n") == [1, 2]


async def test_a_standby_that_refuses_serializable_transactions_is_outlasted(
    app: Application, database: Callable[[], str], caplog: pytest.LogCaptureFixture
) -> None:
    admin = os.environ["TEST_POSTGRES"]
    strict = database()
    name = conninfo_to_dict(strict)["dbname"]
    sql(strict, f"ALTER DATABASE {name} SET default_transaction_isolation = serializable; CREATE TABLE seen (n int)")
    projection = app.projection(await app.store("function", strict))
    await app.count(1)
    [directory] = sql(admin, "SHOW data_directory")
    sql(admin, f"COPY (SELECT) TO '{directory}/standby.signal'")
    await asyncio.to_thread(subprocess.run, [os.environ["TEST_POSTGRES_RESTART"]], check=True)
    try:
        app.start(projection)
        await until(lambda: "waits for its database: cannot use serializable mode" in caplog.text)
    finally:
        sql(admin, "SELECT pg_promote()")
    await app.call(projection.wait)
    assert sql(strict, "SELECT n FROM seen") == [1]


@pytest.mark.parametrize("source", ["pool", "function"])
async def test_a_locked_table_stops_no_other_projection(app: Application, postgres: str, source: str) -> None:
    store = await app.store(source, postgres, pool_size=3)
    stalled = app.projection(store)
    other = app.projection(store, "other")
    with locked(postgres, "seen"):
        app.start(stalled)
        await app.count(1)
        await until(lambda: app.pids)
        app.start(other)
        await app.call(other.wait)
        assert sql(postgres, "SELECT n FROM other") == [1]
    await app.call(stalled.wait)


@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("table", ["seen", "tidemark_checkpoints"])
async def test_wait_ends_while_a_table_is_locked(app: Application, postgres: str, source: str, table: str) -> None:
    projection = app.projection(await app.store(source, postgres))
    await app.call(projection.catch_up)
    with locked(postgres, table):
        await app.count(1)
        app.start(projection)
        await until(
            lambda: sql(postgres, f"SELECT 1 FROM pg_locks WHERE relation = '{table}'::regclass AND NOT granted")
        )
        with pytest.raises(TimeoutError, match="in time"):
            await app.call(projection.wait, 0.3)
    await app.call(projection.wait)
    assert sql(postgres, "SELECT n FROM seen") == [1]


async def test_wait_does_not_await_the_cancellation_of_its_read(async_client: AsyncClient, boundary: str) -> None:
    class Silent:
        """As a driver that asks a dead server to cancel a statement."""

        async def checkpoint(self, name: str) -> None:
            try:
                await answered.wait()
            finally:
                await answered.wait()

        async def advance(self, *_: object) -> None: ...

    answered = asyncio.Event()
    projection = AsyncProjection(async_client, boundary, "seen", select(Counted), Silent(), print)
    waiting = asyncio.create_task(projection.wait(0.3))
    done, _ = await asyncio.wait([waiting], timeout=PATIENCE)
    answered.set()
    assert done
    assert isinstance(waiting.exception(), TimeoutError)


def test_waits_that_give_up_leave_few_reads_behind(client: Client, boundary: str) -> None:
    class Silent:
        def checkpoint(self, name: str) -> str:
            reads.append(name)
            assert answered.wait(PATIENCE)
            return ""

    reads: list[str] = []
    answered = threading.Event()
    projection = Projection(client, boundary, "seen", select(Counted), Silent(), print)
    for _ in range(12):
        with pytest.raises(TimeoutError):
            projection.wait(0.01)
    assert len(reads) <= 8
    answered.set()


def test_wait_works_on_a_connection_that_is_bound_to_its_thread(client: Client, boundary: str, tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "db")) as db:
        projection = Projection(client, boundary, "seen", select(Counted), SqliteStore(db), lambda *_: None)
        client.save(boundary, Counted(1))
        projection.catch_up()
        projection.wait()
