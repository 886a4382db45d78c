package tidemark

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"tidemark/internal/testkit"
	v1 "tidemark/v1"
)

var consumeStarted = &v1.ConsumeResponse{Item: &v1.ConsumeResponse_Started{Started: &v1.ConsumeStarted{
	Group: &v1.Group{Incarnation: 1, Definition: &v1.GroupDefinition{AckTimeoutMs: 3_600_000}},
}}}

func TestAHandledEventIsOnlyAcknowledgedWhenItComesAgain(t *testing.T) {
	t.Parallel()
	delivered := &v1.ConsumeResponse{Item: &v1.ConsumeResponse_Deliveries{Deliveries: &v1.Deliveries{
		Deliveries: []*v1.Delivery{{Event: eventsAt(1)[0]}},
	}}}
	// Each stream gets the opening, new credit, and the acknowledgement. The first breaks when the handler has returned.
	opening := []any{consumeStarted, delivered, more}
	node := newMockNode(t, script{"Consume": {opening, codes.Unavailable, opening, more, refusal(v1.Reason_NOT_FOUND)}})
	var handled atomic.Int32
	worker := node.client(t, Options{}).Worker("b", "g", WorkerOptions{Create: &Group{}, Concurrency: 1})
	summary, err := worker.Run(t.Context(), func(context.Context, Work) error {
		handled.Add(1)
		return nil
	})
	testkit.Equal(t, ReasonOf(err), v1.Reason_NOT_FOUND)
	testkit.Equal(t, handled.Load(), 1)
	testkit.Equal(t, summary, Summary{Unconfirmed: 2})
	testkit.Equal(t, node.last("Consume").message.(*v1.ConsumeRequest).GetSettle().GetAck() != nil, true)
	opens := func(i int) *v1.ConsumeOpen { return node.requests("Consume")[i].message.(*v1.ConsumeRequest).GetOpen() }
	testkit.Equal(t, []bool{opens(0).Create != nil, opens(2).Create != nil}, []bool{true, false})
}

func TestAWorkerThatHasStartedOutlastsTheRequestTimeout(t *testing.T) {
	t.Parallel()
	var log testkit.Log
	node := newMockNode(t, script{"Consume": {consumeStarted, refusal(v1.Reason_NO_QUORUM)}})
	worker := node.client(t, Options{RequestTimeout: 3 * time.Second, Logger: log.Logger()}).Worker("b", "g", WorkerOptions{})
	working := testkit.Start(func() (Summary, error) { return worker.Run(t.Context(), nil) })
	testkit.Eventually(t, "the worker has warned", func() bool { return log.Count("waits for its cluster") > 0 })
	node.play(script{"Consume": {refusal(v1.Reason_NOT_FOUND)}})
	testkit.Equal(t, ReasonOf(testkit.ErrorOf(working())), v1.Reason_NOT_FOUND)
}

func TestTheReasonOfAFailureIsCutBetweenCharacters(t *testing.T) {
	testkit.Equal(t, verdictOf(errors.New(strings.Repeat("€", 200))).reason, strings.Repeat("€", 170))
}

func TestAWorkerAsksOnceForItsQueryAndWarnsOnceOfEachDifference(t *testing.T) {
	t.Parallel()
	differs := &v1.ConsumeResponse{Item: &v1.ConsumeResponse_Started{Started: &v1.ConsumeStarted{
		Group: consumeStarted.GetStarted().Group, Difference: new("another order"),
	}}}
	node := newMockNode(t, script{"Consume": {consumeStarted, differs, differs, refusal(v1.Reason_NOT_FOUND)}})
	var log testkit.Log
	client := node.client(t, Options{Logger: log.Logger()})
	run := func(options WorkerOptions) error {
		return testkit.ErrorOf(client.Worker("b", "g", options).Run(t.Context(), nil))
	}
	testkit.ErrorSays(t, run(WorkerOptions{ChangeQuery: true}), "needs Create")
	testkit.Equal(t, ReasonOf(run(WorkerOptions{Create: &Group{}, ChangeQuery: true})), v1.Reason_NOT_FOUND)
	changes := func(i int) bool {
		return node.requests("Consume")[i].message.(*v1.ConsumeRequest).GetOpen().ChangeQuery
	}
	testkit.Equal(t, []any{changes(0), changes(1), log.Count("another order")}, []any{true, false, 1})
}
