package integration

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/sqlstore"
)

func variable(t *testing.T, name string) string {
	if os.Getenv(name) == "" {
		t.Skipf("%s is not set: run the tests with scripts/check/with-test-nodes.py", name)
	}
	return os.Getenv(name)
}

// newPostgresLedger creates a database, and connects to it through the URL in a variable.
func newPostgresLedger(t *testing.T, through, options string, settings ...string) ledger {
	admin := testkit.Must(sql.Open("pgx", variable(t, "TEST_POSTGRES")))
	defer admin.Close()
	name := "go_" + strings.ToLower(rand.Text())
	testkit.Must(admin.Exec("CREATE DATABASE " + name + " TEMPLATE template0 " + options))
	for _, setting := range settings {
		testkit.Must(admin.Exec("ALTER DATABASE " + name + " SET " + setting))
	}
	return ledgerIn(t, testkit.Must(sql.Open("pgx", urlOf(t, through, name))))
}

func urlOf(t *testing.T, through, database string) string {
	url := variable(t, through)
	return url[:strings.LastIndex(url, "/")+1] + database + "?default_query_exec_mode=exec"
}

func (l ledger) hasSessionThatWaits() bool {
	const waiting = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
	var count int
	return l.db.QueryRow(waiting).Scan(&count) == nil && count > 0
}

// It is not parallel, because the restart ends the sessions of all tests.
func TestAProjectionOutlastsARestartOfPostgresWithinItsFunction(t *testing.T) {
	l := newPostgresLedger(t, "TEST_POSTGRES", "")
	restart := variable(t, "TEST_POSTGRES_RESTART")
	p := l.instance()
	var hasRestarted atomic.Bool
	p.Apply = func(ctx context.Context, tx sqlstore.Tx, batch []tidemark.Decoded[paid]) error {
		err := insert(ctx, tx, batch)
		if !hasRestarted.Swap(true) {
			err = errors.Join(err, exec.Command(restart).Run(), insert(ctx, tx, batch))
		}
		return err
	}
	l.Given(paid{1}, paid{2})
	defer start(t, p)()
	testkit.NoError(t, p.Wait(t.Context()))
	l.has("1,2")
	testkit.Equal(t, l.log.Count("waits for its database") > 0, true)
}

func TestAProjectionRebuildsThroughPgBouncerWithStrictSettings(t *testing.T) {
	t.Parallel()
	l := newPostgresLedger(t, "TEST_PGBOUNCER", "ENCODING 'SQL_ASCII' LOCALE 'C'", "default_transaction_isolation = 'serializable'", "lock_timeout = '77s'")
	p := l.instance()
	var hasFailed atomic.Bool
	p.Apply = func(ctx context.Context, tx sqlstore.Tx, batch []tidemark.Decoded[paid]) error {
		var timeout string
		if err := tx.QueryRowContext(ctx, "SHOW lock_timeout").Scan(&timeout); err == nil && timeout != "77s" {
			return errors.New("the function has the lock_timeout " + timeout)
		}
		if !hasFailed.Swap(true) {
			return testkit.ErrorOf(tx.ExecContext(ctx, "DO $$ BEGIN RAISE serialization_failure; END $$"))
		}
		return insert(ctx, tx, batch)
	}
	l.Given(paid{1})
	defer start(t, p)()
	testkit.NoError(t, p.Wait(t.Context()))
	testkit.NoError(t, p.Reset(t.Context(), func(ctx context.Context, tx sqlstore.Tx) error {
		l.Given(paid{2})
		testkit.Eventually(t, "the active instance waits for the reset", l.hasSessionThatWaits)
		return deleteAll(ctx, tx)
	}))
	testkit.NoError(t, p.Wait(t.Context()))
	l.has("1,2")
}

func TestAnErrorOfTheApplicationsOwnConnectionEndsAProjection(t *testing.T) {
	t.Parallel()
	l := newPostgresLedger(t, "TEST_POSTGRES", "")
	l.Given(paid{1})
	p := l.instance()
	p.Apply = func(context.Context, sqlstore.Tx, []tidemark.Decoded[paid]) error { return io.ErrUnexpectedEOF }
	testkit.Equal(t, p.Run(t.Context()), io.ErrUnexpectedEOF)
}

func (l ledger) impatientInstance() *projection {
	p := l.instance()
	store := p.Store.(*sqlstore.Store)
	store.LockTimeout, store.DeadAfter = 20*time.Millisecond, 20*time.Millisecond
	return p
}

func TestTheActiveInstanceEndsTheSessionOfADeadOneButNotThatOfAReset(t *testing.T) {
	t.Parallel()
	l := newPostgresLedger(t, "TEST_POSTGRES", "")
	l.Given(paid{1})
	dead := l.instance()
	dead.Client = testkit.Must(tidemark.NewClient(tidemark.Options{Addresses: []string{l.Address}}))
	hasDied := make(chan struct{})
	dead.Apply = func(ctx context.Context, tx sqlstore.Tx, batch []tidemark.Decoded[paid]) error {
		err := errors.Join(insert(ctx, tx, batch), dead.Client.Close())
		close(hasDied)
		<-ctx.Done()
		return err
	}
	defer start(t, dead)()
	<-hasDied
	p := l.impatientInstance()
	defer start(t, p)()
	testkit.NoError(t, p.Wait(t.Context()))
	l.has("1")
	testkit.Equal(t, l.log.Count("was ended") > 0, true)

	warnings := l.log.Count("keeps the checkpoint locked")
	testkit.NoError(t, p.Reset(t.Context(), func(ctx context.Context, tx sqlstore.Tx) error {
		l.Given(paid{2})
		testkit.Eventually(t, "it has warned twice", func() bool { return l.log.Count("keeps the checkpoint locked") >= warnings+2 })
		return deleteAll(ctx, tx)
	}))
	testkit.NoError(t, p.Wait(t.Context()))
	l.has("1,2")
	testkit.Equal(t, l.log.Count("pid=unknown"), 0)
}
