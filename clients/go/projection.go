package tidemark

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	v1 "tidemark/v1"
)

const maxWaitPoll = 50 * time.Millisecond

// Store is a database with the tables of a projection and its checkpoint, which is an opaque string. Tx is the type of
// its transactions. The package tidemark/sqlstore has a store for database/sql. See also [TransientErrors].
type Store[Tx any] interface {
	// Checkpoint returns the committed checkpoint of a projection, which is empty at first. It must return when ctx ends,
	// because the deadline of [Projection.Wait] rests on that.
	Checkpoint(ctx context.Context, name string) (string, error)
	// Update begins a transaction, locks the checkpoint against other updates, and passes it to change. It then stores
	// the checkpoint that change returns, and commits. If change fails, it rolls back and returns that error.
	Update(ctx context.Context, name string, change func(tx Tx, checkpoint string) (string, error)) error
}

// TransientErrors is a [Store] whose outages a projection outlasts.
type TransientErrors interface {
	// IsTransient reports whether an error of Checkpoint or Update may pass by itself, as after a lost connection or a
	// deadlock. The projection then pauses, reads its checkpoint again, and goes on.
	IsTransient(err error) bool
}

type activeKey struct{}

// ActiveInstance tells a [Store] whether the active instance of a projection calls Update, and returns its logger. Any
// other instance that holds the lock on the checkpoint has been superseded then, so the store may end its session.
func ActiveInstance(ctx context.Context) (logger *slog.Logger, isActive bool) {
	logger, isActive = ctx.Value(activeKey{}).(*slog.Logger)
	return logger, isActive
}

// Projection applies events to a read model exactly once. Of the instances with one name, which must share one database,
// one is active and the others stand by. All fields but Skip are required.
//
// Its checkpoint names the boundary, the log and the selection. A projection ends with [ErrOtherLog] if the log is
// another one, which also has the reason HISTORY_LOST if a restore has lost events that it has applied. It ends with
// [ErrSelectionChanged] if its selection has other events up to the checkpoint.
type Projection[E DomainEvent, Tx any] struct {
	Client   *Client
	Boundary string
	// Name is its subscriber name in the boundary, and the key of its checkpoint.
	Name   string
	Events Selection[E]
	Store  Store[Tx]
	// Apply runs in the transaction that stores the checkpoint, and gets whole saves. If it fails, the batch is rolled
	// back, and its error ends Run or CatchUp, unless the store calls it transient. To find the position of the failure,
	// Apply first gets the saves of the batch one by one, in a transaction that is rolled back too.
	Apply func(ctx context.Context, tx Tx, batch []Decoded[E]) error
	// Skip has the positions of events that are neither decoded nor applied. It is the way past an event that always fails.
	Skip []Position

	isStandingBy atomic.Bool
	compared     atomic.Pointer[comparedSelections]
}

// Run applies events until ctx ends, and then returns nil. It waits forever for an unavailable cluster, and after
// transient errors of the store. It reports any other error to the cluster before it returns it.
func (p *Projection[E, Tx]) Run(ctx context.Context) error {
	r := p.newRun()
	defer r.end()
	for {
		err := r.follow(ctx, nil)
		if ctx.Err() != nil {
			return nil
		}
		switch _, isUnavailable := errors.AsType[*UnavailableError](err); {
		case isUnavailable:
			r.logger.Warn("tidemark: a projection waits for its cluster", "error", err)
		case r.isTransient(err):
			r.outlast(ctx, err)
		case err != nil:
			return r.fail(ctx, err)
		}
	}
}

// CatchUp applies the events that were saved before this call, or waits until the active instance has. It outlasts
// transient errors of the store for up to the request timeout.
func (p *Projection[E, Tx]) CatchUp(ctx context.Context) error {
	r := p.newRun()
	defer r.end()
	target, err := p.latestMatch(ctx)
	for isReached := false; err == nil && !isReached; {
		if err = r.follow(ctx, &target); err == nil {
			isReached, err = r.hasReached(ctx, target)
		}
		if ctx.Err() == nil && r.isTransient(err) && r.outlast(ctx, err) < p.Client.options.RequestTimeout {
			err = nil
		}
	}
	return r.fail(ctx, err)
}

