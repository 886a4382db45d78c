"""Projections outlast the troubles of their database."""

import asyncio
import os
import sqlite3
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from types import SimpleNamespace

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from psycopg.rows import dict_row
from psycopg.types.json import JsonbDumper
from waiting import wait_until

from tidemark_client import AsyncProjection, Client, Options, Projection, select
from tidemark_client.postgres import AsyncPostgresStore, PostgresStore
from tidemark_client.sqlite import SqliteStore


@dataclass
class Counted:
    n: int


def insert(db, batch):
    db.cursor().executemany("INSERT INTO seen VALUES (%s)", [[event.n] for event, _ in batch])


def sql(target, statement):
    with psycopg.connect(target) as db:
        cursor = db.execute(statement)
        return [row[0] for row in cursor] if cursor.description else []


def rows(target):
    return sql(target, "SELECT n FROM seen ORDER BY n")


@pytest.fixture
def opened():
    with ExitStack() as stack:
        yield lambda thing: stack.enter_context(closing(thing))


@pytest.fixture
def project(client, boundary):
    return lambda store, apply=insert, name="seen": Projection(client, boundary, name, select(Counted), store, apply)


@contextmanager
def running(*projections):
    with ThreadPoolExecutor() as threads:
        runs = [threads.submit(projection.run) for projection in projections]
        try:
            yield
        finally:
            for projection in projections:
                projection.stop()
    for run in runs:
        run.result()


async def test_a_restart_ends_no_kind_of_store(client, async_client, boundary, postgres, project, opened):
    def insert_as_configured(db, batch):
        row = db.execute("SELECT current_setting('work_mem') AS memory, %s AS adapted", [{"a": 1}]).fetchone()
        assert row == {"memory": "7MB", "adapted": {"a": 1}}
        assert db.isolation_level == psycopg.IsolationLevel.REPEATABLE_READ
        insert(db, batch)

    async def insert_later(db, batch):
        for event, _ in batch:
            await db.execute("INSERT INTO seen VALUES (%s)", [event.n])

    sql(postgres, "CREATE TABLE seen (n int)")
    given = opened(psycopg.connect(postgres, autocommit=True, row_factory=dict_row))
    given.execute("SET work_mem = '7MB'")
    given.adapters.register_dumper(dict, JsonbDumper)
    given.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
    blocking = [
        project(opened(PostgresStore(given)), insert_as_configured),
        project(opened(PostgresStore(lambda: psycopg.connect(postgres))), name="function"),
        project(PostgresStore(SimpleNamespace(connection=lambda: psycopg.connect(postgres))), name="pool"),
    ]
    async with await psycopg.AsyncConnection.connect(postgres) as db:
        stores = [AsyncPostgresStore(db), AsyncPostgresStore(lambda: psycopg.AsyncConnection.connect(postgres))]
        others = [
            AsyncProjection(async_client, boundary, f"async{n}", select(Counted), store, insert_later)
            for n, store in enumerate(stores)
        ]
        tasks = [asyncio.create_task(projection.run()) for projection in others]
        with running(*blocking):
            for n in [1, 2]:
                if n == 2:
                    await asyncio.to_thread(subprocess.run, [os.environ["TEST_POSTGRES_RESTART"]], check=True)
                client.save(boundary, Counted(n))
                await asyncio.gather(
                    *(one.wait() for one in others), *(asyncio.to_thread(one.wait) for one in blocking)
                )
        assert all(task.cancel() for task in tasks)
        await asyncio.wait(tasks)
        for store in stores:
            await store.close()
    assert rows(postgres) == [1] * 5 + [2] * 5


def test_a_serialization_failure_in_the_function_is_outlasted(client, boundary, postgres, project, opened):
    def fail_once(db, batch):
        insert(db, batch)
        if codes:
            db.execute(f"DO $$ BEGIN RAISE SQLSTATE '{codes.pop()}'; END $$")

    codes = ["40001", "40P01", "25006"]
    sql(postgres, "CREATE TABLE seen (n int)")
    client.save(boundary, Counted(1))
    project(opened(PostgresStore(opened(psycopg.connect(postgres)))), fail_once).catch_up()
    assert (rows(postgres), codes) == ([1], [])


