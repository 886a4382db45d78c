package tidemark

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	v1 "tidemark/v1"
)

// After a conflict with another client, a decision pauses for up to this multiple of the duration of its last attempt.
const (
	maxConflictFactor = 32
	maxConflictPause  = 500 * time.Millisecond
)

// DecisionContext is what one attempt at a decision has read, all as of one position.
type DecisionContext struct {
	// Events are those of all facts, each once, in the order of the log.
	Events []*Event
	// Found has one element for each query of the facts.
	Found []Found
	// Attempt is 1 at first, and one more after each conflict.
	Attempt int
}

// DecideFunc returns the events to save, if any. It runs again after a conflict, so it must have no side effects.
type DecideFunc func(seen *DecisionContext) ([]NewEvent, error)

// Decided is the result of a decision.
type Decided struct {
	// Written is nil if there was nothing to save.
	Written  *Written
	Attempts int
}

// Decide reads the facts as of one position, calls decide, and saves the events that it returns if the facts still hold.
// After a conflict it reads and decides again. Decisions of this client that conflict take turns.
//
// An error of decide is returned unchanged, and nothing is written. Other errors are a [*ContendedError],
// [ErrTooManyEvents], and those of [Client.Save].
func (c *Client) Decide(ctx context.Context, boundary string, facts Facts, decide DecideFunc, options ...DecideOption) (Decided, error) {
	d := &decision{client: c, boundary: boundary, decide: decide, decideSettings: decideSettingsOf(options)}
	if facts != nil {
		d.facts = facts.facts()
	}
	return d.run(ctx)
}

type decision struct {
	decideSettings
	client   *Client
	boundary string
	facts    []fact
	decide   DecideFunc
	reader   *factReader
	// hasRefused is set when the function has returned an error.
	hasRefused bool
}

func (d *decision) run(ctx context.Context) (Decided, error) {
	if d.err != nil {
		return Decided{}, d.err
	}
	if len(d.facts) == 0 {
		return Decided{}, invalidf("a decision needs a condition: give at least one query, or use Save")
	}
	c := d.client
	d.reader = c.newFactReader(d.boundary, d.facts, d.maxEvents)
	var mine *turn
	defer func() { mine.end() }()
	if !c.turns.isEmpty() {
		mine = c.waitForTurn(ctx, c.turns.join(d.queryKeys(), false), time.Now().Add(c.options.RequestTimeout))
	}
	if d.reader.isOptimistic = d.isOptimistic; d.isOptimistic {
		// Only an append validates the view, so no other result counts.
		written, _, err := d.attempt(ctx, 1)
		_, isUnknown := errors.AsType[*OutcomeUnknownError](err)
		_, isUnavailable := errors.AsType[*UnavailableError](err)
		if written != nil || !d.hasRefused && (isUnknown || isUnavailable) {
			return Decided{written, 1}, err
		}
		d.reader.isOptimistic, d.hasRefused = false, false
	}
	var giveUpAt time.Time
	var last *ConflictError
	factor := time.Duration(1)
	for attempt := 1; ; attempt++ {
		began := time.Now()
		written, conflict, err := d.attempt(ctx, attempt)
		if last != nil && !d.hasRefused && lackedTime(ctx, err, began) {
			return Decided{Attempts: attempt - 1}, &ContendedError{Attempts: attempt - 1, Last: last, hasTimedOut: true}
		}
		if last = conflict; conflict == nil {
			return Decided{written, attempt}, err
		}
		if giveUpAt.IsZero() || d.maxAttempts > 0 {
			giveUpAt = time.Now().Add(c.options.RequestTimeout)
		}
		if attempt == d.maxAttempts || d.maxAttempts == 0 && time.Now().After(giveUpAt) {
			return Decided{Attempts: attempt}, &ContendedError{Attempts: attempt, Last: conflict}
		}
		if mine.isActive() {
			// The rival is in another client.
			factor = min(2*factor, maxConflictFactor)
			c.sleep(ctx, rand.N(min(time.Since(began)*factor, maxConflictPause)+1))
			continue
		}
		// The event finds rivals whose queries differ.
		queryKey := d.queryKeys()[min(conflict.Observation, len(d.facts)-1)]
		eventKey := fmt.Sprintf("%s event %s", d.boundary, conflict.Actual)
		mine = c.waitForTurn(ctx, c.turns.join([]string{queryKey, eventKey}, true), giveUpAt)
	}
}

