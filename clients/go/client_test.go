package tidemark_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
	v1 "tidemark/v1"
)

type counted struct {
	N int `json:"n"`
}

func (counted) EventType() string { return "Counted" }

func numbers(events []*tidemark.Event) (all []int) {
	for _, event := range events {
		all = append(all, testkit.Must(tidemark.Select(counted{}).Decode(event)).N)
	}
	return all
}

func read(t *testing.T, f *tidemarktest.Fixture, query tidemark.Query, options ...tidemark.ReadOption) []*tidemark.Event {
	return testkit.Must(testkit.Collect(f.Client.Read(t.Context(), f.Boundary, query, options...)))
}

func connect(t *testing.T, options tidemark.Options, address string) *tidemark.Client {
	options.Addresses = []string{address}
	client := testkit.Must(tidemark.Connect(t.Context(), options))
	t.Cleanup(func() { client.Close() })
	return client
}

func TestAnEventComesBackAsItWasSaved(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	written := testkit.Must(f.Client.Save(t.Context(), f.Boundary, []tidemark.NewEvent{{
		Type: "A", ID: "a", Data: map[string]any{"n": uint64(1<<63 + 1), "s": "<"}, Metadata: struct{ By string }{"anna"},
		Attributes: map[string]any{"row": []int{-4, 12}, "gate": "B7"}, TTL: time.Hour,
	}}))
	event := read(t, f, tidemark.WriteID(written.WriteID))[0]
	testkit.Equal(t, []any{event.Position, event.ID, string(event.Data), string(event.Metadata)},
		[]any{written.Position, "a", `{"n":9223372036854775809,"s":"<"}`, `{"By":"anna"}`})
	testkit.Equal(t, event.Attributes, map[string][]any{"row": {int64(-4), int64(12)}, "gate": {"B7"}})
	testkit.Equal(t, event.ExpiresAt.Sub(event.CreatedAt), time.Hour)
	var data map[string]any
	testkit.NoError(t, event.Unmarshal(&data))
	testkit.Equal[any](t, data["n"], json.Number("9223372036854775809"))
}

func TestScheduledEventsWait(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	due := time.Now().Add(time.Hour).Truncate(time.Second).UTC()
	written := testkit.Must(f.Client.Save(t.Context(), f.Boundary, []tidemark.NewEvent{
		{Data: counted{1}, DeliverAt: due},
		{Data: counted{2}, Delay: 2 * time.Hour, FireIf: []tidemark.Observation{tidemark.EventType("Paid").LatestAt(tidemark.Nothing)}},
	}))
	testkit.Equal(t, len(read(t, f, tidemark.Query{})), 0)
	request := &v1.ListScheduledRequest{Boundary: f.Boundary, Count: 10}
	scheduled := testkit.Must(v1.NewSchedulesClient(f.Client.Conn()).ListScheduled(t.Context(), request)).Events
	testkit.Equal(t, tidemark.EventFromProto(scheduled[0]).CreatedAt, due)
	testkit.Equal(t, []uint64{scheduled[1].Condition.Handle}, written.Handles)
}

func TestASaveDependsOnItsObservationsTrackingAndKey(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	save := func(options ...tidemark.SaveOption) (tidemark.Written, error) {
		return f.Client.Save(t.Context(), f.Boundary, tidemark.Events(counted{1}), options...)
	}
	none := tidemark.Observe(tidemark.EventType("Other").NoneAfter(tidemark.Start), tidemark.EventType("Counted").LatestAt(tidemark.Nothing))
	options := []tidemark.SaveOption{none, tidemark.Tracking("feed", 7), tidemark.IdempotencyKey("k")}
	first := testkit.Must(save(options...))
	testkit.Equal(t, testkit.Must(save(options...)).AlreadyApplied, true)

	_, err := save(none)
	testkit.ErrorIs(t, err, tidemark.ErrConflict)
	testkit.Equal(t, tidemark.ReasonOf(err), v1.Reason_CONTEXT_CONFLICT)
	conflict := testkit.ErrorAs[*tidemark.ConflictError](t, err)
	testkit.Equal(t, []any{conflict.Observation, conflict.Expected, conflict.Actual}, []any{1, tidemark.Nothing, first.Position})
	for source, want := range map[string]string{"feed": "7 true <nil>", "other": "0 false <nil>"} {
		testkit.Equal(t, fmt.Sprint(f.Client.TrackedPosition(t.Context(), f.Boundary, source)), want)
	}
}

func TestReadsTakeTheirOptions(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(counted{1}, counted{2})
	head, all := testkit.Must(f.Client.Head(t.Context(), f.Boundary)), tidemark.Query{}
	f.Given(counted{3}, counted{4})
	second := read(t, f, all)[1].Position
	testkit.Equal(t, numbers(read(t, f, all, tidemark.After(head))), []int{3, 4})
	testkit.Equal(t, numbers(read(t, f, all, tidemark.After(tidemark.Nothing), tidemark.Limit(1))), []int{1})
	testkit.Equal(t, numbers(read(t, f, all, tidemark.From(second), tidemark.Descending())), []int{2, 1})
	testkit.Equal(t, testkit.Must(f.Client.Count(t.Context(), f.Boundary, tidemark.Tag("n").Gt(1))), 3)
	found := testkit.Must(f.Client.Latest(t.Context(), f.Boundary, tidemark.In(tidemark.Tag("n"), 9, 2)))
	testkit.Equal(t, []any{found.Position, found.ByAlternative[0] == nil, numbers(found.Events)}, []any{second, true, []int{2}})
	for said, option := range map[string]tidemark.ReadOption{"Limit is 0": tidemark.Limit(0), "cannot be combined": tidemark.After(head)} {
		testkit.ErrorSays(t, testkit.ErrorOf(testkit.Collect(f.Client.Read(t.Context(), f.Boundary, all, tidemark.Descending(), option))), said)
	}
}

