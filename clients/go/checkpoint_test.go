package tidemark

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"

	"tidemark/internal/testkit"
	v1 "tidemark/v1"
)

func TestACheckpointGoesOnOrIsRefusedAsInTheOtherLanguages(t *testing.T) {
	vectors := testkit.Vectors[struct {
		Incarnation int
		Cluster     string `json:"cluster_identity"`
		Ancestors   []*v1.Ancestor
		Cases       []struct {
			What, Checkpoint, Boundary, Error string
			After, Applied                    Position
			Cut                               *Position
			Last                              Position `json:"last_position"`
		}
	}](t, "checkpoints.json")
	testkit.Equal(t, len(vectors.Cases) > 0, true)
	for _, vector := range vectors.Cases {
		t.Run(vector.What, func(t *testing.T) {
			h := history{vector.Boundary, fmt.Sprint(vectors.Incarnation), vectors.Cluster, *cmp.Or(vector.Cut, &Nothing), vectors.Ancestors}
			c, err := parseCheckpoint(vector.Checkpoint, "p")
			if err == nil {
				c, err = h.adopt(c, "p")
			}
			switch vector.Error {
			case "":
				testkit.NoError(t, err)
				testkit.Equal(t, []any{c.position, c.applied, c.cluster}, []any{vector.After, vector.Applied, vectors.Cluster})
				testkit.Equal(t, testkit.Must(parseCheckpoint(c.String(), "p")), c)
			case "history_lost":
				testkit.Equal(t, PositionFromProto(testkit.ErrorAs[*APIError](t, err).Detail.GetHistoryLost().GetLastPosition()), vector.Last)
			default:
				testkit.ErrorIs(t, err, ErrOtherLog)
				testkit.ErrorSays(t, err, map[string]string{"other_boundary": "depot and not of shop"}[vector.Error])
				testkit.Equal(t, ReasonOf(err), v1.Reason_REASON_UNSPECIFIED)
			}
		})
	}
}

type transfer struct{}

func (transfer) EventType() string { return "Transfer" }

// A memoryStore records the batches of a projection.
type memoryStore struct {
	mu         sync.Mutex
	checkpoint string
	batches    []string
}

func (s *memoryStore) Checkpoint(context.Context, string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.checkpoint, nil
}

func (s *memoryStore) Update(_ context.Context, _ string, change func(*memoryStore, string) (string, error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, err := change(s, s.checkpoint)
	if err == nil {
		s.checkpoint = next
	}
	return err
}

// transfers has one event for each letter, which is its write id.
func transfers(first int64, writes string) (events []*v1.Event) {
	for i, write := range writes {
		events = append(events, &v1.Event{EventType: "Transfer", Data: []byte("{}"), Position: at(first + int64(i)), WriteId: string(write)})
	}
	return events
}

func transferBatch(first int64, writes string, hasMore bool) *subscribed {
	return &subscribed{Item: &v1.CatchUpSubscribeToEventsResponse_Events{Events: &v1.EventBatch{Events: transfers(first, writes), HasMore: &hasMore}}}
}

// project runs a projection until its node refuses it.
func project(t *testing.T, store *memoryStore, given script) (*mockNode, error) {
	node := newMockNode(t, script{
		"GetServerInfo":  {&v1.GetServerInfoResponse{ClusterIdentity: "cc"}},
		"GetBoundary":    {&v1.GetBoundaryResponse{Boundary: &v1.Boundary{Incarnation: 7}}},
		"CommitPosition": {&v1.CommitPositionResponse{}},
	})
	node.play(given)
	p := Projection[transfer, *memoryStore]{Client: node.client(t, Options{}), Boundary: "b", Name: "p", Events: Select(transfer{}), Store: store}
	p.Apply = func(_ context.Context, s *memoryStore, batch []Decoded[transfer]) error {
		var writes string
		for _, event := range batch {
			writes += event.Stored.WriteID
		}
		s.batches = append(s.batches, writes)
		return nil
	}
	return node, p.Run(t.Context())
}

func TestAProjectionHoldsASaveBackUntilItIsWhole(t *testing.T) {
	t.Parallel()
	heartbeat := &subscribed{Item: &v1.CatchUpSubscribeToEventsResponse_Heartbeat{Heartbeat: &v1.Heartbeat{Position: at(9)}}}
	var store memoryStore
	node, err := project(t, &store, script{subscribe: {
		[]any{started(0), transferBatch(1, "aab", true), transferBatch(4, "b", true), codes.Unavailable},
		[]any{started(4), transferBatch(5, "bc", false), transferBatch(7, "dee", true), heartbeat, refusal(v1.Reason_BOUNDARY_DELETED)},
	}})
	testkit.Equal(t, ReasonOf(err), v1.Reason_BOUNDARY_DELETED)
	testkit.Equal(t, store.batches, []string{"aa", "bbbc", "d"})
	testkit.Equal(t, testkit.Must(parseCheckpoint(store.checkpoint, "p")).position, Position{1, 7})
	testkit.Equal(t, PositionFromProto(node.last("CommitPosition").message.(*v1.CommitPositionRequest).Position), Position{1, 7})
}

func TestASaveIsWholeOnceTheSubscriptionHasCaughtUp(t *testing.T) {
	t.Parallel()
	caughtUp := &subscribed{Item: &v1.CatchUpSubscribeToEventsResponse_CaughtUp{CaughtUp: &v1.CaughtUp{Position: at(3)}}}
	var store memoryStore
	_, _ = project(t, &store, script{subscribe: {
		[]any{started(0), transferBatch(1, "ab", true), transferBatch(3, "b", true), caughtUp, refusal(v1.Reason_BOUNDARY_DELETED)},
	}})
	testkit.Equal(t, store.batches, []string{"a", "bb"})
}

func TestAProjectionGoesOnInTheClusterThatARestoreHasMade(t *testing.T) {
	t.Parallel()
	restored := &v1.GetServerInfoResponse{ClusterIdentity: "cc", Ancestors: []*v1.Ancestor{{ClusterIdentity: "aa", ClockMs: 1, LastEventId: 5}}}
	given := script{"GetServerInfo": {restored}, subscribe: {[]any{started(4), refusal(v1.Reason_HISTORY_LOST)}}}
	store := &memoryStore{checkpoint: "1/9 7@aa 1/9 1/4  b"}
	node, err := project(t, store, given)
	testkit.Equal(t, ReasonOf(err), v1.Reason_HISTORY_LOST)
	testkit.Equal(t, PositionFromProto(node.last(subscribe).message.(*v1.CatchUpSubscribeToEventsRequest).AfterPosition), Position{1, 4})
	testkit.Equal(t, store.checkpoint[:17], "1/4 7@cc 1/4 1/4 ")
}
