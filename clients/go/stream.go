package tidemark

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// A stream that has stayed open for this long has worked, even if it had nothing to say.
const workedAfter = time.Second

// More than the responses to pings take during the timeout of a message.
const minArrivingBytes = 16 << 10

var (
	serverStreaming = &grpc.StreamDesc{ServerStreams: true}
	bidirectional   = &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}
)

// A stream is one streaming call at one node. It has no deadline, which would end the whole stream. One goroutine
// receives from it and closes it.
type stream struct {
	grpc.ClientStream
	route
	node   *node
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// openStream sends the first request before the deadline. The stream ends with ctx.
func (n *node) openStream(ctx context.Context, deadline time.Time, kind *grpc.StreamDesc, c call, request proto.Message) (*stream, error) {
	encoded, err := encode(request)
	if err != nil {
		return nil, err
	}
	connecting, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	r, err := n.connect(connecting, c)
	if err != nil {
		return nil, err
	}
	s := n.newStream(ctx, r)
	defer s.expireAfter(time.Until(deadline)).Stop()
	if err := s.start(kind, c); err != nil {
		s.close()
		return nil, err
	}
	// If this fails, receive says why.
	_ = s.SendMsg(encoded)
	return s, nil
}

// newStream takes over the reservation of the route.
func (n *node) newStream(ctx context.Context, r route) *stream {
	s := &stream{route: r, node: n}
	s.ctx, s.cancel = context.WithCancelCause(withoutDeadline{ctx})
	return s
}

// withoutDeadline is cancelled with its context, but hides the deadline from gRPC and so from the node.
type withoutDeadline struct{ context.Context }

func (withoutDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }

func (s *stream) start(kind *grpc.StreamDesc, c call) (err error) {
	if s.ClientStream, err = s.link.conn.NewStream(s.outgoing(s.ctx, c.headers...), kind, c.method); err != nil {
		return grpcFailure(err).beforeSending()
	}
	return nil
}

func (s *stream) expireAfter(timeout time.Duration) *time.Timer {
	return time.AfterFunc(timeout, func() { s.cancel(noResponse(lost)) })
}

// expireUnlessArriving grants the timeout anew while a message may be arriving. gRPC hides which stream the bytes of a
// link are for, so that ends after as many bytes as the largest message has.
func (s *stream) expireUnlessArriving(timeout time.Duration) (stop func()) {
	var mu sync.Mutex
	var timer *time.Timer
	isStopped := false
	first := s.link.received.Load()
	seen := first
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(timeout, func() {
		mu.Lock()
		defer mu.Unlock()
		received := s.link.received.Load()
		isArriving := received-seen >= minArrivingBytes && received-first < int64(s.node.client.options.MaxMessageBytes)
		seen = received
		switch {
		case isStopped:
		case isArriving:
			timer.Reset(timeout)
		default:
			s.cancel(noResponse(lost))
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		isStopped = true
		timer.Stop()
	}
}

// receive ends the stream if no message arrives in time.
func (s *stream) receive(message proto.Message, timeout time.Duration) error {
	defer s.expireUnlessArriving(timeout)()
	if f := s.next(message); f != nil {
		return f
	}
	return nil
}

func (s *stream) next(message proto.Message) *failure {
	err := s.RecvMsg(message)
	if err == nil {
		s.link.heard.Add(1)
		return nil
	}
	if f, ok := asFailure(context.Cause(s.ctx)); ok {
		return f
	}
	return grpcFailure(err)
}

// close returns when the reset is queued, so the node sees it before any later call on the same connection.
func (s *stream) close() {
	s.cancel(nil)
	for s.ClientStream != nil && s.RecvMsg(&emptypb.Empty{}) == nil {
	}
	s.node.release(s.link)
}

// hasWorked decides whether a stream gets new attempts. One that ends right after each start must use its attempts up.
func hasWorked(startedAt time.Time) bool {
	return !startedAt.IsZero() && time.Since(startedAt) >= workedAfter
}
