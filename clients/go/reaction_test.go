package tidemark_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
	v1 "tidemark/v1"
)

func inRequest(t *testing.T, id string) context.Context {
	return tidemark.WithRequestContext(t.Context(), tidemark.RequestContext{CorrelationID: id, User: "anna", Metadata: map[string]string{"of": id}})
}

// appendNumber conflicts with every other number.
func appendNumber(n int, meanwhile func()) tidemark.Command {
	return tidemark.Map(tidemark.Select(counted{}).Latest(), func(*tidemark.Decoded[counted]) ([]tidemark.NewEvent, error) {
		meanwhile()
		return tidemark.Events(counted{n}), nil
	})
}

func TestConcurrentRequestsKeepTheirContextsAcrossConflicts(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	var haveRead, requests sync.WaitGroup
	haveRead.Add(8)
	for n := range 8 {
		meet := sync.OnceFunc(func() { haveRead.Done(); haveRead.Wait() })
		requests.Go(func() {
			testkit.Must(f.Client.Execute(inRequest(t, fmt.Sprint("r", n)), f.Boundary, appendNumber(n, meet)))
		})
	}
	requests.Wait()
	for n := range 8 {
		id := fmt.Sprint("r", n)
		events := read(t, f, tidemark.Tag("_correlation_id").Eq(id))
		testkit.Equal(t, numbers(events), []int{n})
		testkit.Equal(t, tidemark.RequestContextOf(events[0]), tidemark.RequestContextFrom(inRequest(t, id)))
	}
}

func TestAKeyMayBeRepeatedWithAnotherCorrelationIDButNotWithOtherEvents(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	save := func(id string, n int) (tidemark.Written, error) {
		return f.Client.Save(inRequest(t, id), f.Boundary, tidemark.Events(counted{n}), tidemark.IdempotencyKey("k"))
	}
	first, again := testkit.Must(save("r1", 1)), testkit.Must(save("r2", 1))
	testkit.Equal(t, []any{again.AlreadyApplied, again.Position}, []any{true, first.Position})
	testkit.Equal(t, tidemark.ReasonOf(testkit.ErrorOf(save("r3", 2))), v1.Reason_IDEMPOTENCY_KEY_REUSED)
	for _, id := range []string{"r4", "r5"} {
		testkit.Must(f.Client.Execute(inRequest(t, id), f.Boundary, appendNumber(3, func() {}), tidemark.IdempotencyKey("d"), tidemark.Fingerprint("own")))
	}
	testkit.Equal(t, numbers(read(t, f, tidemark.Query{})), []int{1, 3})
}

func TestAHandlerGetsTheContextOfItsEventOnRequestAndNeverThatOfItsWorker(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(counted{1})
	caused := tidemark.CausedBy(f.Boundary, read(t, f, tidemark.Query{})[0])
	for passes, want := range map[bool]tidemark.RequestContext{false: {}, true: caused} {
		ctx, stop := context.WithCancel(inRequest(t, "start"))
		options := tidemark.WorkerOptions{Create: &tidemark.Group{After: new(tidemark.Start)}, PassContext: passes}
		testkit.Must(f.Client.Worker(f.Boundary, fmt.Sprint(passes), options).Run(ctx, func(ctx context.Context, _ tidemark.Work) error {
			testkit.Equal(t, tidemark.RequestContextFrom(ctx), want)
			stop()
			return nil
		}))
	}
}

func TestAReactionToAnEventThatIsDeliveredTwiceTakesEffectOnceAndASecondOneNeedsAStep(t *testing.T) {
	t.Parallel()
	source, target := tidemarktest.New(t), tidemarktest.New(t)
	cause := testkit.Must(source.Client.Save(inRequest(t, "r"), source.Boundary, tidemark.Events(counted{1})))
	reaction := func(command tidemark.Command) tidemark.Handler {
		return target.Client.Reaction(target.Boundary, func(context.Context, *tidemark.Event) (tidemark.Command, error) { return command, nil })
	}
	target.Given(counted{0})
	ctx, stop := context.WithCancel(t.Context())
	worker := source.Client.Worker(source.Boundary, "g", tidemark.WorkerOptions{Create: &tidemark.Group{After: new(tidemark.Start)}})
	testkit.Must(worker.Run(ctx, func(ctx context.Context, work tidemark.Work) error {
		if work.Attempt == 1 {
			testkit.ErrorIs(t, reaction(tidemark.Command{})(ctx, work), nil)
			testkit.ErrorIs(t, reaction(claim(0, nil))(ctx, work), errTaken)
		} else {
			stop()
		}
		testkit.ErrorIs(t, reaction(appendNumber(work.Attempt, func() {}))(ctx, work), nil)
		second := func(context.Context, *tidemark.Event) (tidemark.Command, error) {
			return appendNumber(7, func() {}), nil
		}
		testkit.ErrorSays(t, target.Client.Reaction(target.Boundary, second)(ctx, work), "two reactions")
		bill := target.Client.ReactionStep(target.Boundary, "bill", second)
		testkit.Equal(t, []error{bill(ctx, work), bill(ctx, work)}, []error{nil, nil})
		return tidemark.RetryAfter(time.Millisecond, nil)
	}))
	effects, want := read(t, target, tidemark.Query{}), tidemark.RequestContextFrom(inRequest(t, "r"))
	want.CausationID = source.Boundary + ":" + cause.Position.String()
	testkit.Equal(t, numbers(effects), []int{0, 1, 7})
	testkit.Equal(t, tidemark.RequestContextOf(effects[1]), want)
}
