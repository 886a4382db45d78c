"""The program that `scripts/check-projections.py` kills and measures: `projector.py MODE FILE`."""

import sqlite3
import sys
from contextlib import closing
from dataclasses import dataclass
from time import perf_counter

from tidemark_client import Batch, Client, Options, Projection, select
from tidemark_client.sqlite import SqliteStore
from tidemark_client.testing import Server

ADD = """INSERT INTO totals VALUES (?, 1, ?, ?) ON CONFLICT DO UPDATE
SET events = events + 1, total = total + excluded.total, digest = (digest * 31 + excluded.total) % 1000000007"""


@dataclass
class Paid:
    account: str
    amount: int


def apply(db: sqlite3.Connection, batch: Batch[Paid]) -> None:
    db.executemany(ADD, [(paid.account, paid.amount, paid.amount) for paid, _ in batch])


def main(mode: str, file: str) -> None:
    with Client(Options.from_environment()) as client, closing(sqlite3.connect(file, timeout=60)) as db:
        projection = Projection(client, "payments", "python", select(Paid), SqliteStore(db), apply)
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
