package sqlstore

import (
	"errors"
	"testing"
)

type closedWhileSending struct{}

func (closedWhileSending) Error() string     { return "conn closed" }
func (closedWhileSending) SafeToRetry() bool { return false }

// A restart of PostgreSQL in the middle of a statement ended the projection.
func TestAConnectionThatEndsDuringAStatementIsTransient(t *testing.T) {
	if !IsTransient(marked(closedWhileSending{})) {
		t.Error("a closed connection is not transient")
	}
	if IsTransient(marked(errors.New("no such table"))) {
		t.Error("any error is transient")
	}
}
