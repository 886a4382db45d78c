// Enrol defines a course twice, and subscribes three students to its two seats.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"tidemark"
	"tidemark/examples/courses"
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
	if _, err := client.CreateBoundary(ctx, "school"); err != nil {
		return err
	}
	if _, err := client.Declare(ctx, "school", courses.Types...); err != nil {
		return err
	}
	_, err = client.EnsureIndexes(ctx, "school", courses.Rival("", "").Query(), courses.Subscribe("", "").Query())
	if err != nil {
		return err
	}

	starts := time.Now().Add(24*time.Hour + 2*time.Second)
	pottery := courses.CourseDefined{Course: "c1", Name: "Pottery", Capacity: 2, Price: "120.50", Starts: starts}
	for _, command := range []tidemark.Command{
		courses.Define(pottery), courses.Define(pottery),
		courses.Subscribe("c1", "s1"), courses.Subscribe("c1", "s2"), courses.Subscribe("c1", "s3"),
	} {
		switch _, err := client.Execute(ctx, "school", command); {
		case err == nil:
			fmt.Println("done")
		case errors.Is(err, courses.ErrTaken), errors.Is(err, courses.ErrNoSeat):
			fmt.Println("refused:", err)
		default:
			return err
		}
	}
	return nil
}
