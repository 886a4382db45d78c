package tidemark_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
	v1 "tidemark/v1"
)

var errTaken = errors.New("taken")

// claim saves a number once. It calls meanwhile between its read and its save.
func claim(n int, meanwhile func()) tidemark.Command {
	return tidemark.Map(tidemark.Select(counted{}).Where("n", n).Latest(), func(last *tidemark.Decoded[counted]) ([]tidemark.NewEvent, error) {
		if last != nil {
			return nil, errTaken
		}
		meanwhile()
		return tidemark.Events(counted{n}), nil
	})
}

func TestOneOfManyRivalsWinsAndTheClientWarnsOnceOfTheScan(t *testing.T) {
	t.Parallel()
	var log testkit.Log
	f := tidemarktest.New(t)
	client := connect(t, tidemark.Options{Logger: log.Logger()}, f.Address)
	var rivals []func() (tidemark.Decided, error)
	for range 20 {
		rivals = append(rivals, testkit.Start(func() (tidemark.Decided, error) { return client.Execute(t.Context(), f.Boundary, claim(1, func() {})) }))
	}
	outcomes := map[error]int{}
	for _, wait := range rivals {
		outcomes[testkit.ErrorOf(wait())]++
	}
	testkit.Equal(t, outcomes, map[error]int{nil: 1, errTaken: 19})
	testkit.Equal(t, numbers(read(t, f, tidemark.Query{})), []int{1})
	testkit.Equal(t, log.Count("call EnsureIndexes"), 1)
}

func TestACommandGuardsExactlyItsModelsAndTakesEffectOnceForAKey(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	testkit.Must(f.Client.EnsureIndexes(t.Context(), f.Boundary, claim(0, nil).Query()))
	unrelated := claim(1, func() { f.Given(counted{2}) })
	first := testkit.Must(f.Client.Execute(t.Context(), f.Boundary, unrelated, tidemark.IdempotencyKey("k")))
	again := testkit.Must(f.Client.Execute(t.Context(), f.Boundary, unrelated, tidemark.IdempotencyKey("k")))
	testkit.Equal(t, []any{first.Attempts, again.Written.AlreadyApplied, again.Written.Position}, []any{1, true, first.Written.Position})
	f.When(claim(3, func() { f.Given(counted{3}) })).ThenFails(errTaken)
	testkit.Equal(t, numbers(read(t, f, tidemark.Query{})), []int{2, 1, 3})
}

func TestAKeyOfAnotherRequestIsRefusedWithAFingerprintAndWarnedOfWithout(t *testing.T) {
	t.Parallel()
	var log testkit.Log
	f := tidemarktest.New(t)
	client := connect(t, tidemark.Options{Logger: log.Logger()}, f.Address)
	execute := func(n int, options ...tidemark.DecideOption) error {
		return testkit.ErrorOf(client.Execute(t.Context(), f.Boundary, claim(n, func() {}), options...))
	}
	key := tidemark.IdempotencyKey("k")
	testkit.NoError(t, execute(1, key, tidemark.Fingerprint("one")))
	testkit.NoError(t, execute(2, key, tidemark.Fingerprint("one")))
	testkit.NoError(t, execute(1, key))
	testkit.Equal(t, log.Count("pass a fingerprint"), 0)
	testkit.Equal(t, tidemark.ReasonOf(execute(2, key, tidemark.Fingerprint("two"))), v1.Reason_IDEMPOTENCY_KEY_REUSED)
	testkit.NoError(t, execute(2, key))
	testkit.Equal(t, log.Count("pass a fingerprint"), 1)
	testkit.ErrorSays(t, execute(2, tidemark.Fingerprint("two")), "add the option IdempotencyKey")
	testkit.ErrorSays(t, execute(2, key, tidemark.Fingerprint("")), "is empty")
	testkit.Equal(t, numbers(read(t, f, tidemark.Query{})), []int{1})
}

