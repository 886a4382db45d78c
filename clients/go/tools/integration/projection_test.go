package integration

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	_ "github.com/mattn/go-sqlite3"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/sqlstore"
	"tidemark/tidemarktest"
	v1 "tidemark/v1"
)

type paid struct {
	Amount int `json:"amount"`
}

func (paid) EventType() string { return "Paid" }

type projection = tidemark.Projection[paid, sqlstore.Tx]

// A ledger is a read model with one row for each event.
type ledger struct {
	*tidemarktest.Fixture
	t   *testing.T
	db  *sql.DB
	log *testkit.Log
}

func newLedger(t *testing.T) ledger {
	db := testkit.Must(sql.Open("sqlite3", filepath.Join(t.TempDir(), "ledger.db")+"?_busy_timeout=60000&_synchronous=OFF"))
	return ledgerIn(t, db)
}

func ledgerIn(t *testing.T, db *sql.DB) ledger {
	t.Cleanup(func() { db.Close() })
	testkit.Must(db.Exec("CREATE TABLE amounts (amount INTEGER)"))
	l := ledger{tidemarktest.New(t), t, db, &testkit.Log{}}
	l.Client = testkit.Must(tidemark.NewClient(tidemark.Options{Addresses: []string{l.Address}, Logger: l.log.Logger()}))
	t.Cleanup(func() { l.Client.Close() })
	return l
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
	rows := testkit.Must(l.db.Query("SELECT amount FROM amounts"))
	var got []string
	for rows.Next() {
		got = append(got, "")
		testkit.NoError(l.t, rows.Scan(&got[len(got)-1]))
	}
	testkit.NoError(l.t, rows.Err())
	slices.Sort(got)
	testkit.Equal(l.t, strings.Join(got, ","), want)
}

func (l ledger) listed() *v1.Subscription {
	request := &v1.ListSubscriptionsRequest{Boundary: l.Boundary}
	return testkit.Must(v1.NewSubscriptionsClient(l.Client.Conn()).ListSubscriptions(l.t.Context(), request)).Subscriptions[0]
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
	testkit.Eventually(t, "it stands by", standby.IsStandingBy)
	l.Given(paid{2})
	testkit.NoError(t, l.instance().CatchUp(t.Context()))
	l.has("1,2")

	stopActive()
	l.Given(paid{3})
	testkit.NoError(t, active.Wait(t.Context()))
	l.has("1,2,3")
	testkit.Equal(t, []any{standby.IsStandingBy(), l.log.Count("takes over") > 0}, []any{false, true})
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
	testkit.ErrorIs(t, p.Wait(t.Context()), tidemark.ErrOtherLog)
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
	testkit.Equal(t, testkit.Must(l.Client.CommitPosition(t.Context(), l.Boundary, p.Name, tidemark.Start)).Compare(written.Position) >= 0, true)
}

func TestAChangedSelectionStopsAProjectionOnlyIfEarlierEventsDiffer(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	l.Given(paid{1}, paid{5})
	from := func(least int) *projection {
		p := l.instance()
		p.Events = p.Events.Compare("amount", tidemark.Key.Gte, least)
		return p
	}
	testkit.NoError(t, from(5).CatchUp(t.Context()))
	l.Given(paid{3})
	testkit.NoError(t, from(3).CatchUp(t.Context()))
	l.has("3,5")
	testkit.NoError(t, from(5).Wait(t.Context()))
	testkit.ErrorIs(t, from(5).CatchUp(t.Context()), tidemark.ErrSelectionChanged)
	testkit.ErrorIs(t, from(1).Wait(t.Context()), tidemark.ErrSelectionChanged)
	testkit.ErrorSays(t, from(1).Run(t.Context()), "adds 1 events to the former 2")
	testkit.NoError(t, from(1).AcceptSelection(t.Context()))
	l.Given(paid{2})
	testkit.NoError(t, from(1).CatchUp(t.Context()))
	l.has("2,3,5")
}

