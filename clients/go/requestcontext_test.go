package tidemark

import (
	"context"
	"encoding/hex"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"tidemark/internal/testkit"
	v1 "tidemark/v1"
)

type contextVector struct {
	CorrelationID string `json:"correlation_id"`
	CausationID   string `json:"causation_id"`
	User          string
	Metadata      map[string]string
}

type eventVector struct {
	Attributes [][2]any
	Metadata   string
}

func (m *mockNode) lastSave() *v1.SaveEventsRequest {
	return m.last(saves).message.(*v1.SaveEventsStreamRequest).Save
}

func TestStampsCausesAndKeysAreAsInTheOtherLanguages(t *testing.T) {
	t.Parallel()
	vectors := testkit.Vectors[struct {
		Stamps []struct {
			Context        contextVector
			Event, Stamped eventVector
		}
		Causes []struct {
			eventVector
			Boundary string
			Position Position
			Context  contextVector
		}
		Keys []struct {
			Boundary, Group, Step, Key string
			Position                   Position
		}
	}](t, "context.json")
	testkit.Equal(t, min(len(vectors.Stamps), len(vectors.Causes), len(vectors.Keys)) > 0, true)
	node := newMockNode(t, script{saves: {written}})
	client := node.client(t, Options{})
	for _, v := range vectors.Stamps {
		metadata, attributes := append(make([]byte, 0, 256), v.Event.Metadata...), map[string]any{}
		for _, pair := range v.Event.Attributes {
			attributes[pair[0].(string)] = pair[1]
		}
		ctx := WithRequestContext(t.Context(), RequestContext(v.Context))
		testkit.Must(client.Save(ctx, "b", []NewEvent{{Type: "A", Metadata: metadata, Attributes: attributes}}))
		sent := node.lastSave().Events[0]
		got := eventVector{[][2]any{}, string(sent.Metadata)}
		for _, attribute := range sent.Attributes {
			got.Attributes = append(got.Attributes, [2]any{attribute.Key, attribute.GetText()})
		}
		testkit.Equal(t, got, v.Stamped)
		testkit.Equal(t, []any{string(metadata), len(attributes)}, []any{v.Event.Metadata, len(v.Event.Attributes)})
	}
	for _, v := range vectors.Causes {
		event := &Event{Position: v.Position, Metadata: []byte(v.Metadata), Attributes: map[string][]any{}}
		for _, pair := range v.Attributes {
			event.Attributes[pair[0].(string)] = append(event.Attributes[pair[0].(string)], pair[1])
		}
		testkit.Equal(t, CausedBy(v.Boundary, event), RequestContext(v.Context))
	}
	for _, v := range vectors.Keys {
		work := Work{&Event{Position: v.Position}, 1}
		ctx := client.Worker(v.Boundary, v.Group, WorkerOptions{}).handlerContext(t.Context(), work.Event)
		testkit.Equal(t, []string{work.Key(ctx, v.Step), work.Key(t.Context(), v.Step)}, []string{v.Key, ""})
	}
}

func TestWithoutARequestContextNothingIsAdded(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{saves: {written}})
	for _, ctx := range []context.Context{t.Context(), WithRequestContext(t.Context(), RequestContext{})} {
		testkit.Must(node.client(t, Options{}).Save(ctx, "b", paid, IdempotencyKey("k")))
		testkit.Equal(t, hex.EncodeToString(testkit.Must(proto.Marshal(node.lastSave()))), "0a0162120a1204506169641a027b7d22016b")
	}
}

func TestANestedRequestContextInheritsAndLeavesTheOuterOneAlone(t *testing.T) {
	t.Parallel()
	given := map[string]string{"a": "1", "b": "1"}
	outer := WithRequestContext(t.Context(), RequestContext{"r", "c", "anna", given})
	inner := WithRequestContext(outer, RequestContext{User: "bob", Metadata: map[string]string{"b": "2"}})
	clear(given)
	clear(RequestContextFrom(outer).Metadata)
	testkit.Equal(t, RequestContextFrom(inner), RequestContext{"r", "c", "bob", map[string]string{"a": "1", "b": "2"}})
	testkit.Equal(t, RequestContextFrom(outer), RequestContext{"r", "c", "anna", map[string]string{"a": "1", "b": "1"}})
}

func TestARetryKeepsItsRequestContextAndFindsTheResultOfAnEarlierRequest(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{
		saves: {codes.Unavailable, refusal(v1.Reason_UNAUTHENTICATED), refusal(v1.Reason_IDEMPOTENCY_KEY_REUSED)},
		"GetWriteResult": {
			codes.Unavailable, &v1.GetWriteResultResponse{Written: written, FingerprintMatches: true},
			&v1.GetWriteResultResponse{Written: written},
		},
	})
	_, err := node.client(t, Options{}).Save(WithRequestContext(t.Context(), RequestContext{User: "anna"}), "b", paid)
	unknown, first := testkit.ErrorAs[*OutcomeUnknownError](t, err), node.lastSave()
	testkit.Equal(t, first.Fingerprint, "context:ee391ab23ee4e742640442010613ffdd5c5297aad6d3600b0b26e4060ee66008")
	again := testkit.Must(unknown.Retry(WithRequestContext(t.Context(), RequestContext{User: "bob"})))
	testkit.Equal(t, []bool{again.AlreadyApplied, proto.Equal(node.lastSave(), first)}, []bool{true, true})
	testkit.Equal(t, ReasonOf(testkit.ErrorOf(unknown.Retry(t.Context()))), v1.Reason_IDEMPOTENCY_KEY_REUSED)
}

func TestATimeIsFoundAfterAnEmptyPage(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{
		"GetEvents": {
			&v1.GetEventsResponse{HasMore: true, NextPosition: Position{1, 5}.Proto()},
			&v1.GetEventsResponse{Events: []*v1.Event{{Position: Position{1, 2}.Proto()}}},
		},
		"GetLatestByCriteria": {&v1.GetLatestByCriteriaResponse{ContextPosition: Position{1, 2}.Proto()}},
	})
	model := Select(transfer{}).Latest()
	testkit.Must(model.StateAsOfTime(t.Context(), node.client(t, Options{}), "b", time.Now()))
	testkit.Equal(t, node.requests("GetEvents")[1].message.(*v1.GetEventsRequest).FromPosition.PreparePosition, 5)
	testkit.Equal(t, node.last("GetLatestByCriteria").message.(*v1.GetLatestByCriteriaRequest).UntilPosition.PreparePosition, 2)
}
