package integration

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"testing"
	"time"

	_ "github.com/mattn/go-sqlite3"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/sqlstore"
	"tidemark/tidemarktest"
)

type paid struct {
	Amount int `json:"amount"`
}

func (paid) EventType() string { return "Paid" }

type projection = tidemark.Projection[paid, sqlstore.Tx]

// A ledger is a read model with one row for each event.
type ledger struct {
	*tidemarktest.Fixture
	t  *testing.T
	db *sql.DB
}

func newLedger(t *testing.T) ledger {
	db := testkit.Must(sql.Open("sqlite3", filepath.Join(t.TempDir(), "ledger.db")+"?_busy_timeout=60000&_synchronous=OFF"))
	t.Cleanup(func() { db.Close() })
	testkit.Must(db.Exec("CREATE TABLE amounts (amount INTEGER)"))
	return ledger{tidemarktest.New(t), t, db}
}

func (l ledger) instance() *projection {
	return &projection{
		Client: l.Client, Boundary: l.Boundary, Name: "it's a ledger", Events: tidemark.Select(paid{}),
		Store: testkit.Must(sqlstore.New(l.t.Context(), l.db)), Apply: insert,
	}
}

func insert(ctx context.Context, tx sqlstore.Tx, batch []tidemark.Decoded[paid]) error {
	for _, event := range batch {
		if _, err := tx.ExecContext(ctx, "INSERT INTO amounts VALUES ($1)", event.Data.Amount); err != nil {
			return err
		}
	}
	return nil
}

func deleteAll(ctx context.Context, tx sqlstore.Tx) error {
	return testkit.ErrorOf(tx.ExecContext(ctx, "DELETE FROM amounts"))
}

func (l ledger) has(want string) {
	l.t.Helper()
	var got sql.NullString
	testkit.NoError(l.t, l.db.QueryRow("SELECT group_concat(amount) FROM amounts").Scan(&got))
	testkit.Equal(l.t, got.String, want)
}

func start(t *testing.T, p *projection) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	running := testkit.Start(func() (any, error) { return nil, p.Run(ctx) })
	return func() {
		cancel()
		testkit.NoError(t, testkit.ErrorOf(running()))
	}
}

func TestAStandbyTakesOverAndRebuildsAfterAReset(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	active, standby := l.instance(), l.instance()
	stopActive := start(t, active)
	l.Given(paid{1}, tidemark.NewEvent{Type: "Other", Data: "{}"})
	testkit.NoError(t, standby.Wait(t.Context()))
	defer start(t, standby)()
	l.Given(paid{2})
	testkit.NoError(t, l.instance().CatchUp(t.Context()))
	l.has("1,2")

	stopActive()
	l.Given(paid{3})
	testkit.NoError(t, active.Wait(t.Context()))
	l.has("1,2,3")
	testkit.NoError(t, active.Reset(t.Context(), deleteAll))
	testkit.NoError(t, active.Wait(t.Context()))
	l.has("1,2,3")
}

func TestAFailedBatchChangesNothing(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	l.Given(paid{1})
	failing, errFull := l.instance(), errors.New("full")
	failing.Apply = func(ctx context.Context, tx sqlstore.Tx, batch []tidemark.Decoded[paid]) error {
		return errors.Join(insert(ctx, tx, batch), errFull)
	}
	testkit.ErrorIs(t, failing.Run(t.Context()), errFull)
	l.has("")
	testkit.NoError(t, l.instance().CatchUp(t.Context()))
	l.Given(paid{2}, tidemark.NewEvent{Type: "Paid", Data: "{}"})
	testkit.ErrorAs[*tidemark.DecodeError](t, l.instance().CatchUp(t.Context()))
	l.has("1")
}

// An outdatedStore returns an empty checkpoint once, as if another instance had stored one just afterwards.
type outdatedStore struct {
	tidemark.Store[sqlstore.Tx]
	wasAsked bool
}

func (s *outdatedStore) Checkpoint(ctx context.Context, name string) (string, error) {
	if !s.wasAsked {
		s.wasAsked = true
		return "", nil
	}
	return s.Store.Checkpoint(ctx, name)
}

func TestAnOutdatedInstanceAppliesNothingTwice(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	l.Given(paid{1})
	testkit.NoError(t, l.instance().CatchUp(t.Context()))
	l.Given(paid{2})
	outdated := l.instance()
	outdated.Store = &outdatedStore{Store: outdated.Store}
	testkit.NoError(t, outdated.CatchUp(t.Context()))
	l.has("1,2")
}

func TestACheckpointOfAnotherLogStopsAProjectionUntilItsReset(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	l.Given(paid{1})
	p := l.instance()
	testkit.NoError(t, p.CatchUp(t.Context()))
	p.Boundary = tidemarktest.New(t).Given(paid{7}).Boundary
	testkit.ErrorIs(t, p.CatchUp(t.Context()), tidemark.ErrOtherLog)
	l.has("1")
	testkit.NoError(t, p.Reset(t.Context(), deleteAll))
	testkit.NoError(t, p.CatchUp(t.Context()))
	l.has("7")
}

func TestCatchUpReportsItsPositionAndWaitEndsAtItsDeadline(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	p := l.instance()
	written := testkit.Must(l.Client.Save(t.Context(), l.Boundary, tidemark.Events(paid{1})))
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	testkit.ErrorIs(t, p.Wait(ctx), context.DeadlineExceeded)
	testkit.NoError(t, p.CatchUp(t.Context()))
	testkit.Equal(t, testkit.Must(l.Client.CommitPosition(t.Context(), l.Boundary, p.Name, tidemark.Start)), written.Position)
}
