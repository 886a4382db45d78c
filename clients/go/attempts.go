package tidemark

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	v1 "tidemark/v1"
)

const (
	firstPause = 20 * time.Millisecond
	// Short enough that a save lands soon after an election, which takes about a second.
	maxPause = 250 * time.Millisecond
	// An attempt that had less time than this says nothing about its node when it times out.
	timeToRespond = time.Second
)

// attempts are those of one call, or those of a stream since it broke.
type attempts struct {
	client         *Client
	deadline       time.Time
	attemptTimeout time.Duration
	uploadBytes    int64
	// isRetry is set if an earlier call has made an attempt that may have been written.
	isRetry      bool
	mayBeWritten bool

	failures   int
	hasRenewed bool
	last       *APIError
	lastAt     time.Time
}

func (c *Client) newAttempts(ctx context.Context) *attempts {
	return c.attemptsWithin(ctx, c.options.RequestTimeout, c.options.AttemptTimeout)
}

func (c *Client) attemptsWithin(ctx context.Context, timeout, attemptTimeout time.Duration) *attempts {
	deadline := time.Now().Add(timeout)
	if given, ok := ctx.Deadline(); ok && given.Before(deadline) {
		deadline = given
	}
	return &attempts{client: c, deadline: deadline, attemptTimeout: attemptTimeout}
}

func (a *attempts) unary(ctx context.Context, c call, request, response proto.Message) error {
	encoded, err := encode(request)
	if err != nil {
		return err
	}
	a.beginUpload(proto.Size(encoded))
	defer a.endUpload()
	return a.repeat(ctx, func(ctx context.Context, n *node) error { return n.unary(ctx, c, encoded, response) })
}

// slowestBytesPerSecond is the rate of the slowest link that an upload allows for.
const slowestBytesPerSecond = 32 << 10

// beginUpload gives each attempt of an upload the time that all open ones need on the slowest link, unless the application has
// chosen the timeout of attempts. Otherwise each new attempt would begin the upload again.
func (a *attempts) beginUpload(requestBytes int) {
	if requestBytes > minUploadBytes && a.attemptTimeout == defaultAttemptTimeout {
		a.uploadBytes = int64(requestBytes)
		a.client.uploadBytes.Add(a.uploadBytes)
	}
}

func (a *attempts) endUpload() {
	if a.uploadBytes > 0 {
		a.client.uploadBytes.Add(-a.uploadBytes)
	}
}

// repeat tries one node after the other.
func (a *attempts) repeat(ctx context.Context, attempt func(context.Context, *node) error) error {
	for {
		deadline, err := a.nextDeadline(ctx)
		if err != nil {
			return err
		}
		n := a.client.topology.preferred.Load()
		attemptCtx, cancel := context.WithDeadline(ctx, deadline)
		err = attempt(attemptCtx, n)
		cancel()
		if err == nil {
			n.succeeded()
			return nil
		}
		if err := a.failed(ctx, n, err); err != nil {
			return err
		}
	}
}

// nextDeadline returns an error if there is no next attempt.
func (a *attempts) nextDeadline(ctx context.Context) (time.Time, error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return time.Time{}, ctx.Err()
	}
	if err := a.client.enter(); err != nil {
		return time.Time{}, err
	}
	now := time.Now()
	if !now.Before(a.deadline) || ctx.Err() != nil {
		return time.Time{}, &UnavailableError{Last: a.last}
	}
	timeout := a.attemptTimeout
	if a.uploadBytes > 0 {
		timeout += time.Duration(a.client.uploadBytes.Load()/slowestBytesPerSecond) * time.Second
	}
	return now.Add(min(timeout, a.deadline.Sub(now))), nil
}

// failed waits before the next attempt, or returns a final error.
func (a *attempts) failed(ctx context.Context, n *node, err error) error {
	f, ok := asFailure(err)
	if !ok {
		return err
	}
	// A caller's cancellation or short timeout does not count against the node.
	if ctx.Err() == nil && time.Now().Before(a.deadline) && a.client.lifetime.Err() == nil {
		a.client.topology.learnFrom(n, f)
	}
	pause, err := a.nextPause(f)
	a.client.sleep(ctx, min(pause, time.Until(a.deadline)))
	return err
}

func (a *attempts) nextPause(f *failure) (time.Duration, error) {
	rule := f.rule()
	canRenew := a.client.authorizer.canChange() || a.client.tls.hasCertificate()
	if f.err.Reason == v1.Reason_UNAUTHENTICATED && canRenew && !a.hasRenewed {
		rule.again, a.hasRenewed = atOnce, true
	}
	if rule.again == never || rule.again == ifMaybeWritten && !a.mayBeWritten && !a.isRetry {
		return 0, f.err.specific()
	}
	a.mayBeWritten = a.mayBeWritten || rule.mayBeWritten
	a.remember(f.err)
	if a.failures == 0 && rule.again == atOnce {
		a.failures++
		return 0, nil
	}
	a.failures = max(a.failures, 1) + 1
	// With jitter, so that thousands of calls that failed together do not come back together.
	half := backoff(a.failures-1, firstPause, maxPause) / 2
	return half + rand.N(half), nil
}

// remember ignores the timeout of a last attempt that the deadline cut short, which would hide why the others failed.
func (a *attempts) remember(err *APIError) {
	if !isTimeout(err) || a.last == nil || a.deadline.Sub(a.lastAt) >= timeToRespond {
		a.last, a.lastAt = err, time.Now()
	}
}

func isTimeout(err *APIError) bool {
	return err.Code == codes.DeadlineExceeded || err.Code == codes.Canceled
}
