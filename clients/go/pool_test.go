package tidemark

import (
	"runtime"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"tidemark/internal/testkit"
	v1 "tidemark/v1"
)

const subscribe = "CatchUpSubscribeToEvents"

func TestASilentNodeIsLeftBeforeTheAttemptTimesOut(t *testing.T) {
	t.Parallel()
	mute, other := newMockNode(t, script{saves: {silent}, "Ping": {silent}}), newMockNode(t, script{saves: {written}})
	client := mute.client(t, Options{Addresses: []string{other.address}, AttemptTimeout: time.Hour})
	testkit.Must(client.Save(t.Context(), "b", paid))
	testkit.Equal(t, client.CurrentAddress(), other.address)
	testkit.Equal(t, mute.keys(), other.keys())
}

func TestASlowNodeThatAnswersPingsIsKept(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]grpc.ServerOption{"with room": nil, "full": {grpc.MaxConcurrentStreams(1)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := newMockNode(t, script{saves: {silent}}, options...)
			startSave(t.Context(), node.client(t, Options{AttemptTimeout: time.Hour}))
			node.waitForRequests(t, "Ping", 4)
			testkit.Equal(t, len(node.keys()), 1)
		})
	}
}

func TestFurtherConnectionsServeStreamsAboveTheLimitAndThenEnd(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{subscribe: {[]any{started(1), batch(2), silent}}}, grpc.MaxConcurrentStreams(3))
	client := node.client(t, Options{})
	var all []*Subscription
	for range 5 {
		all = append(all, client.Subscribe("b", SubscribeOptions{}))
		testkit.Must(all[len(all)-1].Receive(t.Context()))
	}
	connections := map[string]bool{}
	for _, request := range node.requests(subscribe) {
		from, _ := peer.FromContext(request.stream.Context())
		connections[from.Addr.String()] = true
	}
	testkit.Equal(t, len(connections), 3)

	for _, subscription := range all {
		subscription.Close()
	}
	n := client.topology.preferred.Load()
	testkit.Eventually(t, "one connection is left", func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return len(n.links) == 1
	})
}

func TestConnectSaysWhichAddressHasFailed(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{"GetServerInfo": {silent}})
	_, err := Connect(t.Context(), Options{Addresses: []string{node.address}, RequestTimeout: time.Second})
	testkit.ErrorSays(t, testkit.ErrorAs[*UnavailableError](t, err), node.address+": the node did not respond in time")
}

func TestAPasswordIsNotSentOverAPublicConnection(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, nil)
	client := node.client(t, Options{})
	client.topology.preferred.Load().isPrivate = false
	_, err := v1.NewAccessClient(client.Conn()).LogIn(t.Context(), &v1.LogInRequest{User: "anna", Password: "secret"})
	testkit.ErrorSays(t, err, "in plain text")
	testkit.Equal(t, len(node.requests("LogIn")), 0)
}

// Not parallel, because it looks at all goroutines.
func TestCloseLeavesNoGoroutine(t *testing.T) {
	node := newMockNode(t, script{saves: {silent}, subscribe: {silent}, "Consume": {[]any{consumeStarted, silent}}})
	client := newTestClient(t, Options{Addresses: []string{node.address}})
	saving := startSave(t.Context(), client)
	receiving := testkit.Start(func() (Item, error) { return client.Subscribe("b", SubscribeOptions{}).Receive(t.Context()) })
	working := testkit.Start(func() (Summary, error) { return client.Worker("b", "g", WorkerOptions{}).Run(t.Context(), nil) })
	for _, method := range []string{saves, subscribe, "Consume"} {
		node.waitForRequests(t, method, 1)
	}
	client.Close()
	testkit.ErrorAs[*OutcomeUnknownError](t, testkit.ErrorOf(saving()))
	testkit.ErrorIs(t, testkit.ErrorOf(receiving()), ErrClosed)
	testkit.ErrorIs(t, testkit.ErrorOf(working()), ErrClosed)
	testkit.Eventually(t, "all goroutines of the client have ended", func() bool {
		buffer := make([]byte, 1<<22)
		stacks := string(buffer[:runtime.Stack(buffer, true)])
		return !strings.Contains(stacks, "tidemark.(*") && !strings.Contains(stacks, "http2Client")
	})
}
