"""Counts the events of a boundary by type in SQLite: `projection.py BOUNDARY FILE`.

The position is stored in the same transaction as the counts. So each event counts once, even if the program is killed.
"""

import sqlite3
import sys
from contextlib import closing

from tidemark_client import START, Client, Event, Options, Position

SCHEMA = """
CREATE TABLE IF NOT EXISTS counts (type TEXT PRIMARY KEY, events INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS progress (boundary TEXT PRIMARY KEY, position TEXT NOT NULL);
"""
COUNT = "INSERT INTO counts VALUES (?, 1) ON CONFLICT DO UPDATE SET events = events + 1"


def catch_up(client: Client, boundary: str, database: sqlite3.Connection) -> None:
    stored = database.execute("SELECT position FROM progress WHERE boundary = ?", [boundary]).fetchone()
    with client.subscribe(boundary, after=Position.parse(stored[0]) if stored else START) as subscription:
        while isinstance(event := subscription.receive(), Event):
            with database:
                database.execute(COUNT, [event.type])
                database.execute("REPLACE INTO progress VALUES (?, ?)", [boundary, str(event.position)])


def main(boundary: str, file: str) -> None:
    with Client(Options.from_environment()) as client, closing(sqlite3.connect(file)) as database:
        database.executescript(SCHEMA)
        catch_up(client, boundary, database)
        for event_type, events in database.execute("SELECT * FROM counts ORDER BY type"):
            print(event_type, events)


if __name__ == "__main__":
    main(*sys.argv[1:])
