"""A read model in SQLite, with its checkpoint in the table `tidemark_checkpoints`."""

import sqlite3
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from tidemark_client._errors import ProjectionError

__all__ = ["SqliteStore"]


class SqliteStore:
    """A `tidemark_client.Store`. Nothing else may use its connection while the projection runs.

    If `run` and `wait` are called in different threads, connect with `check_same_thread=False`. A connection with
    `autocommit=False` is always in a transaction, which the store commits whenever it uses the connection.
    """

    def __init__(self, connection: sqlite3.Connection) -> None:
        self._db, self._lock = connection, threading.RLock()
        with self._borrowed():
            self._db.execute(
                "CREATE TABLE IF NOT EXISTS tidemark_checkpoints (name TEXT PRIMARY KEY, checkpoint TEXT NOT NULL)"
            )

    def checkpoint(self, name: str) -> str:
        """See `tidemark_client.Store.checkpoint`."""
        with self._borrowed():
            cursor = self._db.cursor()
            cursor.row_factory = None
            rows = cursor.execute("SELECT checkpoint FROM tidemark_checkpoints WHERE name = ?", [name]).fetchall()
        return str(rows[0][0]) if rows else ""

    def advance(
        self, name: str, expected: str | None, new: str, change: Callable[[sqlite3.Connection], object]
    ) -> bool:
        """See `tidemark_client.Store.advance`."""
        with self._borrowed():
            if self._db.in_transaction:
                raise ValueError("the connection is in a transaction: commit it, or give the store its own connection")
            try:
                self._db.execute("BEGIN IMMEDIATE")
                if expected not in (None, self.checkpoint(name)):
                    return False
                self._change(change)
                self._db.execute("REPLACE INTO tidemark_checkpoints VALUES (?, ?)", [name, new])
                self._db.execute("COMMIT")
                return True
            finally:
                if self._db.in_transaction:
                    self._db.execute("ROLLBACK")

    def is_transient(self, error: Exception) -> bool:
        """Whether another connection holds a lock."""
        code = getattr(error, "sqlite_errorcode", 0) if isinstance(error, sqlite3.Error) else 0
        return code & 0xFF in (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED)

    @contextmanager
    def _borrowed(self) -> Iterator[None]:
        """The transaction that `autocommit=False` keeps open would hold a lock or an old snapshot after each read."""
        db = self._db
        with self._lock:
            if db.autocommit is not False:
                yield
                return
            db.commit()
            db.autocommit = True
            try:
                yield
            finally:
                db.autocommit = False

    def _change(self, change: Callable[[sqlite3.Connection], object]) -> None:
        # `in_transaction` would miss a commit, because the module begins the next transaction by itself.
        self._db.execute("SAVEPOINT tidemark")
        change(self._db)
        try:
            self._db.execute("RELEASE tidemark")
        except sqlite3.OperationalError as error:
            raise ProjectionError(
                "the projection has ended its transaction: do not use commit, executescript or `with db`, and reset it"
            ) from error
