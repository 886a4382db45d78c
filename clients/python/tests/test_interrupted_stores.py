"""No interruption costs the application the connection that it gave to a store, or leaves that in a transaction."""

import asyncio
import itertools
from contextlib import closing, suppress

import psycopg
import pytest
from psycopg.pq import TransactionStatus

from tidemark_client.postgres import AsyncPostgresStore, PostgresStore

CALLS = {
    "checkpoint": lambda store: store.checkpoint("seen"),
    "batch": lambda store: store.advance("seen", "", "", lambda db: db.execute("SELECT 1")),
    "reset": lambda store: store.advance("seen", None, "", lambda db: db.execute("SELECT 1")),
}


class Interrupted(psycopg.Connection):
    """Gets a Ctrl-C at one of its exchanges with the server, either before it or with its result unread."""

    exchanges_left = -1
    leaves_result = False

    def wait(self, *args, **kwargs):
        self.exchanges_left -= 1
        if self.exchanges_left == 0:
            if self.leaves_result:
                self.pgconn.send_query(b"SELECT 1")
            raise KeyboardInterrupt
        return super().wait(*args, **kwargs)


class Cancelled(psycopg.AsyncConnection):
    """Has its caller cancelled at one of its exchanges with the server."""

    exchanges_left = -1
    caller = None

    async def wait(self, *args, **kwargs):
        self.exchanges_left -= 1
        if self.exchanges_left == 0:
            self.caller.cancel()
            await asyncio.Event().wait()
        return await super().wait(*args, **kwargs)


async def connection_of(store):
    used = []

    async def note(db):
        used.append(db)

    await store.advance("seen", None, "", note)
    return used[0]


@pytest.mark.parametrize("leaves_result", [False, True])
@pytest.mark.parametrize("call", CALLS)
def test_ctrl_c_at_any_statement(postgres, call, leaves_result):
    with closing(Interrupted.connect(postgres)) as db, closing(PostgresStore(db)) as store:
        db.leaves_result = leaves_result
        for exchange in itertools.count(1):
            db.exchanges_left = exchange
            with suppress(KeyboardInterrupt):
                CALLS[call](store)
                break
            assert db.info.transaction_status == TransactionStatus.IDLE
            used = []
            store.advance("seen", None, "", used.append)
            assert used == [db]
        assert exchange > 3


@pytest.mark.parametrize("call", CALLS)
async def test_a_cancellation_at_any_statement(postgres, call):
    async with await Cancelled.connect(postgres) as db:
        for exchange in itertools.count(1):
            # A new store begins with the statements that make its table.
            store = AsyncPostgresStore(db)
            db.exchanges_left = exchange
            db.caller = asyncio.create_task(CALLS[call](store))
            with suppress(asyncio.CancelledError):
                await db.caller
                break
            assert db.info.transaction_status == TransactionStatus.IDLE
            assert await connection_of(store) is db
        db.exchanges_left = -1
        assert exchange > 3


async def test_repeated_cancellations_end_the_statement_but_not_the_connection(postgres):
    async with await psycopg.AsyncConnection.connect(postgres) as db:
        store, sleeping = AsyncPostgresStore(db), asyncio.Event()
        db.add_notice_handler(lambda notice: notice.message_primary == "sleeping" and sleeping.set())
        sleep = "DO $$ BEGIN RAISE NOTICE 'sleeping'; PERFORM pg_sleep(60); END $$"
        caller = asyncio.create_task(store.advance("seen", "", "1/1", lambda db: db.execute(sleep)))
        await sleeping.wait()
        # This is what a cancel scope of AnyIO does.
        while not caller.done():
            caller.cancel()
            await asyncio.sleep(0)
        assert await store.checkpoint("seen") == ""
        assert await connection_of(store) is db


def test_a_transaction_of_the_application_is_not_rolled_back(postgres):
    with psycopg.connect(postgres) as db:
        store = PostgresStore(db)
        db.execute("SELECT 1")
        with pytest.raises(ValueError, match="in a transaction"):
            store.checkpoint("seen")
        assert db.info.transaction_status == TransactionStatus.INTRANS
