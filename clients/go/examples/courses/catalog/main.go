// Catalog updates a read model in catalog.db, and prints the free seats of each course.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"

	_ "github.com/mattn/go-sqlite3"

	"tidemark"
	"tidemark/examples/courses"
	"tidemark/sqlstore"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	client, err := tidemark.Connect(ctx, tidemark.FromEnvironment())
	if err != nil {
		return err
	}
	defer client.Close()
	db, err := sql.Open("sqlite3", "catalog.db")
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS catalog (course TEXT PRIMARY KEY, name TEXT, seats INTEGER)")
	if err != nil {
		return err
	}
	store, err := sqlstore.New(ctx, db)
	if err != nil {
		return err
	}

	catalog := tidemark.Projection[tidemark.DomainEvent, sqlstore.Tx]{
		Client: client, Boundary: "school", Name: "catalog", Events: courses.SeatEvents, Store: store, Apply: apply,
	}
	if err := catalog.CatchUp(ctx); err != nil {
		return err
	}
	return show(ctx, db)
}

func apply(ctx context.Context, tx sqlstore.Tx, batch []tidemark.Decoded[tidemark.DomainEvent]) (err error) {
	for _, event := range batch {
		switch data := event.Data.(type) {
		case courses.CourseDefined:
			_, err = tx.ExecContext(ctx, "INSERT INTO catalog VALUES (?, ?, ?)", data.Course, data.Name, data.Capacity)
		case courses.StudentSubscribed:
			_, err = tx.ExecContext(ctx, "UPDATE catalog SET seats = seats - 1 WHERE course = ?", data.Course)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func show(ctx context.Context, db *sql.DB) error {
	rows, err := db.QueryContext(ctx, "SELECT name, seats FROM catalog")
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		var name string
		var seats int
		if err := rows.Scan(&name, &seats); err != nil {
			return err
		}
		fmt.Println(name, "has", seats, "free seats")
	}
	return rows.Err()
}
