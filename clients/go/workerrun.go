package tidemark

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	v1 "tidemark/v1"
)

const (
	confirmTimeout = 5 * time.Second
	// With more unanswered verdicts the worker takes no new events, so that it does not swamp a slow cluster.
	maxSettling   = 4096
	maxRemembered = 1024
)

// A workerRun runs handlers and settles their results.
type workerRun struct {
	*Worker
	definition *v1.GroupDefinition
	handler    Handler
	handlerCtx context.Context
	logger     *slog.Logger
	changed    signal
	id         []byte // The same in all of its streams.

	// The mutex guards these fields. All methods but run, locked, waitUntil and handle expect it to be held.
	mu           sync.Mutex
	session      *session
	isStopping   bool
	isAbandoning bool
	inProgress   map[eventKey]*delivery // The latest delivery of each event whose handler runs.
	handled      []eventKey             // Successes that are not known to be acknowledged, the oldest first.
	settling     int
	summary      Summary
}

// An eventKey names an event, whichever delivery has brought it.
type eventKey struct {
	incarnation, epoch uint64
	position           Position
}

type delivery struct {
	key     eventKey
	session *session
	tag     *v1.DeliveryTag
	since   time.Time // When its acknowledgement timeout began.
}

func newWorkerRun(w *Worker, definition *v1.GroupDefinition, handler Handler) *workerRun {
	return &workerRun{
		Worker:     w,
		definition: definition,
		handler:    handler,
		logger:     w.client.options.Logger.With("boundary", w.boundary, "group", w.group),
		changed:    newSignal(),
		id:         []byte(rand.Text()),
		inProgress: map[eventKey]*delivery{},
	}
}

func (r *workerRun) run(ctx context.Context) (summary Summary, err error) {
	var cancelHandlers context.CancelFunc
	r.handlerCtx, cancelHandlers = context.WithCancel(context.WithoutCancel(ctx))
	streamCtx, endStream := context.WithCancel(r.client.lifetime)
	ended := make(chan error, 1)
	var consuming sync.WaitGroup
	consuming.Go(func() { ended <- (&consumer{workerRun: r}).consume(streamCtx) })
	select {
	case <-ctx.Done():
	case err = <-ended:
	}
	err = cmp.Or(r.client.enter(), err)

	r.locked(r.stop)
	r.waitUntil(r.options.Grace, func() bool { return len(r.inProgress) == 0 })
	r.locked(r.abandon)
	cancelHandlers()
	r.waitUntil(confirmTimeout, func() bool { return r.settling == 0 && len(r.inProgress) == 0 })
	// The end of the stream returns whatever is not settled: in an ordered group, when it times out.
	endStream()
	consuming.Wait()
	r.locked(func() { summary = r.summary })
	return summary, err
}

// locked makes a change under the mutex, and then asks for an event for each idle handler.
func (r *workerRun) locked(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	if r.isStopping {
		r.changed.notify()
	} else if s := r.session; s != nil && r.wanted() > s.credit {
		s.addCredit(r.wanted() - s.credit)
	}
}

func (r *workerRun) waitUntil(timeout time.Duration, holds func() bool) {
	ctx, cancel := context.WithTimeout(r.client.lifetime, timeout)
	defer cancel()
	for ctx.Err() == nil {
		r.mu.Lock()
		isDone := holds()
		r.mu.Unlock()
		if isDone {
			return
		}
		select {
		case <-r.changed:
		case <-ctx.Done():
		}
	}
}

func (r *workerRun) handle(key eventKey, work Work) {
	// Also if the handler ends its goroutine, as t.Fatal does.
	result := verdict{kind: nack, reason: "the handler has not returned"}
	defer r.locked(func() { r.finish(key, result) })
	err := r.client.WithProcessSpan(r.handlerCtx, []*Event{work.Event}, func(ctx context.Context) (err error) {
		defer func() {
			if value := recover(); value != nil {
				err = fmt.Errorf("panic: %v\n%s", value, debug.Stack())
			}
		}()
		return r.handler(r.handlerContext(ctx, work.Event), work)
	})
	if result = verdictOf(err); result.kind == nack && !result.hasDelay && r.handlerCtx.Err() == nil {
		r.logger.Warn("tidemark: a handler has failed", "position", key.position, "attempt", work.Attempt, "error", err)
	}
}

