package sqlstore

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
)

// Error codes of PostgreSQL.
const (
	serializationFailure = "40001"
	lockNotAvailable     = "55P03"
	featureNotSupported  = "0A000"
)

// transientStates are classes and codes: the connection, resources, a shutdown or a start, a timeout of an idle session or
// transaction, a conflict between transactions, and a primary that has become a standby.
var transientStates = []string{"08", "53", "57P01", "57P02", "57P03", "57P05", "25P03", serializationFailure, "40P01", lockNotAvailable, "25006"}

// A standby calls a serializable or a read-write transaction an unsupported feature. Only the text tells it from others.
var standbyRefusals = []string{"in a hot standby", "during recovery"}

// IsTransient reports whether an error of this package may pass by itself: PostgreSQL is down, overloaded or read-only, or
// has aborted the transaction in favour of another one, or SQLite is busy.
func IsTransient(err error) bool {
	if _, isLost := errors.AsType[connectionError](err); isLost || err == nil {
		return isLost
	}
	state := sqlState(err)
	if state == featureNotSupported {
		return slices.ContainsFunc(standbyRefusals, func(refusal string) bool { return strings.Contains(err.Error(), refusal) })
	}
	if state != "" {
		return slices.ContainsFunc(transientStates, func(prefix string) bool { return strings.HasPrefix(state, prefix) })
	}
	// The drivers of SQLite have only its texts in common.
	return strings.Contains(err.Error(), "database is locked") || strings.Contains(err.Error(), "database table is locked")
}

// A stateError is an error of PostgreSQL, in pgx and in lib/pq.
type stateError interface {
	error
	SQLState() string
}

func sqlState(err error) string {
	if refusal, ok := errors.AsType[stateError](err); ok {
		return refusal.SQLState()
	}
	return ""
}

// A connectionError means that the store's own connection was lost or refused.
type connectionError struct{ error }

func (e connectionError) Unwrap() error { return e.error }

// A wireError is how pgx reports a connection that has ended. Whether the statement was sent does not matter: the
// projection reads its checkpoint again.
type wireError interface {
	error
	SafeToRetry() bool
}

// marked takes the error of one of the store's own statements.
func marked(err error) error {
	_, isNetwork := errors.AsType[net.Error](err)
	_, isWire := errors.AsType[wireError](err)
	isEnd := slices.ContainsFunc([]error{driver.ErrBadConn, sql.ErrConnDone, io.EOF, io.ErrUnexpectedEOF}, func(end error) bool { return errors.Is(err, end) })
	if sqlState(err) == "" && (isNetwork || isEnd || isWire) {
		return connectionError{err}
	}
	return err
}
