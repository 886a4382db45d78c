package tidemark

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "tidemark/v1"
)

const (
	// A stream without requests ends after this time, or up to twice as long, so that it holds no place at the node.
	sharedStreamIdle = 500 * time.Millisecond
	// To a proxy all requests of a stream are one body, and nginx cuts that at 1 MiB by default.
	maxBodyBytes = 1_000_000
	// At most this much goes with each request.
	envelopeBytes     = 32
	maxSmallReadBytes = 4096
)

// A sharedStream carries all saves to one node, or all small reads. A call for each would cost more processor time at both
// ends.
type sharedStream struct {
	*stream
	slot    *streamSlot
	hasWork signal

	mu        sync.Mutex
	queue     []proto.Message
	waiting   map[uint64]chan<- sharedResult
	lastID    uint64
	bodyBytes int
	isRetired bool // It takes no further requests.
}

// A streamSlot has the current stream of one method.
type streamSlot struct {
	atomic.Pointer[sharedStream]
	method   string
	response sharedResponse // Stands for the type.
	opening  chan struct{}  // A lock that a context can give up.
}

func newStreamSlot(method string, response sharedResponse) *streamSlot {
	return &streamSlot{method: method, response: response, opening: make(chan struct{}, 1)}
}

type sharedResponse interface {
	proto.Message
	GetRequestId() uint64
	GetError() *v1.Error
}

type sharedResult struct {
	response sharedResponse
	err      error
}

// A pendingRequest is one attempt.
type pendingRequest struct {
	slot    *streamSlot
	request proto.Message
	id      *uint64 // In the request.
	bytes   int
	result  chan sharedResult
}

// save makes one attempt, whose deadline is that of ctx.
func (n *node) save(ctx context.Context, b *bond, save *v1.SaveEventsRequest) (*v1.WriteResult, error) {
	request := &v1.SaveEventsStreamRequest{Save: save, TimeoutMs: timeoutOf(ctx)}
	response, err := n.share(ctx, b, n.saves, request, &request.RequestId)
	if err != nil {
		return nil, err
	}
	if written := response.(*v1.SaveEventsStreamResponse).GetWritten(); written != nil {
		return written, nil
	}
	return nil, broken(lost, "the node has sent a response without a result")
}

// readOnStream returns a response that may be nil. Unless that has the wanted result, the caller makes a call.
func (c *Client) readOnStream(ctx context.Context, b *bond, read *v1.GetEventsStreamRequest) (*v1.GetEventsStreamResponse, error) {
	if encoded, err := marshalRequest(read); err != nil || len(encoded) > maxSmallReadBytes {
		return nil, err
	}
	var response sharedResponse
	err := c.newAttempts(ctx).repeat(ctx, func(ctx context.Context, n *node) (err error) {
		request := &v1.GetEventsStreamRequest{Read: read.Read, Latest: read.Latest, WriteResult: read.WriteResult, TimeoutMs: timeoutOf(ctx)}
		response, err = n.share(ctx, b, n.reads, request, &request.RequestId)
		return err
	})
	if refusal, ok := err.(*APIError); ok && !isAboutCaller(refusal.Reason) {
		// A proxy may refuse only the stream.
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	b.isFixed = true
	return response.(*v1.GetEventsStreamResponse), nil
}

func timeoutOf(ctx context.Context) uint32 {
	deadline, _ := ctx.Deadline()
	return uint32(min(max(milliseconds(time.Until(deadline)), 1), math.MaxUint32))
}

func (n *node) share(ctx context.Context, b *bond, slot *streamSlot, request proto.Message, id *uint64) (sharedResponse, error) {
	p := pendingRequest{slot, request, id, proto.Size(request) + envelopeBytes, make(chan sharedResult, 1)}
	defer n.uploading(p.bytes)()
	s, err := n.addToOpenStream(ctx, b, p)
	if s == nil && err == nil {
		s, err = n.addToNewStream(ctx, b, p)
	}
	if err != nil {
		return nil, err
	}
	select {
	case result := <-p.result:
		return result.response, result.err
	case <-ctx.Done():
		s.take(*p.id)
		return nil, noResponse(lost)
	}
}

// addToOpenStream returns nil if the request needs a new stream.
func (n *node) addToOpenStream(ctx context.Context, b *bond, p pendingRequest) (*sharedStream, error) {
	authorization, err := n.client.authorizer.current(ctx, n)
	// New credentials need a new stream: the node ends this one when its own expire.
	s := p.slot.Load()
	if err != nil || s == nil || s.authorization != authorization || !n.isUsable(s.route) {
		return nil, err
	}
	if err := b.check(s.pin); err != nil || !s.add(p) {
		return nil, err
	}
	return s, nil
}

// addToNewStream lets one of many concurrent requests open the stream for all.
func (n *node) addToNewStream(ctx context.Context, b *bond, p pendingRequest) (*sharedStream, error) {
	ctx, cancel := context.WithTimeout(ctx, n.client.options.ConnectTimeout)
	defer cancel()
	select {
	case p.slot.opening <- struct{}{}:
		defer func() { <-p.slot.opening }()
	case <-ctx.Done():
		return nil, noResponse(notSent)
	}
	if s, err := n.addToOpenStream(ctx, b, p); s != nil || err != nil {
		return s, err
	}
	r, err := n.connect(ctx, call{bond: b})
	if err != nil {
		return nil, err
	}
	s := &sharedStream{stream: n.newStream(n.client.lifetime, r), slot: p.slot, hasWork: newSignal(), waiting: map[uint64]chan<- sharedResult{}}
	s.add(p)
	if former := p.slot.Swap(s); former != nil {
		former.retire()
	}
	go s.run()
	return s, nil
}

// add always accepts the first request of a stream.
func (s *sharedStream) add(p pendingRequest) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isRetired || s.lastID > 0 && s.bodyBytes+p.bytes > maxBodyBytes {
		return false
	}
	s.lastID++
	s.bodyBytes += p.bytes
	*p.id = s.lastID
	s.queue = append(s.queue, p.request)
	s.waiting[s.lastID] = p.result
	s.hasWork.notify()
	return true
}

