"""Projections into real SQLite and PostgreSQL. `scripts/check/check-projections.py` kills them."""

import asyncio
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass

import psycopg
import pytest
from waiting import wait_until

from tidemark_client import AsyncProjection, DecodeError, NewEvent, Projection, ProjectionError, select
from tidemark_client.postgres import AsyncPostgresStore, PostgresStore
from tidemark_client.sqlite import SqliteStore

CREATE = "CREATE TABLE seen (instance TEXT, n INTEGER CHECK (n > 0))"


@dataclass
class Counted:
    n: int


@pytest.fixture(params=["sqlite", "postgres"])
def connect(request, tmp_path):
    def connect():
        if request.param == "postgres":
            target = request.getfixturevalue("postgres")
            return opened.enter_context(closing(psycopg.connect(target)))
        return opened.enter_context(closing(sqlite3.connect(tmp_path / "db", timeout=60, check_same_thread=False)))

    with ExitStack() as opened:
        db = connect()
        db.execute(CREATE)
        db.commit()
        yield connect


def store(db):
    return SqliteStore(db) if isinstance(db, sqlite3.Connection) else PostgresStore(db)


def insert(instance):
    def apply(db, batch):
        return db.execute("INSERT INTO seen VALUES " + ", ".join(f"('{instance}', {e.n})" for e, _ in batch))

    return apply


def rows(db):
    return " ".join(f"{instance}{n}" for instance, n in db.execute("SELECT * FROM seen ORDER BY n").fetchall())


@pytest.fixture
def project(client, boundary, connect):
    return lambda apply: Projection(client, boundary, "seen", select(Counted), store(connect()), apply)


def test_a_standby_takes_over_and_rebuilds_after_a_reset(client, boundary, connect, project, caplog):
    caplog.set_level("INFO", "tidemark_client")
    a, b, request = (project(insert(instance)) for instance in "abc")

    def count(n):
        client.save(boundary, [Counted(n), NewEvent("Other", {})])
        request.wait()

    with ThreadPoolExecutor() as threads, ExitStack() as at_end:
        at_end.callback(lambda: (a.stop(), b.stop()))
        active = threads.submit(a.run)
        count(1)
        standby = threads.submit(b.run)
        count(2)
        wait_until(lambda: b.is_standing_by)
        request.catch_up()
        assert not a.is_standing_by
        a.stop()
        active.result()
        count(3)
        assert rows(connect()) == "a1 a2 b3"
        request.reset(lambda db: db.execute("DELETE FROM seen"))
        b.wait()
        assert rows(connect()) == "b1 b2 b3"
    standby.result()
    standing_by = "the projection seen stands by: another instance is active at node 1"
    said = [message for message in caplog.messages if "projection" in message]
    assert said[:3] == [standing_by, standing_by, "the projection seen takes over"]


def test_a_batch_that_fails_changes_nothing(client, boundary, connect, project):
    def fail(db, batch):
        insert("a")(db, batch)
        raise KeyError

    async def never_runs(db, batch):
        pass

    client.save(boundary, Counted(1))
    for apply, error in [
        (fail, KeyError),
        (never_runs, TypeError),
        (lambda db, _: db.commit(), (ProjectionError, psycopg.ProgrammingError)),
    ]:
        with pytest.raises(error):
            project(apply).catch_up()
    projection = project(insert("b"))
    projection.catch_up()
    client.save(boundary, [Counted(2), NewEvent("Counted", {})])
    with pytest.raises(DecodeError):
        projection.catch_up()
    with pytest.raises(TimeoutError):
        projection.wait(0.1)
    assert rows(connect()) == "b1"


def test_of_instances_with_one_checkpoint_one_advances(connect):
    def advance(db):
        return store(db).advance("seen", "", "1/1", lambda db: insert("a")(db, [(Counted(1), None)]))

    with ThreadPoolExecutor(8) as threads:
        assert sum(threads.map(advance, [connect() for _ in range(8)])) == 1
    assert rows(connect()) == "a1"


def test_a_transaction_of_the_application_is_not_joined(connect):
    own = store(db := connect())
    db.execute("DELETE FROM seen")
    with pytest.raises(ValueError, match="is in a transaction"):
        own.advance("seen", "", "1/1", print)


async def test_asyncio(async_client, boundary, postgres):
    async with await psycopg.AsyncConnection.connect(postgres) as db:
        await db.execute(CREATE)
        await db.commit()
        store = AsyncPostgresStore(db)
        projection = AsyncProjection(async_client, boundary, "seen", select(Counted), store, insert("a"))
        await projection.catch_up()
        running = asyncio.create_task(projection.run())
        for n in [1, 2]:
            await projection.reset(lambda db: db.execute("UPDATE seen SET instance = 'old', n = 9"))
            await async_client.save(boundary, Counted(n))
            await projection.wait()
        assert not await store.advance("seen", "", "1/1", lambda db: db.execute("DELETE FROM seen"))
        await async_client.save(boundary, Counted(-1))
        with pytest.raises(psycopg.errors.CheckViolation):
            await running
        with psycopg.connect(postgres) as other:
            assert rows(other) == "a1 a2 old9"
