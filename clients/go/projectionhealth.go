package tidemark

import (
	"context"
	"errors"
	"strings"
	"time"

	v1 "tidemark/v1"
)

const (
	reportInterval = 5 * time.Second
	// A call whose failure changes no result gets this long.
	bestEffortTimeout = 3 * time.Second
	firstStorePause   = 50 * time.Millisecond
	maxStorePause     = 5 * time.Second
	maxFailureBytes   = 512
)

// health is what a projection has told its cluster, and how its store has fared.
type health struct {
	reported   Position
	reportedAt time.Time
	// isKnownToWork is set while the cluster has no failure of the projection.
	isKnownToWork bool

	// failedAt is the event that has caused the latest error, if one has.
	failedAt *Position
	// storeError is the latest error of the store.
	storeError error
	// failures counts the transient errors in a row.
	failures          int
	failingSince      time.Time
	failureReportedAt time.Time
}

// report stores the position of the checkpoint in the cluster, where it holds retention back and shows the lag.
func (r *projectionRun[E, Tx]) report(ctx context.Context, request *v1.CommitPositionRequest) error {
	request.Boundary, request.SubscriberName, request.Position = r.Boundary, r.Name, Start.Proto()
	c := call{method: v1.Subscriptions_CommitPosition_FullMethodName}
	if r.history != nil && !r.current.isEmpty() {
		request.Position, c.bond, c.headers = r.current.position.Proto(), &r.bond, origin{incarnation: r.history.incarnation}.headers()
	}
	if err := r.Client.newAttempts(ctx).unary(ctx, c, request, &v1.CommitPositionResponse{}); err != nil {
		return err
	}
	r.reported, r.reportedAt = r.current.position, time.Now()
	return nil
}

// reportProgress is told whether the last step has shown that the projection works.
func (r *projectionRun[E, Tx]) reportProgress(ctx context.Context, works, isLast bool) error {
	if works {
		r.failures = 0
	}
	isDue := r.current.position != r.reported && (isLast || time.Since(r.reportedAt) >= reportInterval)
	if !isDue && (!works || r.isKnownToWork) {
		return nil
	}
	works = works || r.isKnownToWork
	err := r.report(ctx, &v1.CommitPositionRequest{HasRecovered: works})
	r.isKnownToWork = works && err == nil
	return err
}

func (r *projectionRun[E, Tx]) reportFailure(ctx context.Context, failure error) {
	ctx, cancel := context.WithTimeout(ctx, bestEffortTimeout)
	defer cancel()
	message := failure.Error()
	message = strings.ToValidUTF8(message[:min(len(message), maxFailureBytes)], "")
	r.isKnownToWork, r.failureReportedAt = false, time.Now()
	_ = r.report(ctx, &v1.CommitPositionRequest{Failure: &v1.SubscriberFailure{Message: message, Position: optionalPosition(r.failedAt)}})
}

// fail reports the error that ends the call, if there is one, and returns it.
func (r *projectionRun[E, Tx]) fail(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil || r.Name == "" {
		return err
	}
	if r.failedAt != nil {
		r.logger.Warn("tidemark: a projection stops at an event; mend the cause, or add the position to Skip", "position", *r.failedAt, "error", err)
	}
	r.reportFailure(ctx, err)
	return err
}

// fromStore notes where an error comes from, because the store cannot judge those of the cluster.
func (r *projectionRun[E, Tx]) fromStore(err error) error {
	r.storeError = err
	return err
}

func (r *projectionRun[E, Tx]) isTransient(err error) bool {
	store, ok := r.Store.(TransientErrors)
	return ok && err != nil && r.storeError != nil && !errors.Is(err, errStartOver) && store.IsTransient(r.storeError)
}

// outlast pauses after a transient error of the store, and returns for how long the store has failed.
func (r *projectionRun[E, Tx]) outlast(ctx context.Context, err error) time.Duration {
	if r.failures++; r.failures == 1 {
		r.failingSince = time.Now()
	}
	r.storeError = nil
	r.logger.Warn("tidemark: a projection waits for its database", "error", err)
	// A standby must not report the active instance as failing.
	if !r.standsBy && time.Since(r.failureReportedAt) >= reportInterval {
		r.reportFailure(ctx, err)
	}
	r.Client.sleep(ctx, backoff(r.failures, firstStorePause, maxStorePause))
	return time.Since(r.failingSince)
}
