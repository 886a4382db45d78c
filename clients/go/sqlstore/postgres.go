package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"log/slog"
	"strconv"
	"time"
)

const (
	// The advisory lock excludes nobody. It marks the transaction as that of an active instance, in all clients.
	markAndLimitWait = `SELECT former, set_config('lock_timeout', $2, true) FROM (
		SELECT current_setting('lock_timeout') AS former,
			pg_advisory_xact_lock_shared('tidemark_checkpoints'::regclass::oid::int, hashtext($1)) OFFSET 0) AS marked`
	restoreWait = `SELECT set_config('lock_timeout', $1, true)`

	markedSessions = `SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 2 AND pid <> pg_backend_pid()
		AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
		AND classid = 'tidemark_checkpoints'::regclass::oid AND objid = hashtext($1)::oid`
	// The transaction that has changed or locked a row last is in its xmax. A row that is being inserted cannot be seen.
	selectHolders = `SELECT coalesce(string_agg(pid::text, ','), 'unknown') FROM (
		SELECT pid FROM pg_locks JOIN tidemark_checkpoints AS c ON transactionid = c.xmax WHERE granted AND c.name = $1
		UNION ` + markedSessions + `) AS holders`
	endSilentSessions = `SELECT coalesce(string_agg(pid::text, ',') FILTER (WHERE pg_terminate_backend(pid)), '') FROM (
		SELECT pid FROM pg_stat_activity WHERE pid IN (` + markedSessions + `)
		AND wait_event_type = 'Client' AND state_change < clock_timestamp() - $2::interval OFFSET 0) AS silent`
)

func milliseconds(d time.Duration) string {
	return strconv.FormatInt(max(d.Milliseconds(), 1), 10) + "ms"
}

// lockWithMark waits for a limited time. The statements of the application have its own limit again.
func (s *Store) lockWithMark(ctx context.Context, tx *sql.Tx, name string) (checkpoint string, err error) {
	var former string
	limit := milliseconds(cmp.Or(s.LockTimeout, 5*time.Second))
	if err := tx.QueryRowContext(ctx, markAndLimitWait, name, limit).Scan(&former, new(string)); err != nil {
		return "", err
	}
	if err := tx.QueryRowContext(ctx, lockCheckpoint, name).Scan(&checkpoint); err != nil {
		return "", err
	}
	_, err = tx.ExecContext(ctx, restoreWait, former)
	return checkpoint, err
}

func (s *Store) endDeadSessions(ctx context.Context, name string, logger *slog.Logger) {
	holders, ended := "unknown", ""
	_ = s.db.QueryRowContext(ctx, selectHolders, name).Scan(&holders)
	logger.Warn("sqlstore: another session of PostgreSQL keeps the checkpoint locked", "pid", holders)
	silence := milliseconds(cmp.Or(s.DeadAfter, 10*time.Second))
	if err := s.db.QueryRowContext(ctx, endSilentSessions, name, silence).Scan(&ended); err != nil {
		logger.Warn("sqlstore: cannot end the session of a former instance: call pg_terminate_backend if it is dead", "pid", holders, "error", err)
	} else if ended != "" {
		logger.Warn("sqlstore: the session of a former instance was ended, because its client is silent", "pid", ended)
	}
}