func TestAnEventThatDoesNotFitStopsACommand(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(tidemark.NewEvent{Type: "Held", Data: "{}"})
	command := tidemark.Map(values(tidemark.Select(held[int]{})), func([]int) ([]tidemark.NewEvent, error) { return nil, nil })
	testkit.ErrorAs[*tidemark.DecodeError](t, testkit.ErrorOf(f.Client.Execute(t.Context(), f.Boundary, command)))
}

func TestIndexesAreCreatedOnceAndNamedAsInTheOtherLanguages(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	vectors := testkit.Vectors[struct {
		Indexes []struct {
			Query string
			Names []string
		}
	}](t, "typed.json").Indexes
	testkit.Equal(t, len(vectors) > 0, true)
	for _, vector := range vectors {
		for _, want := range [][]string{vector.Names, {}} {
			names := testkit.Must(f.Client.EnsureIndexes(t.Context(), f.Boundary, tidemark.QueryText(vector.Query)))
			testkit.Equal(t, append([]string{}, names...), want)
		}
	}
}

func TestAPartialIndexThatThePlanPassesOverIsCreatedOnce(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	preferred := &v1.IndexDefinition{
		Name: "preferred", Fields: []*v1.IndexField{{JsonKey: "__eventType"}}, Where: &v1.Query{Text: "@type=T"}, HoldsEvents: true,
	}
	testkit.Must(v1.NewIndexesClient(f.Client.Conn()).CreateIndex(t.Context(), &v1.CreateIndexRequest{Boundary: f.Boundary, Definition: preferred}))
	for _, want := range []int{1, 0} {
		names := testkit.Must(f.Client.EnsureIndexes(t.Context(), f.Boundary, tidemark.QueryText("@type=T and not a exists")))
		testkit.Equal(t, len(names), want)
	}
}

func TestAStateThatJSONWouldChangeIsNotCached(t *testing.T) {
	t.Parallel()
	var log testkit.Log
	f := tidemarktest.New(t)
	f.Given(counted{1}, counted{2})
	client := connect(t, tidemark.Options{Logger: log.Logger()}, f.Address)
	type lossy struct{ count int }
	model := tidemark.FoldCached(tidemark.Cached{Name: "m", Version: 1}, tidemark.Select(counted{}),
		func(state lossy, _ tidemark.Decoded[counted]) lossy { return lossy{state.count + 1} })
	for range 2 {
		testkit.Equal(t, testkit.Must(model.State(t.Context(), client, f.Boundary, tidemark.MaxEvents(1))).count, 2)
	}
	testkit.Equal(t, log.Count("export all its fields"), 2)
}

type silentStore struct {
	tidemark.Store[int]
	asked atomic.Int32
	end   <-chan struct{}
}

func (s *silentStore) Checkpoint(context.Context, string) (string, error) {
	s.asked.Add(1)
	<-s.end
	return "", errTaken
}

func TestConcurrentCommandsFoldAHistoryOnceAndGiveASilentStoreUp(t *testing.T) {
	t.Parallel()
	var log testkit.Log
	var folded atomic.Int32
	f := tidemarktest.New(t).Given(slices.Repeat([]any{counted{1}}, 1000)...)
	client := connect(t, tidemark.Options{Logger: log.Logger(), RequestTimeout: 5 * time.Second}, f.Address)
	store := &silentStore{end: t.Context().Done()}
	model := tidemark.FoldCached(tidemark.Cached{Name: "m", Snapshots: tidemark.SnapshotsIn(store)}, tidemark.Select(counted{}),
		func(count int, _ tidemark.Decoded[counted]) int { folded.Add(1); return count + 1 })
	state := func() (int, error) { return model.State(t.Context(), client, f.Boundary) }
	for _, wait := range []func() (int, error){testkit.Start(state), testkit.Start(state), testkit.Start(state)} {
		testkit.Equal(t, testkit.Must(wait()), 1000)
	}
	testkit.Equal(t, []bool{folded.Load() < 2000, store.asked.Load() <= 3, log.Count("not responded") > 0}, []bool{true, true, true})
}
