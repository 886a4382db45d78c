// Remind waits for the reminder of a course.
package main

import (
	"context"
	"fmt"
	"log"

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

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	reminders := tidemark.Select(courses.ReminderDue{})
	group := &tidemark.Group{Query: reminders.Query(), After: new(tidemark.Start)}
	worker := client.Worker("school", "reminders", tidemark.WorkerOptions{Create: group})
	_, err = worker.Run(ctx, func(_ context.Context, work tidemark.Work) error {
		reminder, err := reminders.Decode(work.Event)
		if err != nil {
			return tidemark.Park(err)
		}
		fmt.Println(reminder.Course, "starts tomorrow")
		stop() // A service would keep running.
		return nil
	})
	return err
}
