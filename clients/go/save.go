package tidemark

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"
	"uuid"

	v1 "tidemark/v1"
)

// contextFingerprint begins the fingerprint by which a save is recognised within another request context.
const contextFingerprint = "context:"

// Written is the result of a save.
type Written struct {
	// Position is that of the last event. If that event is scheduled, the position lies in the future. It then serves
	// for [AtLeast], but nodes refuse to begin after it, which would skip all events until then.
	Position Position
	// WriteID names the save. Each of its events has it.
	WriteID string
	// AlreadyApplied means that an earlier attempt or call with the same key has written the events.
	AlreadyApplied bool
	// Handles has one element for each event with FireIf.
	Handles []uint64
}

func writtenOf(result *v1.WriteResult) Written {
	return Written{PositionFromProto(result.LogPosition), result.WriteId, result.AlreadyApplied, result.Handles}
}

// Save appends events to a boundary, all or none, if what it observes still holds. All attempts have one idempotency
// key, so the events are written at most once.
//
// After an [*OutcomeUnknownError] the events may have been written. After any other error they were not. A changed
// fact is a [*ConflictError].
func (c *Client) Save(ctx context.Context, boundary string, events []NewEvent, options ...SaveOption) (Written, error) {
	var settings saveSettings
	for _, option := range options {
		option.applyToSave(&settings)
	}
	return c.save(ctx, boundary, events, settings, bond{})
}

// A preparedSave is what all attempts and retries of a save share.
type preparedSave struct {
	boundary, key string
	encoded       []byte // A SaveEventsRequest.
	sizes         *saveSizes
	bond          bond
	isRetry       bool
	fingerprint   string
}

func (c *Client) save(ctx context.Context, boundary string, events []NewEvent, settings saveSettings, b bond) (_ Written, err error) {
	if settings.err != nil {
		return Written{}, settings.err
	}
	request := &v1.SaveEventsRequest{
		Boundary:    boundary,
		Events:      make([]*v1.EventToSave, len(events)),
		Fingerprint: settings.fingerprint,
		Tracking:    settings.tracking,
		Basis:       settings.basis,
	}
	for i, event := range events {
		if request.Events[i], err = event.Proto(); err != nil {
			return Written{}, err
		}
	}
	if request.Consistency, err = observationMessages(settings.observations); err != nil {
		return Written{}, err
	}
	if rc := RequestContextFrom(ctx); !rc.isEmpty() {
		if !settings.isOfDecision {
			unstamped, _ := marshalRequest(request) // An error recurs below.
			request.Fingerprint = fmt.Sprintf("%s%x", contextFingerprint, sha256.Sum256(unstamped))
		}
		rc.stamp(request.Events)
	}
	if request.IdempotencyKey = settings.key; settings.key == "" {
		// Nodes find the keys of one time faster than others.
		request.IdempotencyKey = uuid.NewV7().String()
	}
	encoded, err := marshalRequest(request)
	if err != nil {
		return Written{}, err
	}
	save := &preparedSave{boundary: boundary, key: request.IdempotencyKey, encoded: encoded, bond: b, fingerprint: request.Fingerprint}
	if len(encoded) > maxUncheckedBytes {
		save.sizes = sizesOf(request, len(encoded))
	}
	return c.send(ctx, save)
}

func (c *Client) retrySave(ctx context.Context, save preparedSave) (Written, error) {
	// This client may have pinned the same cluster before it had its nonce.
	pinned, wanted := c.ClusterIdentity(), save.bond.pin.latestText()
	if pinned != "" && pinned != wanted && strings.HasPrefix(wanted, pinned) && c.enter() == nil {
		c.topology.refresh(ctx)
	}
	save.isRetry = true
	return c.send(ctx, &save)
}

func (c *Client) send(ctx context.Context, save *preparedSave) (_ Written, err error) {
	ctx, span := c.tracer.Start(ctx, "save "+save.boundary)
	defer func() { endSpan(span, err) }()
	a := c.newAttempts(ctx)
	a.isRetry = save.isRetry
	a.beginUpload(len(save.encoded))
	defer a.endUpload()
	var result *v1.WriteResult
	if err = c.admit(ctx, a); err == nil {
		defer func() { <-c.inFlight }()
		err = a.repeat(ctx, func(ctx context.Context, n *node) (err error) {
			save.bond.isFixed = save.bond.isFixed || a.mayBeWritten
			result, err = c.attemptSave(ctx, n, save)
			return err
		})
	}
	switch {
	case err == nil:
		return writtenOf(result), nil
	case leavesOutcomeUnknown(a, err):
		save.bond.isFixed = true
		return Written{}, &OutcomeUnknownError{Key: save.key, Cause: err, client: c, save: save}
	default:
		return Written{}, err
	}
}

// admit waits until fewer than MaxInFlight saves are in progress.
func (c *Client) admit(ctx context.Context, a *attempts) error {
	select {
	case c.inFlight <- struct{}{}:
		return nil
	default:
	}
	for {
		if _, err := a.nextDeadline(ctx); err != nil {
			return err
		}
		select {
		case c.inFlight <- struct{}{}:
			return nil
		case <-time.After(time.Until(a.deadline)):
		case <-ctx.Done():
		case <-c.lifetime.Done():
		}
	}
}

func (c *Client) attemptSave(ctx context.Context, n *node, save *preparedSave) (_ *v1.WriteResult, err error) {
	// The encoded save travels as unknown fields, beside the trace context of this attempt.
	request := &v1.SaveEventsRequest{}
	request.ProtoReflect().SetUnknown(save.encoded)
	span := c.startAttemptSpan(ctx, n, request)
	defer func() { endSpan(span, err) }()
	if save.sizes != nil {
		if err := n.checkLimits(ctx, save); err != nil {
			return nil, err
		}
	}
	result, err := n.save(ctx, &save.bond, request)
	if f, ok := asFailure(err); ok && f.err.Reason == v1.Reason_IDEMPOTENCY_KEY_REUSED && strings.HasPrefix(save.fingerprint, contextFingerprint) {
		return n.firstResult(ctx, save, err)
	}
	return result, err
}

// firstResult returns the refusal unless the first use of the key differed only in its request context.
func (n *node) firstResult(ctx context.Context, save *preparedSave, refusal error) (*v1.WriteResult, error) {
	request := &v1.GetWriteResultRequest{Boundary: save.boundary, IdempotencyKey: save.key, Fingerprint: save.fingerprint}
	var response v1.GetWriteResultResponse
	if err := n.unary(ctx, call{method: v1.EventStore_GetWriteResult_FullMethodName, bond: &save.bond}, request, &response); err != nil {
		return nil, err
	}
	if !response.FingerprintMatches || response.Written == nil {
		return nil, refusal
	}
	response.Written.AlreadyApplied = true
	return response.Written, nil
}

// leavesOutcomeUnknown reports whether an attempt may have been written, and err does not show that it was not.
func leavesOutcomeUnknown(a *attempts, err error) bool {
	refusal, isRefusal := errors.AsType[*APIError](err)
	// A refusal of the caller, or one by a proxy, says nothing about an earlier attempt.
	if !isRefusal || isAboutCaller(refusal.Reason) || refusal.Reason == v1.Reason_REASON_UNSPECIFIED {
		return a.mayBeWritten || a.isRetry
	}
	return a.mayBeWritten && refusal.Reason == v1.Reason_OTHER_CLUSTER
}
