// Package sqlstore keeps the checkpoints of projections beside their read models, in the table tidemark_checkpoints of a
// SQLite or PostgreSQL database.
//
// After a transient error of PostgreSQL, the store closes the connection, so that the pool finds the new primary after a
// failover. Projections may share a store. Each needs a connection while it applies a batch.
//
// The store keeps nothing in a session, so it works through PgBouncer in transaction mode if the driver does. Unless
// PgBouncer keeps prepared statements, pgx needs default_query_exec_mode=exec for that, and lib/pq binary_parameters=yes.
package sqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"tidemark"
)

const (
	createTable      = `CREATE TABLE IF NOT EXISTS tidemark_checkpoints (name TEXT PRIMARY KEY, checkpoint TEXT NOT NULL)`
	selectCheckpoint = `SELECT checkpoint FROM tidemark_checkpoints WHERE name = $1`
	// A write, so that it waits for the lock in both databases, also if the row does not exist yet.
	lockCheckpoint = `INSERT INTO tidemark_checkpoints (name, checkpoint) VALUES ($1, '')
		ON CONFLICT (name) DO UPDATE SET checkpoint = tidemark_checkpoints.checkpoint RETURNING checkpoint`
	updateCheckpoint = `UPDATE tidemark_checkpoints SET checkpoint = $1 WHERE name = $2`
)

// Tx is a [*sql.Tx] without Commit and Rollback, which only the store may call.
type Tx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	StmtContext(ctx context.Context, stmt *sql.Stmt) *sql.Stmt
}

// Store implements [tidemark.Store] and [tidemark.TransientErrors]. Set its fields before it is used.
//
// PostgreSQL keeps the locks of a machine that has died until TCP gives up, which takes hours. So the active instance of a
// projection ends the sessions of its predecessors, if it has the privilege. It never ends that of a reset.
type Store struct {
	// LockTimeout is how long the active instance waits for the checkpoint before it warns, and looks for such sessions.
	// The default is 5 s.
	LockTimeout time.Duration
	// DeadAfter is how long such a session must have waited for its client. The default is 10 s.
	DeadAfter time.Duration

	db         *sql.DB
	isPostgres bool
}

// New creates the table of checkpoints, unless it exists. SQLite must have version 3.35 or newer, and a busy timeout in
// the data source name if the driver sets none. To wait for a database that is down, repeat it while [IsTransient] holds.
func New(ctx context.Context, db *sql.DB) (*Store, error) {
	s := &Store{db: db}
	create := func(conn *sql.Conn) error {
		_, err := conn.ExecContext(ctx, createTable)
		return marked(err)
	}
	if err := s.borrowLive(ctx, always, create); err != nil {
		// PostgreSQL fails if another instance creates the table at the same time, or without the permission to create one.
		if _, missing := s.queryText(ctx, selectCheckpoint, ""); missing != nil {
			return nil, fmt.Errorf("sqlstore: cannot create the table tidemark_checkpoints: %w", err)
		}
	}
	// SQLite has no such function.
	version, err := s.queryText(ctx, "SELECT version()")
	if IsTransient(err) || ctx.Err() != nil {
		return nil, fmt.Errorf("sqlstore: cannot ask the database for its version: %w", cmp.Or(err, ctx.Err()))
	}
	s.isPostgres = strings.HasPrefix(version, "PostgreSQL")
	return s, nil
}

// IsTransient is the function [IsTransient].
func (s *Store) IsTransient(err error) bool { return IsTransient(err) }

// Checkpoint returns the committed checkpoint of a projection, which is empty at first.
func (s *Store) Checkpoint(ctx context.Context, name string) (checkpoint string, err error) {
	checkpoint, err = untilDone(ctx, func() (string, error) { return s.queryText(ctx, selectCheckpoint, name) })
	if err != nil {
		return "", fmt.Errorf("sqlstore: cannot read the checkpoint of %s: %w", name, err)
	}
	return checkpoint, nil
}

// Update calls change in a transaction that holds the lock on the checkpoint, and commits the checkpoint that it returns.
func (s *Store) Update(ctx context.Context, name string, change func(tx Tx, checkpoint string) (string, error)) error {
	hasLocked := false
	err := s.borrowLive(ctx, func() bool { return !hasLocked }, func(conn *sql.Conn) error {
		tx, checkpoint, err := s.lock(ctx, conn, name)
		// From repeatable read on, PostgreSQL refuses the lock if its last holder has changed the row.
		for sqlState(err) == serializationFailure && ctx.Err() == nil {
			tx, checkpoint, err = s.lock(ctx, conn, name)
		}
		if err != nil {
			return marked(err)
		}
		hasLocked = true
		return s.commit(ctx, tx, name, checkpoint, change)
	})
	if hasLocked {
		return err
	}
	if logger, isMarked := s.marks(ctx); isMarked && sqlState(err) == lockNotAvailable {
		s.endDeadSessions(ctx, name, logger)
	}
	return fmt.Errorf("sqlstore: cannot lock the checkpoint of %s: %w", name, err)
}

// commit calls change, and ends the transaction that has locked the checkpoint.
func (s *Store) commit(ctx context.Context, tx *sql.Tx, name, checkpoint string, change func(Tx, string) (string, error)) (err error) {
	defer tx.Rollback()
	if checkpoint, err = change(tx, checkpoint); err != nil {
		// The error may be about any connection of the application. The rollback shows whether it is about this one.
		if tx.Rollback() != nil && s.isPostgres && ctx.Err() == nil {
			return connectionError{err}
		}
		return err
	}
	if _, err = tx.ExecContext(ctx, updateCheckpoint, checkpoint, name); err == nil {
		err = tx.Commit()
	}
	if err != nil {
		return fmt.Errorf("sqlstore: cannot commit the checkpoint of %s: %w", name, marked(err))
	}
	return nil
}

// lock begins a transaction, which it ends if it fails.
func (s *Store) lock(ctx context.Context, conn *sql.Conn, name string) (tx *sql.Tx, checkpoint string, err error) {
	if tx, err = conn.BeginTx(ctx, nil); err != nil {
		return nil, "", err
	}
	if _, isMarked := s.marks(ctx); isMarked {
		checkpoint, err = s.lockWithMark(ctx, tx, name)
	} else {
		err = tx.QueryRowContext(ctx, lockCheckpoint, name).Scan(&checkpoint)
	}
	if err != nil {
		_ = tx.Rollback()
	}
	return tx, checkpoint, err
}

// marks reports whether the transaction is that of an active instance in PostgreSQL, and returns the instance's logger.
func (s *Store) marks(ctx context.Context) (logger *slog.Logger, isMarked bool) {
	logger, isActive := tidemark.ActiveInstance(ctx)
	return logger, isActive && s.isPostgres
}
