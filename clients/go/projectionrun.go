package tidemark

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	v1 "tidemark/v1"
)

const (
	// An idle projection looks for a reset of its checkpoint this often.
	projectionIdle = 500 * time.Millisecond
	standbyPause   = 250 * time.Millisecond
)

// errStartOver means that another instance has the subscriber name or has changed the checkpoint, or that the log may be
// another one.
var errStartOver = errors.New("tidemark: the projection must read its checkpoint again")

// A projectionRun is one call of a projection.
type projectionRun[E DomainEvent, Tx any] struct {
	*Projection[E, Tx]
	logger *slog.Logger

	// history is nil until the cluster has been asked. The bond keeps reports at that cluster.
	history *history
	bond    bond
	// stored is the text in the store, and current what it means in the history, if it belongs to it.
	stored  string
	current checkpoint
	// adopted is the last text that was found to belong to the history.
	adopted string

	standsBy     bool
	hasWarnedCut bool
	skipped      []Position
	health
}

func (p *Projection[E, Tx]) newRun() *projectionRun[E, Tx] {
	return &projectionRun[E, Tx]{Projection: p, logger: p.Client.options.Logger.With("boundary", p.Boundary, "name", p.Name)}
}

func (r *projectionRun[E, Tx]) end() {
	if r.standsBy {
		r.isStandingBy.Store(false)
	}
}

// follow ends at the target, or to start over. The subscriber name only keeps other instances on standby: correctness
// rests on the comparison of the checkpoint.
func (r *projectionRun[E, Tx]) follow(ctx context.Context, target *Position) error {
	if r.Name == "" {
		return errors.New("tidemark: a projection needs a name")
	}
	r.failedAt, r.storeError = nil, nil
	if err := r.Client.enter(); err != nil {
		return err
	}
	if err := r.load(ctx); err != nil {
		return err
	}
	subscription := r.Client.Subscribe(r.Boundary, SubscribeOptions{Query: r.Events.Query(), After: &r.current.position, Name: r.Name})
	subscription.feed.reportsPosition = true
	defer subscription.Close()
	err := r.consume(ctx, subscription, target)
	if reason := ReasonOf(err); r.failedAt == nil && (reason == v1.Reason_HISTORY_LOST || reason == v1.Reason_OTHER_CLUSTER) {
		// The client may have moved to a restored cluster, which may still have all that was applied.
		before := r.history.cluster
		r.history = nil
		if problem := r.load(ctx); problem != nil || !isSameCluster(before, r.history.cluster) {
			return problem
		}
	}
	if errors.Is(err, errStartOver) {
		return nil
	}
	return err
}

func (r *projectionRun[E, Tx]) consume(ctx context.Context, subscription *Subscription, target *Position) error {
	var saves wholeSaves
	for isActive, isDone := false, false; !isDone; {
		u, err := r.receive(ctx, subscription)
		if err != nil {
			return err
		}
		if !isActive && u.position == nil {
			continue
		}
		if !isActive {
			if err := r.takeOver(ctx); err != nil {
				return err
			}
			isActive = true
		}
		if u.hasMore {
			// The next batch is received and parsed while this one is applied.
			subscription.ask()
		}
		events, position := saves.take(u)
		if err := r.advance(ctx, events, *cmp.Or(position, &r.current.position)); err != nil {
			return err
		}
		isDone = target != nil && r.current.position.Compare(*target) >= 0
		if err := r.reportProgress(ctx, len(events) > 0 || u.isCaughtUp || isDone, isDone); err != nil {
			return err
		}
	}
	return nil
}

// receive returns the zero update if none comes for a while.
func (r *projectionRun[E, Tx]) receive(ctx context.Context, subscription *Subscription) (update, error) {
	idle, cancel := context.WithTimeout(ctx, projectionIdle)
	defer cancel()
	u, err := subscription.wait(idle)
	switch {
	case ctx.Err() != nil:
		return u, ctx.Err()
	case isNameTaken(ReasonOf(err)):
		r.standBy(err)
		r.Client.sleep(ctx, standbyPause)
		return u, errStartOver
	case err != nil && err == idle.Err():
		return u, nil
	case err != nil:
		return u, err
	case u.origin.incarnation != r.history.incarnation || !isSameCluster(u.origin.pin.latestText(), r.history.cluster):
		r.history = nil
		r.Client.sleep(ctx, firstPause)
		return u, errStartOver
	}
	// The identity of a cluster may grow.
	r.current.cluster = max(r.current.cluster, u.origin.pin.latestText())
	return u, nil
}