// take returns nil if nobody waits for this request.
func (s *sharedStream) take(id uint64) chan<- sharedResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	result := s.waiting[id]
	delete(s.waiting, id)
	return result
}

// retire lets the node respond to the requests that it has, and then end the stream.
func (s *sharedStream) retire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isRetired = true
	s.hasWork.notify()
}

func (s *sharedStream) run() {
	defer s.close()
	go s.endWhenIdle()
	err := s.start(bidirectional, call{method: s.slot.method})
	if err == nil {
		go s.send()
		err = s.dispatch()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isRetired, s.queue = true, nil
	for _, result := range s.waiting {
		result <- sharedResult{err: err}
	}
	clear(s.waiting)
}

// send has a goroutine of its own, because flow control may block it for longer than a request waits.
func (s *sharedStream) send() {
	for {
		select {
		case <-s.hasWork:
		case <-s.ctx.Done():
			return
		}
		s.mu.Lock()
		queue, isRetired := s.queue, s.isRetired
		s.queue = nil
		s.mu.Unlock()
		for _, request := range queue {
			if s.SendMsg(request) != nil {
				return // dispatch learns why.
			}
		}
		if isRetired {
			_ = s.CloseSend()
			return
		}
	}
}

// dispatch returns what the end of the stream means for the requests that still wait.
func (s *sharedStream) dispatch() error {
	for {
		response := s.slot.response.ProtoReflect().New().Interface().(sharedResponse)
		if f := s.next(response); f != nil {
			// Only a node that refuses the stream as such has looked at no save.
			if headers, _ := s.Header(); headers != nil && s.slot == s.node.saves {
				return &failure{lost, f.err}
			}
			return f
		}
		switch result := s.take(response.GetRequestId()); {
		case result == nil:
		case response.GetError() != nil:
			result <- sharedResult{err: failureOf(apiError(response.GetError()))}
		default:
			result <- sharedResult{response: response}
		}
	}
}

func (s *sharedStream) endWhenIdle() {
	for seenID := uint64(0); s.ctx.Err() == nil; {
		s.node.client.sleep(s.ctx, sharedStreamIdle)
		s.mu.Lock()
		if len(s.waiting) == 0 && seenID == s.lastID {
			s.isRetired = true
			s.cancel(nil)
		}
		seenID = s.lastID
		s.mu.Unlock()
	}
}