// lackedTime reports whether the deadline of the context has ended an attempt, and no node is to blame.
func lackedTime(ctx context.Context, err error, began time.Time) bool {
	unavailable, isUnavailable := errors.AsType[*UnavailableError](err)
	if deadline, ok := ctx.Deadline(); !ok || time.Now().Before(deadline) {
		return false
	}
	if !isUnavailable {
		return err == context.DeadlineExceeded
	}
	return unavailable.Last == nil || isTimeout(unavailable.Last) && time.Since(began) < timeToRespond
}

// attempt returns its conflict separately, so that a conflict that the function returns is not taken for it.
func (d *decision) attempt(ctx context.Context, attempt int) (*Written, *ConflictError, error) {
	found, err := d.reader.read(ctx)
	if err != nil {
		return nil, nil, err
	}
	// After the facts, so that the function never sees the events of its own earlier run.
	if earlier, err := d.lookUp(ctx, d.reader.first); earlier != nil || err != nil {
		return earlier, nil, err
	}
	settings := d.saveSettings
	settings.isOfDecision, settings.basis = true, d.reader.basis()
	for i, f := range d.facts {
		settings.observations = append(settings.observations, f.query.LatestAt(found[i].Position))
	}
	events, err := d.decide(&DecisionContext{eventsOf(found), found, attempt})
	if d.hasRefused = err != nil; err != nil || len(events) == 0 {
		return nil, nil, err
	}
	written, err := d.client.save(ctx, d.boundary, events, settings, d.reader.bond)
	if err == nil {
		return &written, nil, nil
	}
	if ReasonOf(err) == v1.Reason_IDEMPOTENCY_KEY_REUSED {
		if meanwhile, err := d.lookUp(ctx, nil); meanwhile != nil || err != nil {
			return meanwhile, nil, err
		}
	}
	conflict, _ := errors.AsType[*ConflictError](err)
	return nil, conflict, err
}

// lookUp returns the result of the save that had the decision's key, or nil.
func (d *decision) lookUp(ctx context.Context, view *v1.ReadState) (*Written, error) {
	if d.key == "" || d.reader.isOptimistic {
		return nil, nil
	}
	b := &d.reader.bond
	request := &v1.GetWriteResultRequest{Boundary: d.boundary, IdempotencyKey: d.key, Fingerprint: d.fingerprint, Consistency: asFreshAs(view)}
	small, err := d.client.readOnStream(ctx, b, &v1.GetEventsStreamRequest{WriteResult: request})
	response := small.GetWriteResult()
	if err == nil && response == nil {
		response = &v1.GetWriteResultResponse{}
		err = d.client.newAttempts(ctx).unary(ctx, call{method: v1.EventStore_GetWriteResult_FullMethodName, bond: b}, request, response)
	}
	if err != nil || response.Written == nil {
		return nil, err
	}
	if !response.FingerprintMatches && d.hadOtherFacts(ctx, response.Written.WriteId) {
		d.client.options.Logger.Warn("tidemark: a decision returns the result of an earlier one with its key, which had other conditions: "+
			"if two requests can share a key, pass a fingerprint", "boundary", d.boundary, "key", d.key)
	}
	response.Written.AlreadyApplied = true
	return new(writtenOf(response.Written)), nil
}

// queryKeys name the queue of each fact. A query that is not valid fails when it is read.
func (d *decision) queryKeys() []string {
	keys := make([]string, len(d.facts))
	for i, f := range d.facts {
		message, _ := f.query.Proto()
		encoded, _ := marshalRequest(message)
		keys[i] = d.boundary + " query " + string(encoded)
	}
	return keys
}
