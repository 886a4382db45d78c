"""What the blocking and the asyncio store for PostgreSQL share. No statement leaves anything in the session."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import psycopg
from psycopg.pq import TransactionStatus

from tidemark_client._tasks import logger

type AnyConnection = psycopg.Connection[Any] | psycopg.AsyncConnection[Any]
type Row = Sequence[Any]

# IF NOT EXISTS alone fails if two instances start together, and needs the privilege CREATE even if the table exists.
CREATE = """DO $$ BEGIN IF to_regclass('tidemark_checkpoints') IS NULL THEN
    PERFORM pg_advisory_xact_lock(hashtext('tidemark_checkpoints'));
    CREATE TABLE IF NOT EXISTS tidemark_checkpoints (name text PRIMARY KEY, checkpoint text NOT NULL);
END IF; END $$"""
LOAD = "SELECT checkpoint FROM tidemark_checkpoints WHERE name = %s"
BEGIN_RESET = "SELECT pg_backend_pid(), current_setting('lock_timeout')"
# The advisory lock marks a transaction that may be ended if its client is gone. A reset may take any time.
BEGIN_BATCH = f"""{BEGIN_RESET}, set_config('lock_timeout', %s, true),
pg_advisory_xact_lock_shared('tidemark_checkpoints'::regclass::oid::int, hashtext(%s))"""
LOCK = """INSERT INTO tidemark_checkpoints VALUES (%s, '')
ON CONFLICT (name) DO UPDATE SET name = excluded.name RETURNING checkpoint, set_config('lock_timeout', %s, true)"""
# It comes last, so it fails if the application has swallowed an error that aborted the transaction.
STORE = "UPDATE tidemark_checkpoints SET checkpoint = %s WHERE name = %s"
# Those that have held the table during all our wait, each with whether it is a batch whose client is silent.
HOLDERS = """SELECT pid, coalesce(wait_event_type = 'Client'
    AND state_change < clock_timestamp() - make_interval(secs => %s)
    AND pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND database = held.database
        AND classid = held.relation AND objid = hashtext(%s)::oid AND objsubid = 2), false)
FROM pg_locks held JOIN pg_stat_activity USING (pid)
WHERE relation = 'tidemark_checkpoints'::regclass AND granted AND mode = 'RowExclusiveLock' AND pid <> pg_backend_pid()
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
    AND coalesce(xact_start < clock_timestamp() - make_interval(secs => %s), true)"""
TERMINATE = "SELECT pg_terminate_backend(%s::int)"
# The role comes last: it may lack the right to change the others.
SETTINGS = """SELECT name, setting FROM pg_settings WHERE source = 'session' AND name !~ '^transaction_'
UNION ALL SELECT 'role', current_setting('role') WHERE current_setting('role') <> 'none'"""
SET = "SELECT set_config(%s, %s, false)"

# A serialization failure, a deadlock and a lock timeout.
_CONFLICTS = ("40001", "40P01", "55P03")
_TRANSIENT = ("08", "53", "57P01", "57P02", "57P03", "57P05", "25P03", "25006", *_CONFLICTS)
# A standby calls a serializable or a read-write transaction an unsupported feature. Only the text tells it from others.
_STANDBY_REFUSALS = ("in a hot standby", "during recovery")


@dataclass(frozen=True, slots=True)
class Recipe:
    """What it takes to make a connection like one that the application gave."""

    model: Any
    parameters: dict[str, Any]
    settings: list[Row]

    def attempts(self) -> list[dict[str, Any]]:
        """The driver has added the address of the host, which may have changed since, as after a failover."""
        names = ["autocommit", "prepare_threshold", "row_factory", "cursor_factory"]
        same = self.parameters | {name: getattr(self.model, name) for name in names} | {"context": self.model}
        if not (same.get("host") and same.get("hostaddr")):
            return [same]
        # A demoted primary still answers at that address. It comes last too, for a store that only reads a standby.
        if_writable = {"target_session_attrs": "read-write"} | same
        return [if_writable, same | {"hostaddr": None}, same]


def recipe_of(connection: AnyConnection, settings: list[Row]) -> Recipe:
    parameters = connection.info.get_parameters() | {"password": connection.info.password or None}
    return Recipe(connection, parameters, settings)


def is_transient(error: Exception) -> bool:
    if not isinstance(error, psycopg.Error):
        return False
    if isinstance(error, psycopg.errors.FeatureNotSupported):
        return any(refusal in str(error) for refusal in _STANDBY_REFUSALS)
    # Without a state, the error is not the server's: the connection was lost or refused.
    return error.sqlstate.startswith(_TRANSIENT) if error.sqlstate else isinstance(error, psycopg.OperationalError)


def is_conflict(error: Exception) -> bool:
    """Whether another transaction has caused the error."""
    return isinstance(error, psycopg.Error) and error.sqlstate in _CONFLICTS


def is_idle(connection: AnyConnection) -> bool:
    return connection.pgconn.transaction_status == TransactionStatus.IDLE


def forget_transaction_blocks(connection: AnyConnection) -> None:
    """psycopg may still count a block whose start or end was interrupted. It then refuses to roll back, for good."""
    connection._num_transactions = 0


def decoded(rows: list[tuple[Any, ...]]) -> list[Row]:
    """With the encoding SQL_ASCII, psycopg gives texts as bytes."""
    return [[value.decode() if isinstance(value, bytes) else value for value in row] for row in rows]


def check_idle(connection: AnyConnection) -> None:
    """Inside another transaction, psycopg would make a savepoint and commit nothing."""
    if connection.closed:
        raise ValueError("the connection is closed: give the store an open one, and keep it open while it is used")
    if connection.info.transaction_status in (TransactionStatus.INTRANS, TransactionStatus.INERROR):
        raise ValueError("the connection is in a transaction: commit it, or connect with autocommit=True")


@contextmanager
def unprepared_behind_pooler(connection: AnyConnection, server_pid: int) -> Iterator[None]:
    """A pooler makes up the process id. Its next transaction may get a session that lacks our prepared statements."""
    threshold = connection.prepare_threshold
    if connection.info.backend_pid != server_pid:
        connection.prepare_threshold = None
    try:
        yield
    finally:
        connection.prepare_threshold = threshold


def abandoned(name: str, holders: list[Row]) -> list[int]:
    """Warns of the sessions that block the checkpoint, and returns those to end."""
    pids = ", ".join(str(pid) for pid, _ in holders) or "unknown"
    silent = [pid for pid, is_silent in holders if is_silent]
    ending = f"; ending {', '.join(map(str, silent))}, whose client is silent" if silent else ""
    logger.warning("the checkpoint of the projection %s is locked by the PostgreSQL process %s%s", name, pids, ending)
    return silent


def warn_of_failed_release(name: str, error: Exception) -> None:
    logger.warning("the projection %s could not end the session that locks its checkpoint: %s", name, error)
