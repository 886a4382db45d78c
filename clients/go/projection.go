package tidemark

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	// An idle projection looks for a reset of its checkpoint this often.
	projectionIdle = 500 * time.Millisecond
	standbyPause   = 250 * time.Millisecond
	reportInterval = 5 * time.Second
	maxWaitPoll    = 50 * time.Millisecond
)

// errSuperseded means that another instance has the subscriber name, or has changed the checkpoint.
var errSuperseded = errors.New("tidemark: another instance of the projection is active")

// Store is a database with the tables of a projection and its checkpoint, which is an opaque string. Tx is the type of
// its transactions. The package tidemark/sqlstore has a store for database/sql.
type Store[Tx any] interface {
	// Checkpoint returns the committed checkpoint of a projection, which is empty at first.
	Checkpoint(ctx context.Context, name string) (string, error)
	// Update begins a transaction, locks the checkpoint against other updates, and passes it to change. It then stores
	// the checkpoint that change returns, and commits. If change fails, it rolls back and returns that error.
	Update(ctx context.Context, name string, change func(tx Tx, checkpoint string) (string, error)) error
}

// Projection applies events to a read model exactly once. Of the instances with one name, which must share one database,
// one is active and the others stand by. All fields are required.
type Projection[E DomainEvent, Tx any] struct {
	Client   *Client
	Boundary string
	// Name is its subscriber name in the boundary, and the key of its checkpoint.
	Name   string
	Events Selection[E]
	Store  Store[Tx]
	// Apply runs in the transaction that stores the checkpoint. If it fails, the batch is rolled back, and its error ends
	// Run or CatchUp.
	Apply func(ctx context.Context, tx Tx, batch []Decoded[E]) error
}

// Run applies events until ctx ends, and then returns nil. It waits for an unavailable cluster forever. If the checkpoint
// belongs to another log, as after a restore, it returns [ErrOtherLog].
func (p *Projection[E, Tx]) Run(ctx context.Context) error {
	for {
		err := p.follow(ctx, nil)
		if ctx.Err() != nil {
			return nil
		}
		if _, isUnavailable := errors.AsType[*UnavailableError](err); isUnavailable {
			p.Client.options.Logger.Warn("tidemark: a projection waits for its cluster", "name", p.Name, "error", err)
		} else if err != nil {
			return err
		}
	}
}

// CatchUp applies the events that were saved before this call, or waits until the active instance has.
func (p *Projection[E, Tx]) CatchUp(ctx context.Context) error {
	return p.reachLatestMatch(ctx, func(target Position) error { return p.follow(ctx, &target) })
}

// Wait returns when the read model shows all events that were saved before this call. The projection may run in another
// process. Without a deadline in ctx, it waits for up to the request timeout.
func (p *Projection[E, Tx]) Wait(ctx context.Context) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, p.Client.options.RequestTimeout)
		defer cancel()
	}
	polls := 0
	err := p.reachLatestMatch(ctx, func(Position) error {
		if polls++; polls > 1 {
			p.Client.sleep(ctx, backoff(polls-1, time.Millisecond, maxWaitPoll))
		}
		return cmp.Or(ctx.Err(), p.Client.enter())
	})
	if err != nil && polls > 0 && ctx.Err() == context.DeadlineExceeded {
		return fmt.Errorf("tidemark: the projection %s has not caught up; check that it is running: %w", p.Name, ctx.Err())
	}
	return err
}

// Reset calls clearTables and empties the checkpoint in one transaction. The active instance then rebuilds the read model.
func (p *Projection[E, Tx]) Reset(ctx context.Context, clearTables func(context.Context, Tx) error) error {
	return p.Store.Update(ctx, p.Name, func(tx Tx, _ string) (string, error) { return "", clearTables(ctx, tx) })
}

