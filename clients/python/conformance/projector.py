"""The program that `scripts/lib/projectors.py` runs: `projector.py MODE TARGET`.

The target is a file of SQLite, or a `postgresql://` URL.
"""

import sqlite3
import sys
from contextlib import ExitStack, closing
from dataclasses import dataclass
from time import perf_counter
from typing import Any

from tidemark_client import Batch, Cached, Client, Options, Projection, Store, select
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


def command(client: Client, store: Store[Any], account: str, version: str, key: str) -> None:
    folded = 0

    def evolve(state: list[int], paid: Paid) -> list[int]:
        nonlocal folded
        folded += 1
        state[:] = state[0] + 1, (state[1] * 31 + paid.amount) % 1_000_000_007
        return state

    def rules(state: list[int], *_: object) -> Paid:
        print(*state, folded, flush=True)
        state[0] = -1
        return Paid(account, int(input()))

    own, other = select(Paid).where(lambda e: e.account == account), select(Paid).where(lambda e: e.account == "other")
    digest = own.fold([0, 0], evolve, Cached("digest", int(version), store=store) if version != "0" else None)
    client.execute("payments", (digest + other.latest() + other.fold(0, lambda n, _: n + 1)).decide(rules), key=key)
    print("done", flush=True)


def main(mode: str, target: str) -> None:
    with Client(Options.from_environment()) as client, ExitStack() as opened:
        store = store_at(target, opened)
        projection = Projection(client, "payments", "python", select(Paid), store, apply)
        began = perf_counter()
        match mode:
            case "run":
                projection.run()
            case "commands":
                for line in sys.stdin:
                    command(client, store, *line.split())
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