func TestTheCheckpointOfAnEarlierClientMigratesWithoutNewEvents(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	l.Given(paid{1})
	p := l.instance()
	testkit.NoError(t, p.CatchUp(t.Context()))
	parts := strings.Split(testkit.Must(p.Store.Checkpoint(t.Context(), p.Name)), " ")
	testkit.Must(l.db.Exec("UPDATE tidemark_checkpoints SET checkpoint = $1", parts[0]+" "+parts[1]))
	testkit.NoError(t, p.CatchUp(t.Context()))
	testkit.Equal(t, strings.Split(testkit.Must(p.Store.Checkpoint(t.Context(), p.Name)), " ")[4:], parts[4:])
	l.has("1")
}

func TestAResetThatCouldNotRebuildEverythingMustBeAccepted(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	l.Given(paid{1}).Given(paid{2})
	p := l.instance()
	testkit.NoError(t, p.CatchUp(t.Context()))
	boundaries := v1.NewBoundariesClient(l.Client.Conn())
	testkit.Must(boundaries.ChangeBoundary(t.Context(), &v1.ChangeBoundaryRequest{Name: l.Boundary, MaxEvents: new(uint64(1)), Confirm: true}))
	testkit.Eventually(t, "retention has removed an event", func() bool {
		return testkit.Must(boundaries.GetBoundary(t.Context(), &v1.GetBoundaryRequest{Name: l.Boundary})).Boundary.RemovedTo != nil
	})
	testkit.ErrorIs(t, p.Reset(t.Context(), deleteAll), tidemark.ErrPartialRebuild)
	l.has("1,2")
	testkit.NoError(t, p.ResetPartial(t.Context(), deleteAll))
	testkit.NoError(t, p.CatchUp(t.Context()))
	l.has("2")
	testkit.Equal(t, l.log.Count("begins without the events"), 1)
}

func TestAPoisonEventIsReportedAndCanBeSkipped(t *testing.T) {
	t.Parallel()
	l := newLedger(t)
	l.Given(paid{1}).Given(paid{13}).Given(paid{2})
	poison := testkit.Must(l.Client.Latest(t.Context(), l.Boundary, tidemark.Tag("amount").Eq(13))).Position
	p, errUnlucky := l.instance(), errors.New("unlucky")
	p.Apply = func(ctx context.Context, tx sqlstore.Tx, batch []tidemark.Decoded[paid]) error {
		if slices.ContainsFunc(batch, func(event tidemark.Decoded[paid]) bool { return event.Data.Amount == 13 }) {
			return errUnlucky
		}
		return insert(ctx, tx, batch)
	}
	testkit.Equal(t, p.Run(t.Context()), errUnlucky)
	l.has("")
	failure := l.listed().Failure
	testkit.Equal(t, []any{failure.GetMessage(), tidemark.PositionFromProto(failure.GetPosition())}, []any{"unlucky", poison})
	p.Skip = []tidemark.Position{poison}
	testkit.NoError(t, p.CatchUp(t.Context()))
	l.has("1,2")
	testkit.Equal(t, []any{l.listed().Failure == nil, l.log.Count("skips an event")}, []any{true, 1})
}

func TestAProjectionOutlastsABusyDatabase(t *testing.T) {
	t.Parallel()
	l := ledgerIn(t, testkit.Must(sql.Open("sqlite3", filepath.Join(t.TempDir(), "ledger.db")+"?_busy_timeout=1&_synchronous=OFF")))
	l.Given(paid{1})
	p := l.instance()
	other := testkit.Must(l.db.Begin())
	testkit.Must(other.Exec("INSERT INTO amounts VALUES (0)"))
	caughtUp := testkit.Start(func() (any, error) { return nil, p.CatchUp(t.Context()) })
	testkit.Eventually(t, "it waits", func() bool { return l.log.Count("waits for its database") > 0 })
	testkit.NoError(t, other.Rollback())
	testkit.NoError(t, testkit.ErrorOf(caughtUp()))
	l.has("1")
}
