// Package sqlstore keeps the checkpoints of projections beside their read models, in the table tidemark_checkpoints of a
// SQLite or PostgreSQL database.
package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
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

// Store implements tidemark.Store[Tx].
type Store struct {
	db *sql.DB
}

// New creates the table of checkpoints, unless it exists. SQLite must have version 3.35 or newer, and a busy timeout in
// the data source name if the driver sets none.
func New(ctx context.Context, db *sql.DB) (*Store, error) {
	s := &Store{db}
	if _, err := db.ExecContext(ctx, createTable); err != nil {
		// PostgreSQL fails if another instance creates the table at the same time, or without the permission to create one.
		if _, missing := s.Checkpoint(ctx, ""); missing != nil {
			return nil, fmt.Errorf("sqlstore: cannot create the table tidemark_checkpoints: %w", err)
		}
	}
	return s, nil
}

// Checkpoint returns the committed checkpoint of a projection, which is empty at first.
func (s *Store) Checkpoint(ctx context.Context, name string) (checkpoint string, err error) {
	err = s.db.QueryRowContext(ctx, selectCheckpoint, name).Scan(&checkpoint)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return "", fmt.Errorf("sqlstore: cannot read the checkpoint of %s: %w", name, err)
	}
	return checkpoint, nil
}

// Update calls change in a transaction that holds the lock on the checkpoint, and commits the checkpoint that it returns.
func (s *Store) Update(ctx context.Context, name string, change func(tx Tx, checkpoint string) (string, error)) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("sqlstore: cannot begin a transaction for %s: %w", name, err)
	}
	defer tx.Rollback()
	var checkpoint string
	if err := tx.QueryRowContext(ctx, lockCheckpoint, name).Scan(&checkpoint); err != nil {
		return fmt.Errorf("sqlstore: cannot lock the checkpoint of %s: %w", name, err)
	}
	if checkpoint, err = change(tx, checkpoint); err != nil {
		return err
	}
	if _, err = tx.ExecContext(ctx, updateCheckpoint, checkpoint, name); err == nil {
		err = tx.Commit()
	}
	if err != nil {
		return fmt.Errorf("sqlstore: cannot commit the checkpoint of %s: %w", name, err)
	}
	return nil
}