// Wait returns when the read model shows all events that were saved before this call. The projection may run in another
// process. Without a deadline in ctx, it waits for up to the request timeout.
func (p *Projection[E, Tx]) Wait(ctx context.Context) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, p.Client.options.RequestTimeout)
		defer cancel()
	}
	target, err := p.latestMatch(ctx)
	if err != nil {
		return err
	}
	r := p.newRun()
	advice := errors.New("check that it is running")
	for polls := 1; ; polls++ {
		isReached, err := r.hasReached(ctx, target)
		if ctx.Err() == nil && r.isTransient(err) {
			advice, err = err, nil
		}
		if err == nil && !isReached {
			p.Client.sleep(ctx, backoff(polls, time.Millisecond, maxWaitPoll))
			err = cmp.Or(ctx.Err(), p.Client.enter())
		}
		if err != nil && ctx.Err() == context.DeadlineExceeded {
			return fmt.Errorf("tidemark: the projection %s has not caught up; %w: %w", p.Name, advice, ctx.Err())
		}
		if err != nil || isReached {
			return err
		}
	}
}

// IsStandingBy reports whether Run or CatchUp waits, because another instance is active.
func (p *Projection[E, Tx]) IsStandingBy() bool { return p.isStandingBy.Load() }

// Reset calls clearTables and empties the checkpoint in one transaction. The active instance then rebuilds the read model.
//
// If retention has removed events of the boundary, and the checkpoint is not empty, it returns [ErrPartialRebuild].
func (p *Projection[E, Tx]) Reset(ctx context.Context, clearTables func(context.Context, Tx) error) error {
	response, err := v1.NewBoundariesClient(p.Client.Conn()).GetBoundary(ctx, &v1.GetBoundaryRequest{Name: p.Boundary})
	if err != nil && ReasonOf(err) != v1.Reason_BOUNDARY_UNKNOWN {
		return err
	}
	return p.reset(ctx, PositionFromProto(response.GetBoundary().GetRemovedTo()), clearTables)
}

// ResetPartial is like Reset, but accepts that the rebuild gets only the events that remain. It needs no cluster.
func (p *Projection[E, Tx]) ResetPartial(ctx context.Context, clearTables func(context.Context, Tx) error) error {
	return p.reset(ctx, Nothing, clearTables)
}

func (p *Projection[E, Tx]) reset(ctx context.Context, cut Position, clearTables func(context.Context, Tx) error) error {
	err := p.Store.Update(ctx, p.Name, func(tx Tx, stored string) (string, error) {
		if stored != "" && cut != Nothing {
			return "", fmt.Errorf("%w, up to %s in %s: keep the projection %s, or call ResetPartial", ErrPartialRebuild, cut, p.Boundary, p.Name)
		}
		return "", clearTables(ctx, tx)
	})
	if err == nil {
		// So that retention keeps what the rebuild needs. The instance that rebuilds says so too.
		ctx, cancel := context.WithTimeout(ctx, bestEffortTimeout)
		defer cancel()
		_ = p.newRun().report(ctx, &v1.CommitPositionRequest{Rewind: true})
	}
	return err
}

// AcceptSelection stores the selection in the checkpoint, so that the projection goes on after [ErrSelectionChanged]. The
// read model keeps what the former selection has made of the events up to the checkpoint.
func (p *Projection[E, Tx]) AcceptSelection(ctx context.Context) error {
	_, query, err := p.query()
	if err != nil {
		return err
	}
	return p.Store.Update(ctx, p.Name, func(_ Tx, stored string) (string, error) {
		c, err := parseCheckpoint(stored, p.Name)
		if err = cmp.Or(err, c.checkBoundary(p.Boundary, p.Name)); err != nil || c.isEmpty() {
			return stored, err
		}
		c.query, c.boundary = query, p.Boundary
		return c.String(), nil
	})
}

// query also returns the selection in the form that a checkpoint has.
func (p *Projection[E, Tx]) query() (message *v1.Query, encoded string, err error) {
	if message, err = p.Events.Query().Proto(); err == nil {
		encoded, err = encodeQuery(message)
	}
	return message, encoded, err
}

func (p *Projection[E, Tx]) latestMatch(ctx context.Context) (Position, error) {
	for event, err := range p.Client.Read(ctx, p.Boundary, p.Events.Query(), Descending(), Limit(1)) {
		if err != nil {
			return Start, err
		}
		return event.Position, nil
	}
	return Start, nil
}