// reachLatestMatch calls step at least once, and until the checkpoint has reached the event that is now the latest.
func (p *Projection[E, Tx]) reachLatestMatch(ctx context.Context, step func(target Position) error) error {
	target := Start
	for event, err := range p.Client.Read(ctx, p.Boundary, p.Events.Query(), Descending(), Limit(1)) {
		if err != nil {
			return err
		}
		target = event.Position
	}
	for {
		if err := step(target); err != nil {
			return err
		}
		if current, err := p.checkpoint(ctx); err != nil || current.position.Compare(target) >= 0 {
			return err
		}
	}
}

// A checkpoint is stored as "POSITION INCARNATION@CLUSTER", in all clients (ADR 038).
type checkpoint struct {
	text     string
	position Position
	log      string
}

func (p *Projection[E, Tx]) checkpoint(ctx context.Context) (c checkpoint, err error) {
	if c.text, err = p.Store.Checkpoint(ctx, p.Name); err != nil || c.text == "" {
		return c, err
	}
	position, log, _ := strings.Cut(c.text, " ")
	c.log = log
	c.position, err = ParsePosition(position)
	return c, err
}

// follow ends at the target, or when it is superseded. The subscriber name only keeps other instances on standby:
// correctness rests on the comparison of the checkpoint.
func (p *Projection[E, Tx]) follow(ctx context.Context, target *Position) error {
	if p.Name == "" {
		return errors.New("tidemark: a projection needs a name")
	}
	current, err := p.checkpoint(ctx)
	if err != nil {
		return err
	}
	subscription := p.Client.Subscribe(p.Boundary, SubscribeOptions{Query: p.Events.Query(), After: &current.position, Name: p.Name})
	defer subscription.Close()
	var reported string
	var reportedAt time.Time
	for isDone := false; !isDone; {
		switch current, err = p.step(ctx, subscription, current); {
		case errors.Is(err, errSuperseded):
			return nil
		case err != nil:
			return err
		case subscription.Position() == Nothing:
			continue // It has not started yet.
		}
		isDone = target != nil && current.position.Compare(*target) >= 0
		// The cluster's copy of the position holds retention back, and shows the lag.
		if current.text != reported && (isDone || time.Since(reportedAt) >= reportInterval) {
			if err := subscription.Commit(ctx); err != nil {
				return err
			}
			reported, reportedAt = current.text, time.Now()
		}
	}
	return nil
}

// step applies the next batch, or waits for a while if there is none. It returns the new checkpoint.
func (p *Projection[E, Tx]) step(ctx context.Context, subscription *Subscription, current checkpoint) (checkpoint, error) {
	idle, cancel := context.WithTimeout(ctx, projectionIdle)
	defer cancel()
	u, err := subscription.wait(idle)
	next := current
	switch {
	case ctx.Err() != nil:
		return current, ctx.Err()
	case isNameTaken(ReasonOf(err)):
		p.Client.sleep(ctx, standbyPause)
		return current, errSuperseded
	case err != nil && err != idle.Err():
		return current, err
	case u.position != nil:
		// The identity of a cluster may grow.
		if log := u.origin.incarnation + "@" + u.origin.pin.latestText(); strings.HasPrefix(log, current.log) {
			next.log = log
		} else if !strings.HasPrefix(current.log, log) {
			return current, fmt.Errorf("%w, such as the one before a restore: reset the projection %s", ErrOtherLog, p.Name)
		}
		next.position, next.text = *u.position, u.position.String()+" "+next.log
		subscription.advance(next.position)
	}
	if next != current {
		return next, p.apply(ctx, u.events, current, next)
	}
	stored, err := p.checkpoint(ctx)
	if err == nil && stored != current {
		err = errSuperseded
	}
	return current, err
}

func (p *Projection[E, Tx]) apply(ctx context.Context, events []*Event, current, next checkpoint) error {
	batch, err := p.Events.decodeAll(events)
	if err != nil {
		return err
	}
	return p.Client.WithProcessSpan(ctx, events, func(ctx context.Context) error {
		return p.Store.Update(ctx, p.Name, func(tx Tx, stored string) (string, error) {
			if stored != current.text {
				return "", errSuperseded
			}
			if len(batch) == 0 {
				return next.text, nil
			}
			return next.text, p.Apply(ctx, tx, batch)
		})
	})
}
