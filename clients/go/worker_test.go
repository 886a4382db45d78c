package tidemark_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
	v1 "tidemark/v1"
)

type contextKey struct{}

func TestHandlersRunSideBySideAndFinishAfterTheContextHasEnded(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(counted{1}, counted{2}, counted{3})
	ctx, stop := context.WithCancel(context.WithValue(t.Context(), contextKey{}, "value"))
	var running sync.WaitGroup
	running.Add(3)
	worker := f.Client.Worker(f.Boundary, "g", tidemark.WorkerOptions{Create: &tidemark.Group{After: new(tidemark.Start)}, Concurrency: 3})
	summary := testkit.Must(worker.Run(ctx, func(ctx context.Context, _ tidemark.Work) error {
		running.Done()
		running.Wait()
		stop()
		testkit.Equal(t, ctx.Value(contextKey{}), "value")
		return ctx.Err()
	}))
	testkit.Equal(t, summary, tidemark.Summary{Acked: 3})
}

func TestEachKindOfFailureSettlesItsEvent(t *testing.T) {
	t.Parallel()
	var log testkit.Log
	f := tidemarktest.New(t).Given(counted{0}, counted{1}, counted{2}, counted{3})
	client := connect(t, tidemark.Options{Logger: log.Logger()}, f.Address)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	group := &tidemark.Group{After: new(tidemark.Start), MaxAttempts: 2, ShortestBackoff: time.Millisecond}
	working := testkit.Start(func() (tidemark.Summary, error) {
		return client.Worker(f.Boundary, "g", tidemark.WorkerOptions{Create: group}).Run(ctx, func(_ context.Context, work tidemark.Work) error {
			switch numbers([]*tidemark.Event{work.Event})[0] {
			case 0:
				return errors.New("failed")
			case 1:
				return fmt.Errorf("wrapped: %w", tidemark.Park(errors.New("parked")))
			case 2:
				return tidemark.RetryAfter(0, errors.New("later"))
			default:
				panic("broken")
			}
		})
	})
	var reasons []string
	testkit.Eventually(t, "all events are parked", func() bool {
		request := &v1.ListParkedRequest{Boundary: f.Boundary, Group: "g", Count: 10}
		response, _ := v1.NewGroupsClient(client.Conn()).ListParked(t.Context(), request)
		reasons = nil
		for _, parked := range response.GetEvents() {
			firstLine, _, _ := strings.Cut(parked.Reason, "\n")
			reasons = append(reasons, fmt.Sprint(parked.Attempts, " ", firstLine))
		}
		return len(reasons) == 4
	})
	stop()
	testkit.Equal(t, testkit.Must(working()), tidemark.Summary{Failed: 3, Parked: 4})
	testkit.Equal(t, reasons, []string{"2 failed", "1 wrapped: parked", "2 later", "2 panic: broken"})
	testkit.Equal(t, log.Count("a handler has failed"), 4)
}

func TestInvalidWorkersAreRefused(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	for said, options := range map[string]tidemark.WorkerOptions{
		"at most 10000":        {Concurrency: 10_001},
		"Grace is -1ns":        {Grace: -1},
		"must not be negative": {Create: &tidemark.Group{AckTimeout: -1}},
		"begin with @":         {Create: &tidemark.Group{Query: tidemark.Tag("@typ").Eq("A")}},
	} {
		testkit.ErrorSays(t, testkit.ErrorOf(f.Client.Worker(f.Boundary, "g", options).Run(t.Context(), nil)), said)
	}
	testkit.ErrorSays(t, testkit.ErrorOf(f.Client.Worker(f.Boundary, "", tidemark.WorkerOptions{}).Run(t.Context(), nil)), "name of a group")
}

func TestAnOrderedEventIsGivenBackOnlyWhenItsHandlerHasEnded(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(counted{1})
	ctx, stop := context.WithCancel(t.Context())
	group := &tidemark.Group{After: new(tidemark.Start), OrderedBy: "n"}
	worker := f.Client.Worker(f.Boundary, "g", tidemark.WorkerOptions{Create: group, Grace: time.Millisecond})
	var hasEnded atomic.Bool
	summary := testkit.Must(worker.Run(ctx, func(ctx context.Context, _ tidemark.Work) error {
		stop()
		<-ctx.Done()
		time.Sleep(300 * time.Millisecond)
		hasEnded.Store(true)
		return nil
	}))
	testkit.Equal(t, hasEnded.Load(), true)
	testkit.Equal(t, summary, tidemark.Summary{GivenBack: 1})
}
