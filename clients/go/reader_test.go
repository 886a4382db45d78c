package tidemark

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"tidemark/internal/testkit"
	v1 "tidemark/v1"
)

func at(id int64) *v1.Position { return Position{1, id}.Proto() }

func eventsAt(ids ...int64) (events []*v1.Event) {
	for _, id := range ids {
		events = append(events, &v1.Event{Position: at(id)})
	}
	return events
}

func idsOf(events []*Event) (ids []int64) {
	for _, event := range events {
		ids = append(ids, event.Position.Prepare)
	}
	return ids
}

func page(applied uint64, ids ...int64) *v1.ReadEventsResponse {
	return &v1.ReadEventsResponse{Events: eventsAt(ids...), NextPosition: at(ids[len(ids)-1] + 1), ReadState: &v1.ReadState{AppliedEventId: applied}}
}

func TestAResumedReadRefusesAnOlderViewAndEndsWithTheFirst(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{"ReadEvents": {
		[]any{page(4, 1, 2), codes.Unavailable}, page(3, 3), []any{page(9, 3, 4, 5), silent},
	}})
	var position Position
	events := node.client(t, Options{}).Read(t.Context(), "b", Query{}, Limit(7), Local(), ContextPosition(&position))
	testkit.Equal(t, idsOf(testkit.Must(testkit.Collect(events))), []int64{1, 2, 3, 4})
	testkit.Equal(t, position, Position{1, 4})
	want := &v1.ReadEventsRequest{
		Boundary: "b", FromPosition: at(3), Count: 5, Direction: v1.Direction_DIRECTION_ASCENDING, Consistency: AtLeast(Position{0, 4}).proto(),
	}
	testkit.Equal(t, len(node.requests("ReadEvents")), 3)
	if got := node.last("ReadEvents").message; !proto.Equal(got, want) {
		t.Errorf("the read has resumed with %v, want %v", got, want)
	}
}

func TestLeavingTheLoopEndsTheStreamOfARead(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{"ReadEvents": {[]any{page(9, 1), silent}}})
	for _, err := range node.client(t, Options{}).Read(t.Context(), "b", Query{}) {
		testkit.NoError(t, err)
		break
	}
	node.waitForEnd(t, "ReadEvents")
}

func latestPage(id, context int64, nextIndex uint32) *v1.GetLatestByCriteriaResponse {
	return &v1.GetLatestByCriteriaResponse{Results: []*v1.LatestEvent{{Event: eventsAt(id)[0]}}, ContextPosition: at(context), NextIndex: nextIndex}
}

func TestTheLatestMatchesAreJoinedFromPagesOfOneView(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{"GetLatestByCriteria": {
		latestPage(1, 2, 1), latestPage(2, 2, 0), latestPage(1, 2, 1), latestPage(3, 3, 0), latestPage(4, 4, 0),
	}})
	client := node.client(t, Options{})
	testkit.Equal(t, idsOf(testkit.Must(client.Latest(t.Context(), "b", EveryEvent())).Events), []int64{1, 2})
	testkit.Equal(t, idsOf(testkit.Must(client.Latest(t.Context(), "b", EveryEvent())).Events), []int64{4})
	last := node.last("GetLatestByCriteria").message.(*v1.GetLatestByCriteriaRequest)
	testkit.Equal(t, []uint32{last.FromIndex, last.Count}, []uint32{0, 0})
}

func TestFactsAreReadAgainIfTheCutHasPassedOneOfThem(t *testing.T) {
	t.Parallel()
	response := func(id int64, removedTo *v1.Position) any {
		one := latestPage(id, id, 0)
		one.ReadState = &v1.ReadState{HeadPosition: at(3), RemovedTo: removedTo}
		return one
	}
	node := newMockNode(t, script{"GetLatestByCriteria": {response(1, nil), response(2, at(1)), response(2, at(1)), response(3, at(1))}})
	var seen [][]int64
	facts := FactList{Latest(EventType("A")), Latest(EventType("B"))}
	testkit.Must(node.client(t, Options{}).Decide(t.Context(), "b", facts, func(decision *DecisionContext) ([]NewEvent, error) {
		seen = append(seen, idsOf(decision.Events))
		return nil, nil
	}))
	testkit.Equal(t, seen, [][]int64{{2, 3}})
}
