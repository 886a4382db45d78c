package tidemark

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// A turn ends by itself after this time, so a slow function, or one that itself decides, never blocks the others.
const maxTurn = time.Second

// turns lets the decisions of one client that conflict take turns. That only saves work: their conditions keep them right.
type turns struct {
	mu     sync.Mutex
	queues map[string]*turnQueue
}

// A turnQueue exists while it has members.
type turnQueue struct {
	keys    []string
	members int
	taken   chan struct{} // Has an element while a member has the turn.
}

// A turn is nil if the decision has none.
type turn struct {
	isOver atomic.Bool
	timer  *time.Timer
	pass   func()
}

func (t *turns) isEmpty() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.queues) == 0
}

// join enters the queue of the first key that has one. Otherwise it opens one for all keys, or returns nil.
func (t *turns) join(keys []string, mayOpen bool) *turnQueue {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range keys {
		if q := t.queues[key]; q != nil {
			q.members++
			return q
		}
	}
	if !mayOpen {
		return nil
	}
	if t.queues == nil {
		t.queues = map[string]*turnQueue{}
	}
	q := &turnQueue{keys: keys, members: 1, taken: make(chan struct{}, 1)}
	for _, key := range keys {
		t.queues[key] = q
	}
	return q
}

func (t *turns) leave(q *turnQueue) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if q.members--; q.members == 0 {
		for _, key := range q.keys {
			delete(t.queues, key)
		}
	}
}

// waitForTurn returns nil without a queue, and if the wait ends first.
func (c *Client) waitForTurn(ctx context.Context, q *turnQueue, deadline time.Time) *turn {
	if q == nil {
		return nil
	}
	select {
	case q.taken <- struct{}{}:
		t := &turn{}
		t.pass = sync.OnceFunc(func() {
			t.isOver.Store(true)
			<-q.taken
			c.turns.leave(q)
		})
		t.timer = time.AfterFunc(maxTurn, t.pass)
		return t
	case <-time.After(time.Until(deadline)):
	case <-ctx.Done():
	case <-c.lifetime.Done():
	}
	c.turns.leave(q)
	return nil
}

func (t *turn) isActive() bool { return t != nil && !t.isOver.Load() }

func (t *turn) end() {
	if t != nil {
		t.timer.Stop()
		t.pass()
	}
}