def test_a_strict_database_without_an_encoding_behind_pgbouncer(client, boundary, database, project, opened):
    direct = database("ENCODING 'SQL_ASCII' LOCALE 'C'")
    name = conninfo_to_dict(direct)["dbname"]
    sql(direct, f"ALTER DATABASE {name} SET default_transaction_isolation = serializable; CREATE TABLE seen (n int)")
    connections = [opened(psycopg.connect(make_conninfo(os.environ["TEST_PGBOUNCER"], dbname=name))) for _ in range(3)]
    active, second = (project(PostgresStore(db), name=name) for db, name in zip(connections, "äb", strict=False))
    request = project(PostgresStore(connections[2]), name="ä")
    with running(active, second):
        for n in range(8):
            client.save(boundary, [Counted(n)] * 2)
            request.wait()
        second.wait()
        request.reset(lambda db: db.execute("DELETE FROM seen"))
        request.wait()
    assert rows(direct) == sorted([*range(8)] * 2)
    assert [(db.prepare_threshold, db.autocommit, db.info.transaction_status) for db in connections] == [
        (5, False, 0)
    ] * 3


def test_a_dead_holder_of_the_checkpoint_is_ended_but_no_reset(client, boundary, postgres, project, opened, caplog):
    def silent(db):
        """The standby begins while this instance holds the row."""
        db.execute("INSERT INTO seen VALUES (0)")
        pids.append(db.info.backend_pid)
        caplog.clear()
        runs.append(threads.submit(project(standby, check_and_insert).catch_up))
        wait_until(lambda: runs[-1].done() or caplog.text.count(f"PostgreSQL process {pids[-1]}\n") >= 3)

    def check_and_insert(db, batch):
        assert db.execute("SHOW lock_timeout").fetchone() == ("0",)
        insert(db, batch)

    sql(postgres, "CREATE TABLE seen (n int)")
    client.save(boundary, Counted(1))
    holder, standby = (PostgresStore(opened(psycopg.connect(postgres))) for _ in range(2))
    standby._lock_timeout, standby._silence_max, pids, runs = 0.05, 0.01, [], []
    with ThreadPoolExecutor() as threads:
        with pytest.raises(psycopg.OperationalError):
            holder.advance("seen", "", "1/1", silent)
        runs[0].result()
        assert (rows(postgres), f"ending {pids[0]}," in caplog.text) == ([1], True)
        client.save(boundary, Counted(2))
        opened(holder).advance("seen", None, "", lambda db: (db.execute("DELETE FROM seen"), silent(db)))
        runs[1].result()
    assert rows(postgres) == [0, 1, 2]


def test_a_locked_file_is_waited_for_as_long_as_the_call_may_take(address, boundary, tmp_path, opened, caplog):
    other, own = (opened(sqlite3.connect(tmp_path / "db", timeout=0, check_same_thread=False)) for _ in range(2))
    with Client(Options(address, request_timeout=1)) as client:
        client.save(boundary, Counted(1))
        projection = Projection(client, boundary, "seen", select(Counted), SqliteStore(own), lambda *_: None)
        other.execute("BEGIN EXCLUSIVE")
        with pytest.raises(sqlite3.OperationalError, match="locked"):
            projection.catch_up()
        with pytest.raises(TimeoutError, match="its database fails: database is locked"):
            projection.wait(0.3)
        caplog.clear()
        with running(projection):
            wait_until(lambda: "waits for its database" in caplog.text)
            other.rollback()
            projection.wait()


@pytest.mark.parametrize("autocommit", [False, True])
def test_sqlite_with_autocommit(client, boundary, tmp_path, project, opened, autocommit):
    own, other = (opened(sqlite3.connect(tmp_path / "db", timeout=0, autocommit=mode)) for mode in [autocommit, True])
    own.execute("CREATE TABLE seen (n INTEGER CHECK (n < 3))")
    projection = project(
        SqliteStore(own), lambda db, batch: db.executemany("INSERT INTO seen VALUES (?)", [[e.n] for e, _ in batch])
    )
    client.save(boundary, Counted(1))
    projection.catch_up()
    projection.wait()
    other.execute("INSERT INTO seen VALUES (0)")
    client.save(boundary, [Counted(2), Counted(3)])
    with pytest.raises(sqlite3.IntegrityError):
        projection.catch_up()
    assert (other.execute("SELECT n FROM seen").fetchall(), own.autocommit) == ([(1,), (0,)], autocommit)
