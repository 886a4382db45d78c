package tidemark

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"uuid"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"tidemark/internal/testkit"
	v1 "tidemark/v1"
)

func startSave(ctx context.Context, client *Client) func() (Written, error) {
	return testkit.Start(func() (Written, error) { return client.Save(ctx, "b", paid) })
}

func TestAllAttemptsHaveOneKeyAndFullDisksDoNotHideAnEarlierOne(t *testing.T) {
	t.Parallel()
	full := refusal(v1.Reason_LIMIT_EXCEEDED)
	full.Detail = &v1.Error_LimitExceeded{LimitExceeded: &v1.LimitExceeded{Limit: "min_free_bytes", Kind: v1.LimitKind_LIMIT_KIND_QUEUE}}
	node := newMockNode(t, script{saves: {codes.Unavailable, full, written, full}})
	client := node.client(t, Options{})
	testkit.Equal(t, testkit.Must(client.Save(t.Context(), "b", paid)).WriteID, "w")
	_, err := client.Save(t.Context(), "b", paid)
	testkit.Equal(t, testkit.ErrorAs[*APIError](t, err).Detail.GetLimitExceeded().Limit, "min_free_bytes")

	keys := node.keys()
	testkit.Equal(t, []bool{keys[1] == keys[0], keys[2] == keys[0], keys[3] == keys[0]}, []bool{true, true, false})
	testkit.Equal(t, uuid.MustParse(keys[0])[6]>>4, 7)
	testkit.Equal(t, strings.Fields(node.last(saves).headers.Get("user-agent")[0])[0], "tidemark-go/"+Version)
}

func TestAnUnknownOutcomeDoesNotLookLikeARefusal(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{saves: {codes.Unavailable, refusal(v1.Reason_UNAUTHENTICATED)}})
	_, err := node.client(t, Options{}).Save(t.Context(), "b", paid)
	unknown := testkit.ErrorAs[*OutcomeUnknownError](t, err)
	testkit.Equal(t, unknown.Key, node.keys()[0])
	testkit.Equal(t, ReasonOf(unknown.Cause), v1.Reason_UNAUTHENTICATED)
	testkit.Equal(t, errors.As(err, new(*APIError)), false)
	testkit.ErrorAs[*OutcomeUnknownError](t, testkit.ErrorOf(unknown.Retry(t.Context())))
}

func TestARefusalByAProxyLeavesAnEarlierAttemptUnknown(t *testing.T) {
	t.Parallel()
	withoutReason := &v1.Error{Code: int32(codes.PermissionDenied)}
	node := newMockNode(t, script{saves: {codes.Unavailable, withoutReason, written}})
	testkit.ErrorAs[*OutcomeUnknownError](t, testkit.ErrorOf(node.client(t, Options{}).Save(t.Context(), "b", paid)))
}

func TestARefusalThatEndsAnAcceptedStreamSaysNothingAboutItsSaves(t *testing.T) {
	t.Parallel()
	denied := refusal(v1.Reason_PERMISSION_DENIED)
	node := newMockNode(t, script{saves: {statusOf(codes.PermissionDenied, denied), denied}})
	testkit.ErrorAs[*OutcomeUnknownError](t, testkit.ErrorOf(node.client(t, Options{}).Save(t.Context(), "b", paid)))
}

func TestACancelledSaveIsUnknownAndItsRetryHasTheSameBytes(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{saves: {more, written}})
	client, data := node.client(t, Options{MaxInFlight: 1}), []byte(`{"n":1}`)
	ctx, cancel := context.WithCancel(t.Context())
	saving := testkit.Start(func() (Written, error) {
		return client.Save(ctx, "b", []NewEvent{{Type: "A", Data: data}}, Observe(EventType("A").LatestAt(Nothing)))
	})
	node.waitForRequests(t, saves, 1)
	cancel()
	_, err := saving()
	testkit.ErrorIs(t, err, context.Canceled)
	clear(data)
	testkit.Equal(t, testkit.Must(testkit.ErrorAs[*OutcomeUnknownError](t, err).Retry(t.Context())).WriteID, "w")
	save := func(i int) proto.Message { return node.requests(saves)[i].message.(*v1.SaveEventsStreamRequest).Save }
	testkit.Equal(t, proto.Equal(save(0), save(1)), true)
}

