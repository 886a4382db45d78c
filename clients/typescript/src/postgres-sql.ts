// The statements of the store for PostgreSQL. The stores of all languages take the same locks, so that their instances
// exclude each other.
//
// No statement leaves anything in the session, which a pooler may give to another client. Results are texts, because
// the application may have its own parsers for other types.

/** IF NOT EXISTS alone fails if two instances start together, and needs the privilege CREATE even if the table exists. */
export const CREATE = `DO $$ BEGIN IF to_regclass('tidemark_checkpoints') IS NULL THEN
  PERFORM pg_advisory_xact_lock(hashtext('tidemark_checkpoints'));
  CREATE TABLE IF NOT EXISTS tidemark_checkpoints (name text PRIMARY KEY, checkpoint text NOT NULL);
END IF; END $$`;

export const LOAD = "SELECT checkpoint FROM tidemark_checkpoints WHERE name = $1";

/** Inside another transaction, BEGIN only warns. The two times are equal if this message has begun the transaction. */
export const BEGIN = `BEGIN;
SELECT (transaction_timestamp() = statement_timestamp())::text, current_setting('lock_timeout')`;

/** Limits the wait for the checkpoint. The advisory lock marks a transaction that may be ended if its client is gone. */
export const MARK_BATCH = `SELECT set_config('lock_timeout', $2, true),
pg_advisory_xact_lock_shared('tidemark_checkpoints'::regclass::oid::int, hashtext($1))::text`;

/** Also gives the application's statements their own `lock_timeout` back. */
export const LOCK = `INSERT INTO tidemark_checkpoints VALUES ($1, '')
ON CONFLICT (name) DO UPDATE SET name = excluded.name
RETURNING checkpoint, txid_current()::text, set_config('lock_timeout', $2, true)`;

/**
 * It comes last, so it fails if the application has swallowed an error that aborted the transaction. It finds no row if
 * the application has ended the transaction.
 */
export const STORE = `UPDATE tidemark_checkpoints SET checkpoint = $2 WHERE name = $1 AND txid_current()::text = $3
RETURNING name`;

/** Those that have held the table during all our wait, each with whether it is a batch whose client is silent. */
export const HOLDERS = `SELECT pid::text, coalesce(wait_event_type = 'Client'
  AND state_change < clock_timestamp() - $2::interval
  AND pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND database = held.database
    AND classid = held.relation AND objid = hashtext($1)::oid AND objsubid = 2), false)::text
FROM pg_locks held JOIN pg_stat_activity USING (pid)
WHERE relation = 'tidemark_checkpoints'::regclass AND granted AND mode = 'RowExclusiveLock' AND pid <> pg_backend_pid()
  AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND coalesce(xact_start < clock_timestamp() - $3::interval, true)`;

export const TERMINATE = "SELECT pg_terminate_backend($1::int)::text";