// wanted is the number of idle handlers, so that no event waits here while another worker is idle.
func (r *workerRun) wanted() int {
	if r.isStopping || r.settling >= maxSettling {
		return 0
	}
	return max(r.options.Concurrency-len(r.inProgress), 0)
}

func (r *workerRun) take(s *session, message *v1.Delivery) {
	if !message.IsCarriedOver {
		s.credit--
	}
	event := EventFromProto(cmp.Or(message.Event, &v1.Event{}))
	key := eventKey{s.group.Incarnation, s.group.Epoch, event.Position}
	d := &delivery{key, s, &v1.DeliveryTag{DeliveryTag: message.DeliveryTag, Attempt: message.Attempt}, time.Now()}
	switch {
	case slices.Contains(r.handled, key):
		r.settle(d, verdict{kind: ack})
	case r.inProgress[key] != nil:
		// The handler of an earlier delivery still runs, and its result settles this one.
		r.inProgress[key] = d
	case message.IsCarriedOver:
		// It was lost with the stream, or its failure was. It comes again, with its data.
		r.settle(d, verdict{kind: redeliver})
	case r.isStopping:
		r.settle(d, verdict{kind: release})
	default:
		r.inProgress[key] = d
		go r.handle(key, Work{event, int(message.Attempt)})
	}
}

func (r *workerRun) finish(key eventKey, v verdict) {
	d := r.inProgress[key]
	if d == nil {
		return // It was given back.
	}
	delete(r.inProgress, key)
	if r.isAbandoning {
		v = verdict{kind: release}
	}
	if v.kind == ack {
		r.handled = append(r.handled[max(len(r.handled)+1-maxRemembered, 0):], key)
	}
	r.settle(d, v)
}

func (r *workerRun) forget(key eventKey) {
	if i := slices.Index(r.handled, key); i >= 0 {
		r.handled = slices.Delete(r.handled, i, i+1)
	}
}

// extend gives an event more time when at most half of its time has passed.
func (r *workerRun) extend(s *session, quarter time.Duration) {
	for _, d := range r.inProgress {
		if d.session == s && time.Since(d.since) >= quarter {
			d.since = time.Now()
			r.settle(d, verdict{kind: extend})
		}
	}
}

func (r *workerRun) stop() {
	r.isStopping = true
	if r.session != nil {
		r.settling++
		r.session.leave(func(v1.SettleResult) { r.settling-- })
	}
}

// abandon gives back the events in progress. In an ordered group, each waits until its handler has ended.
func (r *workerRun) abandon() {
	r.isAbandoning = true
	for key, d := range r.inProgress {
		if d.session.group.GetDefinition().GetOrderedBy() == "" {
			r.finish(key, verdict{kind: release})
		}
	}
}

func (r *workerRun) settle(d *delivery, v verdict) {
	r.settling++
	d.session.settle(d.tag, v, func(result v1.SettleResult) {
		r.settling--
		r.count(d.key, v.kind, result)
	})
}

func (r *workerRun) count(key eventKey, kind verdictKind, result v1.SettleResult) {
	isParked := result == v1.SettleResult_SETTLE_RESULT_PARKED
	switch {
	case kind == extend || kind == redeliver:
	case kind == release:
		r.summary.GivenBack++
	case result != v1.SettleResult_SETTLE_RESULT_DONE && !isParked:
		r.summary.Unconfirmed++
	case kind == park || isParked:
		r.forget(key)
		r.summary.Parked++
	case kind == ack:
		r.forget(key)
		r.summary.Acked++
	default:
		r.summary.Failed++
	}
}
