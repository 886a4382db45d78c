package tidemark_test

// The cached model, the deadline and the reaction that the README shows.

import (
	"context"
	"testing"
	"time"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
)

type Deposited struct {
	Booking string `json:"booking"`
	Cents   int    `json:"cents"`
}

type Confirmed struct {
	Booking string `json:"booking"`
}

type Overdue Confirmed

type Refunded Deposited

func (Deposited) EventType() string { return "Deposited" }
func (Confirmed) EventType() string { return "Confirmed" }
func (Overdue) EventType() string   { return "Overdue" }
func (Refunded) EventType() string  { return "Refunded" }

func deposits(booking string) tidemark.Model[int] {
	events := tidemark.Select(Deposited{}).Where("booking", booking)
	return tidemark.FoldCached(tidemark.Cached{Name: "deposits", Version: 1}, events,
		func(total int, event tidemark.Decoded[Deposited]) int { return total + event.Data.Cents })
}

func deadline(booking string, delay time.Duration) tidemark.NewEvent {
	unconfirmed := tidemark.Select(Confirmed{}).Where("booking", booking).Query().LatestAt(tidemark.Nothing)
	return tidemark.NewEvent{Data: Overdue{booking}, Delay: delay, FireIf: []tidemark.Observation{unconfirmed}}
}

func refund(_ context.Context, event *tidemark.Event) (tidemark.Command, error) {
	overdue, err := tidemark.Select(Overdue{}).Decode(event)
	return tidemark.Map(deposits(overdue.Booking), func(cents int) ([]tidemark.NewEvent, error) {
		return tidemark.Events(Refunded{overdue.Booking, cents}), nil
	}), err
}

func TestABookingThatIsNotConfirmedInTimeIsRefunded(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(Confirmed{"b-1"}, Deposited{"b-2", 300}, Deposited{"b-2", 400})
	f.Given(deadline("b-1", time.Millisecond), deadline("b-2", time.Millisecond))
	client, boundary := f.Client, f.Boundary

	group := tidemark.Group{Query: tidemark.Select(Overdue{}).Query(), After: new(tidemark.Start)}
	worker := client.Worker(boundary, "refunds", tidemark.WorkerOptions{Create: &group})
	react := client.Reaction(boundary, refund)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	testkit.Must(worker.Run(ctx, func(ctx context.Context, work tidemark.Work) error {
		defer stop()
		return react(ctx, work)
	}))
	refunded := testkit.Must(tidemark.Select(Refunded{}).Latest().State(t.Context(), client, boundary))
	testkit.Equal(t, refunded.Data, Refunded{"b-2", 700})
}
