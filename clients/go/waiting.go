package tidemark

import (
	"context"
	"time"
)

// sleep ends early if the context or the client ends.
func (c *Client) sleep(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	case <-c.lifetime.Done():
	}
}

// backoff is first after one failure, and doubles with each further one up to longest.
func backoff(failures int, first, longest time.Duration) time.Duration {
	return min(first<<min(failures-1, 20), longest)
}

// milliseconds rounds up, because to a node 0 often means its default.
func milliseconds(d time.Duration) uint64 {
	return (uint64(max(d, 0)) + uint64(time.Millisecond) - 1) / uint64(time.Millisecond)
}

// A signal wakes one goroutine. Notifications that it has not taken yet count as one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}
