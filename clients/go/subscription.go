package tidemark

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync"

	v1 "tidemark/v1"
)

// SubscribeOptions configure one subscription.
type SubscribeOptions struct {
	// Query selects the events. By default the subscription has every event.
	Query Query
	// After is the position after which it begins: new(tidemark.Start) for all events. By default it begins with the
	// latest match.
	After *Position
	// Name can be used by one subscriber at a time, and the cluster can store a position for it.
	Name string
	// Resume begins after the position that was committed under Name, if there is one.
	Resume bool
	// Consistency is how fresh the first read must be.
	Consistency Consistency
}

// Subscription follows the events of a boundary: stored ones, and then new ones as they happen. If its node fails, it
// continues at another one, and neither skips nor repeats an event.
//
// One goroutine at a time may receive from it. Any goroutine may call its other methods.
type Subscription struct {
	client *Client
	ctx    context.Context // Ends with the subscription.
	cancel context.CancelFunc
	feed   *feed

	receiving sync.Mutex
	pending   chan update // Not nil while the feed is being asked.
	events    []*Event    // They have arrived, and were not taken yet.

	mu     sync.Mutex
	taken  *Position
	origin origin
}

// Item is what a subscription has received: an event, or the notice that it has caught up.
type Item struct {
	// Event is nil if the subscriber now has every event that its node had. That notice comes again whenever a lagging
	// subscriber catches up.
	Event    *Event
	Position Position
}

// Subscribe returns a subscription, which opens when it is first asked for an event. Close it after use.
func (c *Client) Subscribe(boundary string, options SubscribeOptions) *Subscription {
	s := &Subscription{client: c, feed: newFeed(c, boundary, options)}
	s.ctx, s.cancel = context.WithCancel(c.lifetime)
	return s
}

// Events returns the events as they come. Only an error ends the sequence. Leaving the loop does not close the
// subscription, and another loop continues with the next event.
func (s *Subscription) Events(ctx context.Context) iter.Seq2[*Event, error] {
	return func(yield func(*Event, error) bool) {
		for {
			item, err := s.Receive(ctx)
			if err == nil && item.Event == nil {
				continue
			}
			if !yield(item.Event, err) || err != nil {
				return
			}
		}
	}
}

// Receive waits for the next item. If ctx ends first, the subscription stays open and loses nothing. It fails with an
// [*UnavailableError] if no node serves it within the request timeout after a break, and may then be called again.
func (s *Subscription) Receive(ctx context.Context) (Item, error) {
	if !s.receiving.TryLock() {
		return Item{}, errors.New("tidemark: another goroutine is receiving from this subscription: use a Worker to share events")
	}
	defer s.receiving.Unlock()
	for {
		if err := cmp.Or(ctx.Err(), s.closedError()); err != nil {
			return Item{}, err
		}
		if len(s.events) > 0 {
			event := s.events[0]
			s.events = s.events[1:]
			s.advance(event.Position)
			return Item{event, event.Position}, nil
		}
		u, err := s.wait(ctx)
		if err != nil {
			return Item{}, err
		}
		if s.events = u.events; u.isCaughtUp {
			return Item{Position: *u.position}, nil
		}
	}
}

// wait returns the next update of the feed. Its position counts as taken, unless it has events.
func (s *Subscription) wait(ctx context.Context) (update, error) {
	s.ask()
	select {
	case u := <-s.pending:
		s.pending = nil
		if err := cmp.Or(s.closedError(), u.err); err != nil {
			return update{}, err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.origin = u.origin; len(u.events) == 0 {
			s.taken = u.position
		}
		return u, nil
	case <-ctx.Done():
		return update{}, ctx.Err()
	}
}

// ask begins to receive the next update, unless that has begun.
func (s *Subscription) ask() {
	if s.pending == nil {
		pending := make(chan update, 1)
		go func() { pending <- s.feed.next(s.ctx) }()
		s.pending = pending
	}
}

func (s *Subscription) advance(position Position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken = &position
}

func (s *Subscription) closedError() error {
	// The client's end reaches s.ctx a moment later.
	if s.ctx.Err() != nil || s.client.lifetime.Err() != nil {
		return ErrClosed
	}
	return nil
}

// Position returns the position up to which the application has taken every matching event. It is [Nothing] at first.
func (s *Subscription) Position() Position {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *cmp.Or(s.taken, &Nothing)
}

// Commit stores the position of the subscription under its name, for Resume. Before there is one, it does nothing.
func (s *Subscription) Commit(ctx context.Context) error {
	s.mu.Lock()
	taken, origin := s.taken, s.origin
	s.mu.Unlock()
	if taken == nil {
		return nil
	}
	_, err := s.client.commitPosition(ctx, s.feed.boundary, s.feed.options.Name, *taken, origin.headers())
	return err
}

// Close ends the subscription and releases its name. It may be called twice, and always returns nil.
func (s *Subscription) Close() error {
	s.cancel()
	s.feed.close()
	return nil
}

// CommitPosition stores the position of a subscriber, unless a later one is stored. It returns the stored position.
func (c *Client) CommitPosition(ctx context.Context, boundary, name string, position Position) (Position, error) {
	return c.commitPosition(ctx, boundary, name, position, nil)
}

func (c *Client) commitPosition(ctx context.Context, boundary, name string, position Position, headers []string) (Position, error) {
	var response v1.CommitPositionResponse
	request := &v1.CommitPositionRequest{Boundary: boundary, SubscriberName: name, Position: position.Proto()}
	err := c.newAttempts(ctx).unary(ctx, call{method: v1.Subscriptions_CommitPosition_FullMethodName, headers: headers}, request, &response)
	return PositionFromProto(response.Position), err
}
