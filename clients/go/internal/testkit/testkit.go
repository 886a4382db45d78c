// Package testkit has the assertions that the client's own tests share.
package testkit

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
)

// Patience is long enough for anything that should happen at once, on a busy machine.
const Patience = time.Minute

// Must panics on an error, which fails the test with a stack trace.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// ErrorOf drops the value of a call.
func ErrorOf[T any](_ T, err error) error { return err }

// NoError ends the test on an error.
func NoError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Equal compares deeply.
func Equal[T any](t testing.TB, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// ErrorIs checks the chain of an error.
func ErrorIs(t testing.TB, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Errorf("got the error %v, want %v", err, target)
	}
}

// ErrorAs ends the test unless the chain of the error has this type.
func ErrorAs[E error](t testing.TB, err error) E {
	t.Helper()
	typed, ok := errors.AsType[E](err)
	if !ok {
		t.Fatalf("got the error %v, want a %T", err, typed)
	}
	return typed
}

// ErrorSays checks the text of an error.
func ErrorSays(t testing.TB, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("got the error %v, want one with %q", err, part)
	}
}

// Eventually polls until a condition holds.
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(Patience); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

// Start runs a function in a goroutine, and returns a function that waits for its result.
func Start[T any](run func() (T, error)) (wait func() (T, error)) {
	wait = sync.OnceValues(run)
	go wait()
	return wait
}

// Collect returns the values of a sequence up to its error.
func Collect[T any](sequence iter.Seq2[T, error]) (values []T, _ error) {
	for value, err := range sequence {
		if err != nil {
			return values, err
		}
		values = append(values, value)
	}
	return values, nil
}

// Vectors decodes a file of clients/conformance, for a test in clients/go.
func Vectors[T any](t testing.TB, name string) (vectors T) {
	t.Helper()
	NoError(t, json.Unmarshal(Must(os.ReadFile(filepath.Join("..", "conformance", name))), &vectors))
	return vectors
}

// Log records the warnings of a logger.
type Log struct {
	mu    sync.Mutex
	lines bytes.Buffer
}

// Logger returns a logger that writes to the log.
func (l *Log) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *Log) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.Write(line)
}

// Count returns how often the log has this text.
func (l *Log) Count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.lines.String(), text)
}