func (r *projectionRun[E, Tx]) standBy(refusal error) {
	if !r.standsBy {
		busy, _ := errors.AsType[*APIError](refusal)
		r.logger.Info("tidemark: a projection stands by, because another instance is active", "node", busy.Detail.GetSubscriberBusy().GetNodeId())
	}
	r.standsBy, r.failures = true, 0
	r.isStandingBy.Store(true)
}

// takeOver follows the start of the subscription, which makes this instance the active one.
func (r *projectionRun[E, Tx]) takeOver(ctx context.Context) (err error) {
	if r.standsBy {
		r.logger.Info("tidemark: a projection takes over")
		r.end()
		r.standsBy = false
	}
	if err := r.report(ctx, &v1.CommitPositionRequest{Rewind: true}); err != nil {
		return err
	}
	if err := r.checkSelection(ctx, true); err != nil {
		return err
	}
	if r.current.position == Start && r.history.cut != Nothing && !r.hasWarnedCut {
		r.hasWarnedCut = true
		r.logger.Warn("tidemark: a projection begins without the events that retention has removed", "cut", r.history.cut)
	}
	_, r.current.query, err = r.query()
	return err
}

// advance commits the events with their checkpoint. If that is the stored one, it only looks whether it still is.
func (r *projectionRun[E, Tx]) advance(ctx context.Context, events []*Event, position Position) error {
	next := r.current
	if next.position = position; len(events) > 0 {
		next.applied = events[len(events)-1].Position
	}
	text := next.String()
	if text == r.stored {
		stored, err := r.readCheckpoint(ctx)
		if err == nil && stored != text {
			err = errStartOver
		}
		return err
	}
	if err := r.apply(ctx, r.withoutSkipped(events), text); err != nil {
		return err
	}
	r.current, r.stored = next, text
	return nil
}

func (r *projectionRun[E, Tx]) withoutSkipped(events []*Event) []*Event {
	return slices.DeleteFunc(events, func(event *Event) bool {
		isSkipped := slices.Contains(r.Skip, event.Position)
		if isSkipped && !slices.Contains(r.skipped, event.Position) {
			r.skipped = append(r.skipped, event.Position)
			r.logger.Warn("tidemark: a projection skips an event", "position", event.Position, "type", event.Type)
		}
		return isSkipped
	})
}

func (r *projectionRun[E, Tx]) apply(ctx context.Context, events []*Event, next string) error {
	batch, err := r.Events.decodeAll(events, r.logger)
	if undecodable, ok := errors.AsType[*DecodeError](err); ok {
		r.failedAt = &undecodable.Position
		return err
	}
	var failure error
	err = r.Client.WithProcessSpan(ctx, events, func(ctx context.Context) error {
		return r.update(ctx, func(tx Tx) (string, error) {
			if len(batch) > 0 {
				failure = r.Apply(ctx, tx, batch)
			}
			return next, failure
		})
	})
	if failure != nil && ctx.Err() == nil && !r.isTransient(err) {
		r.failedAt = new(r.firstFailingSave(ctx, events))
	}
	return err
}

// update changes the checkpoint, unless another instance has.
func (r *projectionRun[E, Tx]) update(ctx context.Context, change func(Tx) (string, error)) error {
	return r.fromStore(r.Store.Update(context.WithValue(ctx, activeKey{}, r.logger), r.Name, func(tx Tx, stored string) (string, error) {
		if stored != r.stored {
			return "", errStartOver
		}
		return change(tx)
	}))
}

// firstFailingSave returns the position of its first event, or else that of the first of all.
func (r *projectionRun[E, Tx]) firstFailingSave(ctx context.Context, events []*Event) Position {
	position := events[0].Position
	// Anew, because Apply may have changed its batch.
	batch, err := r.Events.decodeAll(events, r.logger)
	if err != nil || startOfLastSave(events) == 0 {
		return position
	}
	_ = r.update(ctx, func(tx Tx) (string, error) {
		for start, end := 0, 1; start < len(events); end++ {
			if end < len(events) && events[end].WriteID == events[start].WriteID {
				continue
			}
			if r.Apply(ctx, tx, batch[start:end:end]) != nil {
				position = events[start].Position
				break
			}
			start = end
		}
		return "", errStartOver
	})
	return position
}
