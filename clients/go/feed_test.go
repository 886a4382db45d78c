package tidemark

import (
	"testing"

	"tidemark/internal/testkit"
	v1 "tidemark/v1"
)

type subscribed = v1.CatchUpSubscribeToEventsResponse

func started(after int64) *subscribed {
	return &subscribed{Item: &v1.CatchUpSubscribeToEventsResponse_Started{Started: &v1.SubscriptionStarted{AfterPosition: at(after), Epoch: 9}}}
}

func batch(ids ...int64) *subscribed {
	return &subscribed{Item: &v1.CatchUpSubscribeToEventsResponse_Events{Events: &v1.EventBatch{Events: eventsAt(ids...)}}}
}

func TestASubscriptionResumesAfterItsHeartbeatInTheSameBoundary(t *testing.T) {
	t.Parallel()
	heartbeat := &subscribed{Item: &v1.CatchUpSubscribeToEventsResponse_Heartbeat{Heartbeat: &v1.Heartbeat{Position: at(5)}}}
	node := newMockNode(t, script{
		subscribe:        {[]any{started(1), heartbeat}, refusal(v1.Reason_SUBSCRIBER_BUSY), []any{started(1), batch(6, 7), silent}},
		"CommitPosition": {&v1.CommitPositionResponse{}},
	})
	subscription := node.client(t, Options{}).Subscribe("b", SubscribeOptions{Name: "n", Resume: true})
	testkit.Equal(t, testkit.Must(subscription.Receive(t.Context())).Event.Position, Position{1, 6})
	last := node.last(subscribe)
	request := last.message.(*v1.CatchUpSubscribeToEventsRequest)
	testkit.Equal(t, []any{PositionFromProto(request.AfterPosition), request.Resume}, []any{Position{1, 5}, false})
	testkit.Equal(t, append(last.headers.Get(incarnationHeader), last.headers.Get(previousEpochHeader)...), []string{"7", "9"})

	// Event 7 has arrived, but was not taken.
	testkit.NoError(t, subscription.Commit(t.Context()))
	commit := node.last("CommitPosition")
	testkit.Equal(t, PositionFromProto(commit.message.(*v1.CommitPositionRequest).Position), Position{1, 6})
	testkit.Equal(t, commit.headers.Get(incarnationHeader), []string{"7"})
}

func TestASubscriptionGoesBackToItsLastEventOnlyIfThatHasSurvived(t *testing.T) {
	t.Parallel()
	heartbeat := &subscribed{Item: &v1.CatchUpSubscribeToEventsResponse_Heartbeat{Heartbeat: &v1.Heartbeat{Position: at(9)}}}
	lost := refusal(v1.Reason_HISTORY_LOST)
	lost.Detail = &v1.Error_HistoryLost{HistoryLost: &v1.HistoryLost{LastPosition: at(5)}}
	for after, stream := range map[int64][]any{
		1: {started(1), heartbeat}, 5: {started(1), batch(5), heartbeat}, 9: {started(1), batch(6), heartbeat},
	} {
		node := newMockNode(t, script{subscribe: {stream, lost}})
		_, err := testkit.Collect(node.client(t, Options{}).Subscribe("b", SubscribeOptions{}).Events(t.Context()))
		testkit.Equal(t, ReasonOf(err), v1.Reason_HISTORY_LOST)
		testkit.Equal(t, node.last(subscribe).message.(*v1.CatchUpSubscribeToEventsRequest).AfterPosition.PreparePosition, after)
	}
}

func TestASubscriptionContinuesAfterAnError(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{subscribe: {
		[]any{started(0), batch(1, 2), refusal(v1.Reason_PERMISSION_DENIED)}, []any{started(2), batch(3), silent},
	}})
	subscription := node.client(t, Options{}).Subscribe("b", SubscribeOptions{})
	events, err := testkit.Collect(subscription.Events(t.Context()))
	testkit.Equal(t, idsOf(events), []int64{1, 2})
	testkit.Equal(t, ReasonOf(err), v1.Reason_PERMISSION_DENIED)
	testkit.Equal(t, testkit.Must(subscription.Receive(t.Context())).Position, Position{1, 3})
	testkit.Equal(t, PositionFromProto(node.last(subscribe).message.(*v1.CatchUpSubscribeToEventsRequest).AfterPosition), Position{1, 2})
}
