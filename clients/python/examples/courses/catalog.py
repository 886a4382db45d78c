import sqlite3
from contextlib import closing

from courses import CourseDefined, StudentSubscribed

from tidemark_client import Batch, Client, Options, Projection, select
from tidemark_client.sqlite import SqliteStore


def apply(db: sqlite3.Connection, batch: Batch[CourseDefined | StudentSubscribed]) -> None:
    for event, _stored in batch:
        match event:
            case CourseDefined(course, name, capacity):
                db.execute("INSERT INTO catalog VALUES (?, ?, ?)", [course, name, capacity])
            case StudentSubscribed(course):
                db.execute("UPDATE catalog SET seats = seats - 1 WHERE course = ?", [course])


with Client(Options.from_environment()) as client, closing(sqlite3.connect("catalog.db")) as db:
    db.execute("CREATE TABLE IF NOT EXISTS catalog (course TEXT PRIMARY KEY, name TEXT, seats INTEGER)")
    events = select(CourseDefined, StudentSubscribed)
    Projection(client, "school", "catalog", events, SqliteStore(db), apply).catch_up()
    for name, seats in db.execute("SELECT name, seats FROM catalog"):
        print(f"{name} has {seats} free seats")
