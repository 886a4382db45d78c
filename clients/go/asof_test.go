package tidemark_test

import (
	"slices"
	"testing"
	"time"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
	v1 "tidemark/v1"
)

// atThreeTimes appends 1, 2 and 3, whose delays give each a time of its own.
func atThreeTimes(t *testing.T) (f *tidemarktest.Fixture, events []*tidemark.Event) {
	f = tidemarktest.New(t)
	for n := 1; n <= 3; n++ {
		f.Given(tidemark.NewEvent{Data: counted{n}, Metadata: counted{n}, Delay: time.Duration(n) * 5 * time.Millisecond})
	}
	testkit.Eventually(t, "all have happened", func() bool { events = read(t, f, tidemark.Query{}); return len(events) == 3 })
	return f, events
}

func addUp(sum int, event tidemark.Decoded[counted]) int { return sum + event.Data.N }

func TestEveryKindOfModelIsReadAsOfAPositionOrATime(t *testing.T) {
	t.Parallel()
	f, events := atThreeTimes(t)
	all := tidemark.Select(counted{})
	last := tidemark.Map(all.Latest(), func(event *tidemark.Decoded[counted]) (int, error) {
		if event == nil {
			return 0, nil
		}
		return event.Data.N, nil
	})
	models := []tidemark.Model[int]{tidemark.Fold(all, addUp), tidemark.FoldCached(tidemark.Cached{Name: "sum"}, all, addUp), last, last}
	combined := tidemark.All(models...)
	for _, c := range []struct {
		position tidemark.Position
		at       time.Time
		want     []int
	}{
		{events[1].Position, events[1].CreatedAt, []int{3, 3, 2, 2}},
		{events[0].Position, events[1].CreatedAt.Add(-time.Nanosecond), []int{1, 1, 1, 1}},
		{tidemark.Start, events[0].CreatedAt.Add(-time.Millisecond), []int{0, 0, 0, 0}},
		{tidemark.Nothing, time.Unix(-1, 0), []int{0, 0, 0, 0}},
		{tidemark.Position{Commit: 1 << 60}, time.Now().Add(time.Hour), []int{6, 6, 3, 3}},
	} {
		for i, model := range models {
			testkit.Equal(t, testkit.Must(model.StateAsOf(t.Context(), f.Client, f.Boundary, c.position)), c.want[i])
		}
		testkit.Equal(t, testkit.Must(combined.StateAsOfTime(t.Context(), f.Client, f.Boundary, c.at)), c.want)
		testkit.Equal(t, testkit.Must(combined.State(t.Context(), f.Client, f.Boundary)), []int{6, 6, 3, 3})
	}
}

func TestAPastStateEndsWithinALongHistory(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(slices.Repeat([]any{counted{1}}, 300)...)
	sum, position := tidemark.Fold(tidemark.Select(counted{}), addUp), read(t, f, tidemark.Query{})[199].Position
	testkit.Equal(t, testkit.Must(sum.StateAsOf(t.Context(), f.Client, f.Boundary, position, tidemark.MaxEvents(200))), 200)
}

func TestAStateBeforeTheCutIsRefused(t *testing.T) {
	t.Parallel()
	f, events := atThreeTimes(t)
	request := &v1.ChangeBoundaryRequest{Name: f.Boundary, MaxEvents: new(uint64(1)), Confirm: true}
	testkit.Must(v1.NewBoundariesClient(f.Client.Conn()).ChangeBoundary(t.Context(), request))
	testkit.Eventually(t, "two are removed", func() bool { return len(read(t, f, tidemark.Query{})) == 1 })
	sum := tidemark.Fold(tidemark.Select(counted{}), addUp)
	_, err := sum.StateAsOf(t.Context(), f.Client, f.Boundary, events[1].Position)
	testkit.Equal(t, tidemark.ReasonOf(err), v1.Reason_HISTORY_REMOVED)
	_, err = sum.StateAsOfTime(t.Context(), f.Client, f.Boundary, events[1].CreatedAt)
	testkit.Equal(t, tidemark.ReasonOf(err), v1.Reason_HISTORY_REMOVED)
	testkit.Equal(t, testkit.Must(sum.StateAsOf(t.Context(), f.Client, f.Boundary, events[2].Position)), 3)
}

func TestAFoldSeesTheStoredEvent(t *testing.T) {
	t.Parallel()
	f, events := atThreeTimes(t)
	var seen []*tidemark.Event
	see := func(state int, event tidemark.Decoded[counted]) int { seen = append(seen, event.Stored); return state }
	all := tidemark.Select(counted{})
	testkit.Must(tidemark.All(tidemark.Fold(all, see), tidemark.FoldCached(tidemark.Cached{Name: "m"}, all, see)).State(t.Context(), f.Client, f.Boundary))
	testkit.Equal(t, seen, slices.Repeat(events, 2))
}

func TestTheResultOfAnAppendGivesTheStateJustAfterIt(t *testing.T) {
	t.Parallel()
	f, all := tidemarktest.New(t), tidemark.Select(counted{})
	now, later := tidemark.NewEvent{Data: counted{1}}, tidemark.NewEvent{Data: counted{1}, Delay: time.Hour}
	conditional := later
	conditional.FireIf = []tidemark.Observation{all.Query().LatestAt(tidemark.Nothing)}
	var results []tidemark.Written
	for _, events := range [][]tidemark.NewEvent{{now, later}, {later, now, later}, {conditional}, {later}, {now}} {
		results = append(results, testkit.Must(f.Client.Save(t.Context(), f.Boundary, events)))
	}
	cancel := func(i int) {
		request := &v1.CancelScheduledRequest{Boundary: f.Boundary, Position: results[i].Position.Proto()}
		testkit.Must(v1.NewSchedulesClient(f.Client.Conn()).CancelScheduled(t.Context(), request))
	}
	state := func(i int) (int, error) {
		return tidemark.Fold(all, addUp).StateAsOfWritten(t.Context(), f.Client, f.Boundary, results[i])
	}
	cancel(0)
	for i, want := range []int{1, 2, 2, 2, 3} {
		testkit.Equal(t, testkit.Must(state(i)), want)
	}
	cancel(3)
	testkit.ErrorSays(t, testkit.ErrorOf(state(3)), "gone or were moved")
}
