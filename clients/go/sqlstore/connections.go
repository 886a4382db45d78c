package sqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"time"
)

// A driver gets this long to notice that a context has ended.
const cancelGrace = 100 * time.Millisecond

// borrow calls use with a connection of the pool. After a transient error of PostgreSQL the pool loses that connection,
// because it may lead to a demoted primary. A connection to SQLite stays: it may hold the database in its memory.
func (s *Store) borrow(ctx context.Context, use func(*sql.Conn) error) error {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return marked(err)
	}
	defer conn.Close()
	err = use(conn)
	isOfPostgres := s.isPostgres || sqlState(err) != ""
	// Once the context has ended, database/sql may be closing the connection in another goroutine.
	if isOfPostgres && IsTransient(err) && ctx.Err() == nil {
		_ = conn.Raw(func(any) error { return driver.ErrBadConn })
	}
	return err
}

// borrowLive is like borrow, but passes over connections that have died in the pool, as the methods of [sql.DB] do. It
// does so only while mayRepeat holds.
func (s *Store) borrowLive(ctx context.Context, mayRepeat func() bool, use func(*sql.Conn) error) error {
	idle := s.db.Stats().Idle
	for attempt := 0; ; attempt++ {
		err := s.borrow(ctx, use)
		if !errors.Is(err, driver.ErrBadConn) || !mayRepeat() || attempt > idle {
			return err
		}
	}
}

func always() bool { return true }

// queryText runs one of the store's own queries. The text is empty if there is no row.
func (s *Store) queryText(ctx context.Context, query string, args ...any) (text string, err error) {
	err = s.borrowLive(ctx, always, func(conn *sql.Conn) error {
		return marked(conn.QueryRowContext(ctx, query, args...).Scan(&text))
	})
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	return text, err
}

// untilDone gives read up when the context ends. Not every driver does: SQLite goes on waiting for a lock, and lib/pq for
// a silent server.
func untilDone(ctx context.Context, read func() (string, error)) (string, error) {
	type result struct {
		text string
		err  error
	}
	results := make(chan result, 1)
	go func() {
		text, err := read()
		results <- result{text, err}
	}()
	select {
	case r := <-results:
		return r.text, r.err
	case <-ctx.Done():
	}
	select {
	case r := <-results:
		return r.text, r.err
	case <-time.After(cancelGrace):
		return "", ctx.Err()
	}
}
