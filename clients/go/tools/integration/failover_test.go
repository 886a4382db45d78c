package integration

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/stdlib"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/sqlstore"
)

func TestAProjectionLeavesASessionThatHasBecomeReadOnly(t *testing.T) {
	t.Parallel()
	l := newPostgresLedger(t, "TEST_POSTGRES", "")
	l.db.SetMaxOpenConns(1)
	p := l.instance()
	testkit.Must(l.db.Exec("SET default_transaction_read_only = on"))
	l.Given(paid{1})
	testkit.NoError(t, p.CatchUp(t.Context()))
	l.has("1")
}

func TestOnlyATransientErrorCostsThePoolItsConnection(t *testing.T) {
	t.Parallel()
	l := newPostgresLedger(t, "TEST_POSTGRES", "")
	l.db.SetMaxOpenConns(1)
	store := l.instance().Store
	session := func() (pid int) {
		testkit.NoError(t, l.db.QueryRow("SELECT pg_backend_pid()").Scan(&pid))
		return pid
	}
	for state, isTransient := range map[string]bool{"25006": true, "53200": true, "40001": true, "23505": false, "0A000": false} {
		before := session()
		err := store.Update(t.Context(), "name", func(tx sqlstore.Tx, _ string) (string, error) {
			_, err := tx.ExecContext(t.Context(), "DO $$ BEGIN RAISE SQLSTATE '"+state+"'; END $$")
			return "", fmt.Errorf("wrapped by the application: %w", err)
		})
		testkit.Equal(t, []any{state, sqlstore.IsTransient(err), session() != before}, []any{state, isTransient, isTransient})
	}
}

// It is not parallel, because the server is a standby for a while.
func TestAProjectionOutlastsAStandbyThatRefusesSerializableTransactions(t *testing.T) {
	l := newPostgresLedger(t, "TEST_POSTGRES", "", "default_transaction_isolation = 'serializable'")
	p := l.instance()
	l.Given(paid{1})
	promote := demote(t)
	defer promote()
	defer start(t, p)()
	testkit.Eventually(t, "the standby has refused", func() bool { return l.log.Count("in a hot standby") > 1 })
	promote()
	testkit.NoError(t, p.Wait(t.Context()))
	l.has("1")
}

// demote restarts PostgreSQL as a standby.
func demote(t *testing.T) (promote func()) {
	admin := testkit.Must(sql.Open("pgx", variable(t, "TEST_POSTGRES")))
	admin.SetMaxIdleConns(0)
	t.Cleanup(func() { admin.Close() })
	var directory string
	testkit.NoError(t, admin.QueryRow("SHOW data_directory").Scan(&directory))
	testkit.Must(admin.Exec("COPY (SELECT) TO '" + directory + "/standby.signal'"))
	testkit.NoError(t, exec.Command(variable(t, "TEST_POSTGRES_RESTART")).Run())
	return func() { testkit.Must(admin.Exec("SELECT pg_promote() WHERE pg_is_in_recovery()")) }
}

func TestAResetPassesOverConnectionsThatHaveDiedInThePool(t *testing.T) {
	t.Parallel()
	l := newPostgresLedger(t, "TEST_POSTGRES", "")
	var name string
	testkit.NoError(t, l.db.QueryRow("SELECT current_database()").Scan(&name))
	connector := &mortalConnector{Connector: testkit.Must(stdlib.GetDefaultDriver().(driver.DriverContext).OpenConnector(urlOf(t, "TEST_POSTGRES", name)))}
	l.db = sql.OpenDB(connector)
	defer l.db.Close()
	p := l.instance()
	connector.latest.isDead = true
	testkit.NoError(t, p.Reset(t.Context(), deleteAll))
}

// A mortalConnector makes connections whose death shows only when they begin a transaction.
type mortalConnector struct {
	driver.Connector
	latest *mortalConn
}

func (c *mortalConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	c.latest = &mortalConn{Conn: conn.(*stdlib.Conn)}
	return c.latest, nil
}

type mortalConn struct {
	*stdlib.Conn
	isDead bool
}

func (c *mortalConn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	if c.isDead {
		return nil, driver.ErrBadConn
	}
	return c.Conn.BeginTx(ctx, options)
}

// hold runs a statement that takes a lock, and keeps that until release is called.
func (l ledger) hold(statements string) (release func()) {
	conn := testkit.Must(l.db.Conn(l.t.Context()))
	testkit.Must(conn.ExecContext(l.t.Context(), statements))
	return func() {
		testkit.Must(conn.ExecContext(l.t.Context(), "ROLLBACK"))
		testkit.NoError(l.t, conn.Close())
	}
}

// waitGivesUp checks that Wait ends with its deadline, and not with the lock or the driver's own timeout.
func waitGivesUp(t *testing.T, p *projection) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- p.Wait(ctx) }()
	select {
	case err := <-ended:
		testkit.ErrorIs(t, err, context.DeadlineExceeded)
	case <-time.After(20 * time.Second):
		t.Error("Wait has ignored its deadline")
	}
}

func TestALockedTableStopsNoOtherProjection(t *testing.T) {
	t.Parallel()
	l := newPostgresLedger(t, "TEST_POSTGRES", "")
	stalled := l.instance()
	other := l.instance()
	other.Name = "other"
	other.Store = stalled.Store
	other.Apply = func(context.Context, sqlstore.Tx, []tidemark.Decoded[paid]) error { return nil }
	release := l.hold("BEGIN; LOCK TABLE amounts")
	l.Given(paid{1})
	defer start(t, stalled)()
	testkit.Eventually(t, "a batch waits for the table", l.hasSessionThatWaits)
	testkit.NoError(t, other.CatchUp(t.Context()))
	waitGivesUp(t, stalled)
	release()
	testkit.NoError(t, stalled.Wait(t.Context()))
	l.has("1")
}

func TestWaitKeepsItsDeadlineWhileTheCheckpointsAreLocked(t *testing.T) {
	t.Parallel()
	for lock, l := range map[string]ledger{
		"BEGIN; LOCK TABLE tidemark_checkpoints": newPostgresLedger(t, "TEST_POSTGRES", ""),
		"BEGIN EXCLUSIVE":                        newLedger(t),
	} {
		p := l.instance()
		release := l.hold(lock)
		waitGivesUp(t, p)
		release()
		testkit.Eventually(t, "the read has ended", func() bool { return l.db.Stats().InUse == 0 })
		testkit.NoError(t, p.Wait(t.Context()))
	}
}
