// Projector is the program that scripts/lib/projectors.py runs: projector MODE TARGET.
// The target is a file of SQLite, or a postgresql:// URL.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	_ "github.com/mattn/go-sqlite3"

	"tidemark"
	"tidemark/sqlstore"
	"tidemark/tidemarktest"
)

type paid struct {
	Account string `json:"account"`
	Amount  int64  `json:"amount"`
}

func (paid) EventType() string { return "Paid" }

func main() {
	if err := run(context.Background(), os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, mode, target string) error {
	client, err := tidemark.Connect(ctx, tidemark.FromEnvironment())
	if err != nil {
		return err
	}
	defer client.Close()
	db, err := open(target)
	if err != nil {
		return err
	}
	defer db.Close()
	store, err := sqlstore.New(ctx, db)
	for ; mode == "run" && sqlstore.IsTransient(err); store, err = sqlstore.New(ctx, db) {
		time.Sleep(100 * time.Millisecond)
	}
	if err != nil {
		return err
	}
	totals := &tidemark.Projection[paid, sqlstore.Tx]{
		Client: client, Boundary: "payments", Name: "go", Events: tidemark.Select(paid{}), Store: store, Apply: apply,
	}

	began := time.Now()
	switch mode {
	case "run":
		err = totals.Run(ctx)
	case "commands":
		for input := bufio.NewReader(os.Stdin); err == nil; {
			err = command(ctx, client, tidemark.SnapshotsIn(store), input)
		}
	case "read":
		for _, err = range client.Read(ctx, "payments", tidemark.Query{}) {
		}
	case "rebuild":
		if err = totals.Reset(ctx, deleteTotals); err == nil {
			err = totals.CatchUp(ctx)
		}
	case "session":
		useFixtures(1)
	case "tests":
		useFixtures(100)
	default:
		err = fmt.Errorf("there is no mode %s", mode)
	}
	fmt.Println(time.Since(began).Seconds())
	return err
}

func command(ctx context.Context, client *tidemark.Client, snapshots *tidemark.Snapshots, input *bufio.Reader) error {
	var account, key string
	var version, folded int
	if _, err := fmt.Fscan(input, &account, &version, &key); err != nil {
		return err
	}
	evolve := func(state map[string]int64, event tidemark.Decoded[paid]) map[string]int64 {
		folded++
		return map[string]int64{"events": state["events"] + 1, "digest": (state["digest"]*31 + event.Data.Amount) % 1_000_000_007}
	}
	own, other := tidemark.Select(paid{}).Where("account", account), tidemark.Select(paid{}).Where("account", "other")
	digest := tidemark.Fold(own, evolve)
	if version > 0 {
		digest = tidemark.FoldCached(tidemark.Cached{Name: "digest", Version: version, Snapshots: snapshots}, own, evolve)
	}
	count := tidemark.Fold(other, func(count int, _ tidemark.Decoded[paid]) int { return count + 1 })
	others := tidemark.Combine(other.Latest(), count, func(_ *tidemark.Decoded[paid], count int) (int, error) { return count, nil })
	pay := tidemark.Combine(digest, others, func(state map[string]int64, _ int) ([]tidemark.NewEvent, error) {
		fmt.Println(state["events"], state["digest"], folded)
		clear(state)
		event := paid{Account: account}
		_, err := fmt.Fscan(input, &event.Amount)
		return tidemark.Events(event), err
	})
	if _, err := client.Execute(ctx, "payments", pay, tidemark.IdempotencyKey(key)); err != nil {
		return err
	}
	fmt.Println("done")
	return nil
}

func open(target string) (*sql.DB, error) {
	if !strings.HasPrefix(target, "postgresql://") {
		// As durable as in the other languages, whatever this driver's default is.
		return sql.Open("sqlite3", target+"?_busy_timeout=60000&_synchronous=FULL")
	}
	config, err := pgx.ParseConfig(target)
	if err != nil {
		return nil, err
	}
	// The target may be PgBouncer.
	config.DefaultQueryExecMode = pgx.QueryExecModeExec
	return stdlib.OpenDB(*config), nil
}

func apply(ctx context.Context, tx sqlstore.Tx, batch []tidemark.Decoded[paid]) error {
	add, err := tx.PrepareContext(ctx, `INSERT INTO totals VALUES ($1, 1, $2, $2) ON CONFLICT (account) DO UPDATE
		SET events = totals.events + 1, total = totals.total + excluded.total, digest = (totals.digest * 31 + excluded.total) % 1000000007`)
	if err != nil {
		return err
	}
	defer add.Close()
	for _, event := range batch {
		if _, err := add.Exec(event.Data.Account, event.Data.Amount); err != nil {
			return err
		}
	}
	return nil
}

func deleteTotals(ctx context.Context, tx sqlstore.Tx) error {
	_, err := tx.ExecContext(ctx, "DELETE FROM totals")
	return err
}

// noTest has what a fixture needs of a test.
type noTest struct{ testing.TB }

func (noTest) Helper()                           {}
func (noTest) Cleanup(func())                    {}
func (noTest) Context() context.Context          { return context.Background() }
func (noTest) Fatalf(format string, args ...any) { log.Fatalf(format, args...) }

func useFixtures(count int) {
	for range count {
		tidemarktest.New(noTest{}).Client.Close()
	}
}
