package tidemark

import (
	"errors"
	"strings"

	v1 "tidemark/v1"
)

const (
	maxSettledAtOnce = 256
	// A node stores no more of a reason.
	maxReasonBytes = 512
)

// A verdict is what a worker says about a delivery.
type verdict struct {
	kind     verdictKind
	reason   string
	delayMs  uint64
	hasDelay bool
}

type verdictKind int

const (
	ack verdictKind = iota
	nack
	park
	extend
	release
	redeliver // A nack that uses up no attempt.
)

// verdictOf is what becomes of an event whose handler has returned err.
func verdictOf(err error) verdict {
	if err == nil {
		return verdict{kind: ack}
	}
	text := err.Error()
	v := verdict{kind: nack, reason: strings.ToValidUTF8(text[:min(len(text), maxReasonBytes)], "")}
	if wanted, ok := errors.AsType[*verdictError](err); ok && wanted.parks {
		v.kind = park
	} else if ok {
		v.delayMs, v.hasDelay = milliseconds(wanted.delay), true
	}
	return v
}

// A session queues the credit and the verdicts for one Consume stream, and routes the responses. A delivery can be
// settled only over the stream that has brought it. The mutex of the worker's run guards the session.
type session struct {
	group   *v1.Group
	hasWork signal

	credit       int // The events that the node may still send.
	unsentCredit int
	queued       []*settleBatch
	unanswered   map[uint64]*settleBatch
	lastID       uint64
	isOver       bool
}

type settleBatch struct {
	id         uint64
	verdict    verdict
	deliveries []*v1.DeliveryTag
	callbacks  []func(v1.SettleResult)
}

func newSession(group *v1.Group, credit int) *session {
	return &session{group: group, hasWork: newSignal(), credit: credit, unanswered: map[uint64]*settleBatch{}}
}

func (s *session) addCredit(events int) {
	s.credit += events
	s.unsentCredit += events
	s.hasWork.notify()
}

// settle calls onResult exactly once. Neighbours with the same verdict share a message, and the order stays.
func (s *session) settle(tag *v1.DeliveryTag, v verdict, onResult func(v1.SettleResult)) {
	if s.isOver {
		onResult(v1.SettleResult_SETTLE_RESULT_UNKNOWN_OUTCOME)
		return
	}
	last := len(s.queued) - 1
	if last < 0 || s.queued[last].verdict != v || len(s.queued[last].deliveries) == maxSettledAtOnce {
		s.lastID++
		s.unanswered[s.lastID] = &settleBatch{id: s.lastID, verdict: v}
		s.queued = append(s.queued, s.unanswered[s.lastID])
		last++
	}
	batch := s.queued[last]
	batch.deliveries, batch.callbacks = append(batch.deliveries, tag), append(batch.callbacks, onResult)
	s.hasWork.notify()
}

// leave releases a tag that no delivery has. That takes the credit away, and spares the events in transit an attempt.
func (s *session) leave(onResult func(v1.SettleResult)) {
	s.unsentCredit = 0
	s.settle(&v1.DeliveryTag{}, verdict{kind: release}, onResult)
}

// takeRequests returns what is to be sent.
func (s *session) takeRequests() (requests []*v1.ConsumeRequest) {
	if s.unsentCredit > 0 {
		requests = append(requests, &v1.ConsumeRequest{Item: &v1.ConsumeRequest_Credit{Credit: uint32(s.unsentCredit)}})
	}
	for _, batch := range s.queued {
		requests = append(requests, &v1.ConsumeRequest{Item: &v1.ConsumeRequest_Settle{Settle: batch.request()}})
	}
	s.unsentCredit, s.queued = 0, nil
	return requests
}

func (batch *settleBatch) request() *v1.SettleRequest {
	request, v := &v1.SettleRequest{RequestId: batch.id, Deliveries: batch.deliveries}, batch.verdict
	switch v.kind {
	case ack:
		request.Verdict = &v1.SettleRequest_Ack{Ack: &v1.Ack{}}
	case nack:
		message := &v1.Nack{Reason: v.reason}
		if v.hasDelay {
			message.DelayMs = &v.delayMs
		}
		request.Verdict = &v1.SettleRequest_Nack{Nack: message}
	case park:
		request.Verdict = &v1.SettleRequest_Park{Park: &v1.Park{Reason: v.reason}}
	case redeliver:
		request.Verdict = &v1.SettleRequest_Nack{Nack: &v1.Nack{KeepsAttempt: true}}
	case extend:
		request.Verdict = &v1.SettleRequest_Extend{Extend: &v1.Extend{}}
	case release:
		request.Verdict = &v1.SettleRequest_Release{Release: &v1.Release{}}
	}
	return request
}

func (s *session) answer(id uint64, results []v1.SettleResult) {
	batch := s.unanswered[id]
	if batch == nil {
		return
	}
	delete(s.unanswered, id)
	for i, onResult := range batch.callbacks {
		if i < len(results) {
			onResult(results[i])
		} else {
			onResult(v1.SettleResult_SETTLE_RESULT_UNKNOWN_OUTCOME)
		}
	}
}

func (s *session) end() {
	s.isOver = true
	for id := range s.unanswered {
		s.answer(id, nil)
	}
}
