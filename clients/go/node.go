package tidemark

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	v1 "tidemark/v1"
)

// After a failure a node is avoided for firstAvoidance, and twice as long after each further one.
const (
	firstAvoidance = 250 * time.Millisecond
	maxAvoidance   = 10 * time.Second
)

// A node is one member as the client sees it: its connections, and whether it is worth trying. Each of its calls makes
// one attempt.
type node struct {
	pool
	limits atomic.Pointer[v1.Limits]

	saves, reads *streamSlot

	healthMu       sync.Mutex
	failures       int
	avoidedUntil   time.Time
	foreignCluster string
}

func newNode(client *Client, e endpoint) *node {
	return &node{
		pool:  pool{endpoint: e, client: client},
		saves: newStreamSlot(v1.EventStore_SaveEventsStream_FullMethodName, (*v1.SaveEventsStreamResponse)(nil)),
		reads: newStreamSlot(v1.Reads_GetEventsStream_FullMethodName, (*v1.GetEventsStreamResponse)(nil)),
	}
}

// A call is what all attempts at a method have in common.
type call struct {
	method  string
	bond    *bond
	headers []string // Names and values, alternating.
	options []grpc.CallOption
}

// marshalRequest comes before the first attempt, because gRPC reports a message that it cannot encode like a lost call.
func marshalRequest(request proto.Message) ([]byte, error) {
	encoded, err := proto.Marshal(request)
	if err != nil {
		return nil, invalidf("cannot encode the request: %v", err)
	}
	return encoded, nil
}

// encode returns a message that has the bytes of the request, and that gRPC can always encode.
func encode(request proto.Message) (proto.Message, error) {
	encoded, err := marshalRequest(request)
	raw := &emptypb.Empty{}
	raw.ProtoReflect().SetUnknown(encoded)
	return raw, err
}

// connect returns a route for the call. The caller must release its link.
func (n *node) connect(ctx context.Context, c call) (r route, err error) {
	var authorization string
	isLogIn := c.method == v1.Access_LogIn_FullMethodName
	if !isLogIn {
		authorization, err = n.client.authorizer.current(ctx, n)
	} else if !n.isPrivate {
		err = errPlainText(n.address)
	}
	if err != nil {
		return route{}, err
	}
	isForAnybody := isLogIn || c.method == v1.Access_GetCaller_FullMethodName
	if r, err = n.acquire(ctx, authorization, isForAnybody, n.client.options.ConnectTimeout); err != nil {
		return route{}, err
	}
	if err := c.bond.check(r.pin); err != nil {
		n.release(r.link)
		return route{}, err
	}
	return r, nil
}

func (n *node) unary(ctx context.Context, c call, request, response proto.Message) error {
	r, err := n.connect(ctx, c)
	if err != nil {
		return err
	}
	defer n.release(r.link)
	defer n.uploading(proto.Size(request))()
	return r.link.invoke(r.outgoing(ctx, c.headers...), c.method, request, response, c.options...)
}

func (n *node) clusterInfo(ctx context.Context) (*v1.GetClusterInfoResponse, error) {
	info := &v1.GetClusterInfoResponse{}
	_, err := n.client.identity.verify(n.endpoint, info, func(pin) error {
		return n.unary(ctx, call{method: v1.Cluster_GetClusterInfo_FullMethodName}, &v1.GetClusterInfoRequest{}, info)
	})
	return info, err
}

// noticeForeign takes note if the error says that the node belongs to another cluster.
func (n *node) noticeForeign(err *APIError) {
	reported, pinned := foreignIdentity(err), n.client.identity.current().text
	if reported == "" || strings.HasPrefix(reported, pinned) {
		return
	}
	// A new connection may lead to the right cluster again.
	n.retire()
	n.healthMu.Lock()
	isNews := reported != n.foreignCluster
	n.foreignCluster = reported
	n.healthMu.Unlock()
	if isNews {
		n.client.options.Logger.Warn("tidemark: a node is not used, because it belongs to another cluster",
			"node", n.address, "cluster", reported, "pinned", pinned)
	}
}

func (n *node) succeeded() {
	n.healthMu.Lock()
	defer n.healthMu.Unlock()
	n.failures, n.avoidedUntil = 0, time.Time{}
}

// failed counts once while the node is avoided, because thousands of calls fail together when a connection breaks.
func (n *node) failed() {
	n.healthMu.Lock()
	defer n.healthMu.Unlock()
	if now := time.Now(); !now.Before(n.avoidedUntil) {
		n.failures++
		n.avoidedUntil = now.Add(backoff(n.failures, firstAvoidance, maxAvoidance))
	}
}

func (n *node) isAvoided() bool {
	n.healthMu.Lock()
	defer n.healthMu.Unlock()
	return time.Now().Before(n.avoidedUntil)
}