func TestAResponseAboveTheLimitSaysWhatToRaise(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(tidemark.NewEvent{Type: "A", Data: map[string]string{"s": strings.Repeat("x", 5000)}})
	_, err := testkit.Collect(connect(t, tidemark.Options{MaxMessageBytes: 4096}, f.Address).Read(t.Context(), f.Boundary, tidemark.Query{}))
	testkit.ErrorSays(t, testkit.ErrorAs[*tidemark.APIError](t, err), "raise MaxMessageBytes")
}

func TestADecisionEndsAtItsLimitsAndReturnsItsOwnErrorUnchanged(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	decide := func(decide tidemark.DecideFunc, options ...tidemark.DecideOption) error {
		return testkit.ErrorOf(f.Client.Decide(t.Context(), f.Boundary, tidemark.EventType("Counted"), decide, options...))
	}
	overtaken := func(seen *tidemark.DecisionContext) ([]tidemark.NewEvent, error) {
		f.Given(counted{seen.Attempt})
		return tidemark.Events(counted{0}), nil
	}
	contended := testkit.ErrorAs[*tidemark.ContendedError](t, decide(overtaken, tidemark.MaxAttempts(3)))
	testkit.Equal(t, contended.Attempts, 3)
	testkit.ErrorIs(t, decide(overtaken, tidemark.MaxEvents(2)), tidemark.ErrTooManyEvents)
	testkit.ErrorSays(t, decide(overtaken, tidemark.MaxAttempts(0)), "MaxAttempts is 0")
	own := decide(func(*tidemark.DecisionContext) ([]tidemark.NewEvent, error) {
		return tidemark.Events(counted{0}), contended.Last
	})
	testkit.Equal(t, own == error(contended.Last), true)
	testkit.Equal(t, numbers(read(t, f, tidemark.Query{})), []int{1, 2, 3})
}

func TestADecisionThatConflictsUntilItsDeadlineIsContended(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	// A slow machine may need a later deadline to reach the second attempt.
	for timeout, hasWaited := 200*time.Millisecond, false; !hasWaited; timeout *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, err := f.Client.Decide(ctx, f.Boundary, tidemark.EventType("Counted"), func(seen *tidemark.DecisionContext) ([]tidemark.NewEvent, error) {
			if hasWaited = seen.Attempt == 2; hasWaited {
				<-ctx.Done()
			}
			f.Given(counted{1})
			return tidemark.Events(counted{0}), nil
		})
		if cancel(); hasWaited {
			testkit.Equal(t, testkit.ErrorAs[*tidemark.ContendedError](t, err).Attempts, 1)
			testkit.ErrorIs(t, err, context.DeadlineExceeded)
		}
	}
}

func TestWaitsThatAreGivenUpLoseNoEvent(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	subscription := f.Client.Subscribe(f.Boundary, tidemark.SubscribeOptions{After: new(tidemark.Start)})
	defer subscription.Close()
	var want []int
	var got []*tidemark.Event
	for n := range 50 {
		want = append(want, n)
		saving := testkit.Start(func() (tidemark.Written, error) {
			return f.Client.Save(t.Context(), f.Boundary, tidemark.Events(counted{n}))
		})
		for patience := time.Microsecond; len(got) <= n; patience *= 2 {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			events, err := testkit.Collect(subscription.Events(ctx))
			cancel()
			if got = append(got, events...); !errors.Is(err, context.DeadlineExceeded) || patience > testkit.Patience {
				t.Fatal(err)
			}
		}
		testkit.Must(saving())
	}
	testkit.Equal(t, numbers(got), want)
}

func TestAnErasureNeedsTheIDOfItsDryRun(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(tidemark.NewEvent{Type: "A", Data: `{"n":1,"mail":"m"}`})
	query, options := tidemark.Tag("n").Eq(1), tidemark.EraseOptions{Fields: []string{"mail"}}
	testkit.ErrorSays(t, testkit.ErrorOf(f.Client.Erase(t.Context(), f.Boundary, query, options, "")), "call PlanErasure first")
	plan := testkit.Must(f.Client.PlanErasure(t.Context(), f.Boundary, query, options))
	testkit.Equal(t, []any{plan.Report.Matches, read(t, f, query)[0].Erasure}, []any{uint64(1), ""})
	testkit.Must(f.Client.Erase(t.Context(), f.Boundary, query, options, plan.Erasure.Id))
	event := read(t, f, query)[0]
	testkit.Equal(t, []string{string(event.Data), event.Erasure}, []string{`{"n":1}`, plan.Erasure.Id})
}