func TestASaveThatWasNotSentIsNeverUnknown(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{saves: {silent}})
	client := node.client(t, Options{MaxInFlight: 1})
	sent := startSave(t.Context(), client)
	node.waitForRequests(t, saves, 1)
	waiting := startSave(t.Context(), client)

	hasty, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := client.Save(hasty, "b", paid)
	testkit.ErrorAs[*UnavailableError](t, err)
	testkit.ErrorIs(t, err, context.DeadlineExceeded)

	client.Close()
	testkit.ErrorAs[*OutcomeUnknownError](t, testkit.ErrorOf(sent()))
	testkit.Equal(t, testkit.ErrorOf(waiting()), ErrClosed)
	testkit.Equal(t, len(node.keys()), 1)
}

func TestAnInvalidSaveIsRefusedBeforeItIsSent(t *testing.T) {
	t.Parallel()
	limits := &v1.GetServerInfoResponse{Limits: &v1.Limits{MaxEventBytes: 20_000}}
	node := newMockNode(t, script{"GetServerInfo": {limits}})
	client := node.client(t, Options{})
	for said, event := range map[string]NewEvent{
		"max_event_bytes is 20000, but the request has 20001": {Data: make([]byte, 20_001)},

		"cannot encode the request":  {Type: "\xff"},
		"cannot encode the data":     {Data: func() {}},
		"cannot encode the metadata": {Metadata: make(chan int)},
		"export its fields":          {Data: struct{ seat int }{4}},
		"kind float64":               {Attributes: map[string]any{"a": []any{1, 1.5}}},
		"kind uint64":                {Attributes: map[string]any{"a": uint64(1 << 63)}},
		"kind invalid":               {Attributes: map[string]any{"a": nil}},
		"may be negative":            {Delay: -1},
		"both Delay and DeliverAt":   {Delay: 1, DeliverAt: time.Now()},
		"zero Query":                 {FireIf: []Observation{{}}},
	} {
		_, err := client.Save(t.Context(), "b", []NewEvent{event})
		testkit.ErrorSays(t, testkit.ErrorAs[*APIError](t, err), said)
	}
	testkit.ErrorSays(t, testkit.ErrorOf(client.Save(t.Context(), "b", paid, IdempotencyKey(""))), "key is empty")
	testkit.Equal(t, len(node.keys()), 0)
}

func TestNoStreamOfSavesReachesTheBodyLimitOfNginx(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{saves: {written}})
	client := node.client(t, Options{})
	var saving []func() (Written, error)
	for range 250 {
		saving = append(saving, testkit.Start(func() (Written, error) {
			return client.Save(t.Context(), "b", []NewEvent{{Data: make([]byte, 10_000)}})
		}))
	}
	for _, wait := range saving {
		testkit.Must(wait())
	}
	bodies := map[grpc.ServerStream]int{}
	for _, request := range node.requests(saves) {
		if bodies[request.stream] += 5 + proto.Size(request.message); bodies[request.stream] >= 1<<20 {
			t.Fatalf("a stream has carried %d bytes", bodies[request.stream])
		}
	}
	if len(bodies) > 100 {
		t.Errorf("the saves have used %d streams, but should share them", len(bodies))
	}
}

func TestAnIdleStreamOfSavesEnds(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{saves: {written}})
	client := node.client(t, Options{})
	testkit.Must(client.Save(t.Context(), "b", paid))
	node.waitForEnd(t, saves)
	testkit.Must(client.Save(t.Context(), "b", paid))
}

func TestARefusedTokenFileIsReadAgainOnce(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "token")
	testkit.NoError(t, os.WriteFile(file, []byte("old"), 0o600))
	node := newMockNode(t, script{saves: {written, refusal(v1.Reason_UNAUTHENTICATED)}})
	client := node.client(t, Options{Credentials: TokenFile(file)})
	testkit.Must(client.Save(t.Context(), "b", paid))
	testkit.NoError(t, os.WriteFile(file, []byte("\ufeff new\r\n"), 0o600))
	testkit.Equal(t, ReasonOf(testkit.ErrorOf(client.Save(t.Context(), "b", paid))), v1.Reason_UNAUTHENTICATED)
	testkit.Equal(t, len(node.keys()), 3)
	testkit.Equal(t, node.last(saves).headers.Get("authorization"), []string{"Bearer new"})
}

func TestTheMetadataOfAContextDoesNotReachTheNode(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{"CountEvents": {&v1.CountEventsResponse{}}})
	ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "for another server")
	testkit.Must(node.client(t, Options{}).Head(ctx, "b"))
	testkit.Equal(t, node.last("CountEvents").headers.Get("authorization"), nil)
}
