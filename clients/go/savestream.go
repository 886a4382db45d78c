package tidemark

import (
	"context"
	"math"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "tidemark/v1"
)

const (
	// A stream without saves ends after this time, or up to twice as long, so that it holds no place at the node.
	saveStreamIdle = 500 * time.Millisecond
	// To a proxy all saves of a stream are one body, and nginx cuts that at 1 MiB by default.
	maxBodyBytes = 1_000_000
	// At most this much goes with each save.
	envelopeBytes = 32
)

// A saveStream carries all saves to one node. A call for each save would cost more processor time at both ends.
type saveStream struct {
	*stream
	hasWork signal

	mu        sync.Mutex
	queue     []*v1.SaveEventsStreamRequest
	waiting   map[uint64]chan<- saveResult
	lastID    uint64
	bodyBytes int
	isRetired bool // It takes no further saves.
}

type saveResult struct {
	written *v1.WriteResult
	err     error
}

// A pendingSave is one attempt of a save.
type pendingSave struct {
	request *v1.SaveEventsStreamRequest
	bytes   int
	result  chan saveResult
}

// save makes one attempt, whose deadline is that of ctx.
func (n *node) save(ctx context.Context, b *bond, save *v1.SaveEventsRequest) (*v1.WriteResult, error) {
	deadline, _ := ctx.Deadline()
	timeout := uint32(min(max(milliseconds(time.Until(deadline)), 1), math.MaxUint32))
	p := pendingSave{
		request: &v1.SaveEventsStreamRequest{Save: save, TimeoutMs: timeout},
		bytes:   proto.Size(save) + envelopeBytes,
		result:  make(chan saveResult, 1),
	}
	s, err := n.addToOpenStream(ctx, b, p)
	if s == nil && err == nil {
		s, err = n.addToNewStream(ctx, b, p)
	}
	if err != nil {
		return nil, err
	}
	select {
	case result := <-p.result:
		return result.written, result.err
	case <-ctx.Done():
		s.take(p.request.RequestId)
		return nil, noResponse(lost)
	}
}

// addToOpenStream returns nil if the save needs a new stream.
func (n *node) addToOpenStream(ctx context.Context, b *bond, p pendingSave) (*saveStream, error) {
	authorization, err := n.client.authorizer.current(ctx, n)
	// New credentials need a new stream: the node ends this one when its own expire.
	s := n.saves.Load()
	if err != nil || s == nil || s.authorization != authorization || !n.isUsable(s.route) {
		return nil, err
	}
	if err := b.check(s.pin); err != nil || !s.add(p) {
		return nil, err
	}
	return s, nil
}

// addToNewStream lets one of many concurrent saves open the stream for all.
func (n *node) addToNewStream(ctx context.Context, b *bond, p pendingSave) (*saveStream, error) {
	ctx, cancel := context.WithTimeout(ctx, n.client.options.ConnectTimeout)
	defer cancel()
	select {
	case n.openingSaves <- struct{}{}:
		defer func() { <-n.openingSaves }()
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
	s := &saveStream{stream: n.newStream(n.client.lifetime, r), hasWork: newSignal(), waiting: map[uint64]chan<- saveResult{}}
	s.add(p)
	if former := n.saves.Swap(s); former != nil {
		former.retire()
	}
	go s.run()
	return s, nil
}

// add always accepts the first save of a stream.
func (s *saveStream) add(p pendingSave) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isRetired || s.lastID > 0 && s.bodyBytes+p.bytes > maxBodyBytes {
		return false
	}
	s.lastID++
	s.bodyBytes += p.bytes
	p.request.RequestId = s.lastID
	s.queue = append(s.queue, p.request)
	s.waiting[s.lastID] = p.result
	s.hasWork.notify()
	return true
}

// take returns nil if nobody waits for this request.
func (s *saveStream) take(id uint64) chan<- saveResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	result := s.waiting[id]
	delete(s.waiting, id)
	return result
}

// retire lets the node respond to the saves that it has, and then end the stream.
func (s *saveStream) retire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isRetired = true
	s.hasWork.notify()
}

func (s *saveStream) run() {
	defer s.close()
	go s.endWhenIdle()
	err := s.start(bidirectional, call{method: v1.EventStore_SaveEventsStream_FullMethodName})
	if err == nil {
		go s.send()
		err = s.dispatch()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isRetired, s.queue = true, nil
	for _, result := range s.waiting {
		result <- saveResult{err: err}
	}
	clear(s.waiting)
}

// send has a goroutine of its own, because flow control may block it for longer than a save waits.
func (s *saveStream) send() {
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

// dispatch returns what the end of the stream means for the saves that still wait.
func (s *saveStream) dispatch() error {
	for {
		var response v1.SaveEventsStreamResponse
		if f := s.next(&response); f != nil {
			// Only a node that refuses the stream as such has looked at no save.
			if headers, _ := s.Header(); headers != nil {
				return &failure{lost, f.err}
			}
			return f
		}
		switch result := s.take(response.RequestId); {
		case result == nil:
		case response.GetWritten() != nil:
			result <- saveResult{written: response.GetWritten()}
		case response.GetError() != nil:
			result <- saveResult{err: failureOf(apiError(response.GetError()))}
		default:
			result <- saveResult{err: broken(lost, "the node has sent a response without a result")}
		}
	}
}

func (s *saveStream) endWhenIdle() {
	for seenID := uint64(0); s.ctx.Err() == nil; {
		s.node.client.sleep(s.ctx, saveStreamIdle)
		s.mu.Lock()
		if len(s.waiting) == 0 && seenID == s.lastID {
			s.isRetired = true
			s.cancel(nil)
		}
		seenID = s.lastID
		s.mu.Unlock()
	}
}
