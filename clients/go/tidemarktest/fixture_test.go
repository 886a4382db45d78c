package tidemarktest_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"tidemark"
	"tidemark/tidemarktest"
)

type opened struct {
	Door string `json:"door"`
	By   string `json:"by"`
}

func (opened) EventType() string { return "Opened" }

var (
	front   = opened{"front", "anna"}
	errOpen = errors.New("the door is open")
	open    = tidemark.Map(tidemark.Select(opened{}).Latest(), func(last *tidemark.Decoded[opened]) ([]tidemark.NewEvent, error) {
		if last != nil {
			return nil, errOpen
		}
		return []tidemark.NewEvent{{Data: front, ID: "ignored"}}, nil
	})
)

func countBy(step int, key string) tidemark.Command {
	count := tidemark.FoldCached(tidemark.Cached{Name: "m", Key: key}, tidemark.Select(opened{}), func(n int, _ tidemark.Decoded[opened]) int { return n + step })
	return tidemark.Map(count, func(int) ([]tidemark.NewEvent, error) { return nil, nil })
}

// A recorder keeps the failure of a scenario from the real test.
type recorder struct {
	testing.TB
	failure  string
	cleanups []func()
}

func (r *recorder) Cleanup(cleanup func()) { r.cleanups = append(r.cleanups, cleanup) }
func (r *recorder) Error(args ...any)      { r.failure += fmt.Sprint(args...) }

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure += fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestAScenarioFailsOnAnyOtherOutcome(t *testing.T) {
	type fixture = *tidemarktest.Fixture
	for _, row := range []struct {
		failure  string
		scenario func(fixture)
	}{
		{"", func(f fixture) { f.When(open).ThenSaves(front) }},
		{"", func(f fixture) {
			f.When(open).ThenSaves(tidemark.NewEvent{Type: "Opened", Data: `{"door": "front", "by": "anna"}`})
		}},
		{"", func(f fixture) { f.Given(front).When(open).ThenFails(errOpen) }},
		{"gives 1, but a plain fold 3", func(f fixture) {
			f.Given(front).When(countBy(1, "")).ThenSaves()
			f.When(countBy(2, "2")).ThenSaves()
			f.When(countBy(3, "")).ThenSaves()
		}},
		{"want: nothing", func(f fixture) { f.When(open).ThenSaves() }},
		{"back", func(f fixture) { f.When(open).ThenSaves(opened{"back", "anna"}) }},
		{"delay_ms", func(f fixture) { f.When(open).ThenSaves(tidemark.NewEvent{Data: front, Delay: time.Hour}) }},
		{"has failed: the door is open", func(f fixture) { f.Given(front).When(open).ThenSaves() }},
		{"the error <nil>", func(f fixture) { f.When(open).ThenFails(errOpen) }},
		{"the error the door is open", func(f fixture) { f.Given(front).When(open).ThenFails(tidemark.ErrClosed) }},
		{"was not checked", func(f fixture) { f.When(open) }},
		{"a string is not an event", func(f fixture) { f.Given("Opened") }},
	} {
		r := &recorder{TB: t}
		var scenario sync.WaitGroup
		scenario.Go(func() { row.scenario(tidemarktest.New(r)) })
		scenario.Wait()
		for _, cleanup := range r.cleanups {
			cleanup()
		}
		if !strings.Contains(r.failure, row.failure) || row.failure == "" && r.failure != "" {
			t.Errorf("got the failure %q, want %q", r.failure, row.failure)
		}
	}
}
