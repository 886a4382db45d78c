"""The program that `scripts/lib/projectors.py` runs: `projector.py MODE TARGET`.

The target is a file of SQLite, or a `postgresql://` URL.
"""

import sqlite3
import sys
from contextlib import ExitStack, closing
from dataclasses import dataclass
from time import perf_counter
from typing import Any

from tidemark_client import Batch, Client, Options, Projection, Store, select
from tidemark_client.sqlite import SqliteStore
from tidemark_client.testing import Server

ADD = """INSERT INTO totals VALUES (?, 1, ?, ?) ON CONFLICT (account) DO UPDATE SET events = totals.events + 1,
total = totals.total + excluded.total, digest = (totals.digest * 31 + excluded.total) % 1000000007"""


@dataclass
class Paid:
    account: str
    amount: int


def apply(db: Any, batch: Batch[Paid]) -> None:
    statement = ADD if isinstance(db, sqlite3.Connection) else ADD.replace("%", "%%").replace("?", "%s")
    db.cursor().executemany(statement, [(paid.account, paid.amount, paid.amount) for paid, _ in batch])


def store_at(target: str, opened: ExitStack) -> Store[Any]:
    if not target.startswith("postgresql://"):
        return SqliteStore(opened.enter_context(closing(sqlite3.connect(target, timeout=60))))
    import psycopg

    from tidemark_client.postgres import PostgresStore

    return opened.enter_context(closing(PostgresStore(lambda: psycopg.connect(target))))


def main(mode: str, target: str) -> None:
    with Client(Options.from_environment()) as client, ExitStack() as opened:
        projection = Projection(client, "payments", "python", select(Paid), store_at(target, opened), apply)
        began = perf_counter()
        match mode:
            case "run":
                projection.run()
            case "read":
                for _ in client.read("payments"):
                    pass
            case "rebuild":
                projection.reset(lambda db: db.execute("DELETE FROM totals"))
                projection.catch_up()
            case _:
                with Server() as server:
                    for _test in range(100 if mode == "tests" else 1):
                        server.fixture()
        print(perf_counter() - began)


if __name__ == "__main__":
    main(*sys.argv[1:])
