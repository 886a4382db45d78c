package tidemark

import (
	"context"
	"iter"
	"math"

	v1 "tidemark/v1"
)

// Consistency is how fresh a read must be. It is a [ReadOption]. The zero value is [Linearizable].
type Consistency struct {
	isLocal bool
	atLeast *Position
}

// Linearizable sees everything that was acknowledged before the read began.
func Linearizable() Consistency { return Consistency{} }

// Local sees the state of the node that is asked, which may be stale.
func Local() Consistency { return Consistency{isLocal: true} }

// AtLeast sees everything up to this position, such as that of an earlier save.
func AtLeast(position Position) Consistency { return Consistency{atLeast: &position} }

func (c Consistency) proto() *v1.ReadConsistency {
	switch {
	case c.atLeast != nil:
		return &v1.ReadConsistency{Level: &v1.ReadConsistency_AtLeast{AtLeast: c.atLeast.Proto()}}
	case c.isLocal:
		return &v1.ReadConsistency{Level: &v1.ReadConsistency_Local{Local: &v1.Local{}}}
	default:
		return &v1.ReadConsistency{Level: &v1.ReadConsistency_Linearizable{Linearizable: &v1.Linearizable{}}}
	}
}

// ReadOption configures [Client.Read].
type ReadOption interface{ applyToRead(*readSettings) }

type readSettings struct {
	from, after     *Position
	limit           *int
	isDescending    bool
	consistency     Consistency
	contextPosition *Position
	nodeID          *uint64
}

type readOption func(*readSettings)

func (o readOption) applyToRead(s *readSettings)  { o(s) }
func (c Consistency) applyToRead(s *readSettings) { s.consistency = c }

// From begins a read at this position. By default it begins at the oldest event, or with [Descending] at the newest.
func From(position Position) ReadOption {
	return readOption(func(s *readSettings) { s.from = &position })
}

// After begins an ascending read after this position, such as an earlier [Client.Head].
func After(position Position) ReadOption {
	return readOption(func(s *readSettings) { s.after = &position })
}

// Limit ends a read after n events.
func Limit(n int) ReadOption {
	return readOption(func(s *readSettings) { s.limit = &n })
}

// Descending reads the newest event first.
func Descending() ReadOption {
	return readOption(func(s *readSettings) { s.isDescending = true })
}

// ContextPosition stores the largest position of the read, or [Nothing], in target after the last event. After an
// ascending read of all matches, observe it with [Query.LatestAt].
func ContextPosition(target *Position) ReadOption {
	return readOption(func(s *readSettings) { s.contextPosition = target })
}

// NodeID stores the id of the node whose state the read shows in target, after the last event. With [Local] that is the
// leader, unless [Options.DisableDiscovery] is set.
func NodeID(target *uint64) ReadOption {
	return readOption(func(s *readSettings) { s.nodeID = target })
}

func (s readSettings) request(boundary string, query Query) (_ *v1.ReadEventsRequest, err error) {
	request := &v1.ReadEventsRequest{
		Boundary:     boundary,
		FromPosition: optionalPosition(s.from),
		Direction:    v1.Direction_DIRECTION_ASCENDING,
		Consistency:  s.consistency.proto(),
	}
	if s.isDescending {
		request.Direction = v1.Direction_DIRECTION_DESCENDING
	}
	if s.after != nil && (s.from != nil || s.isDescending) {
		return nil, invalidf("After cannot be combined with From or Descending")
	}
	if s.after != nil && s.after.Compare(Start) > 0 {
		request.FromPosition = Position{s.after.Commit, min(s.after.Prepare, math.MaxInt64-1) + 1}.Proto()
	}
	if s.limit != nil {
		if err := checkPositive("Limit", *s.limit); err != nil {
			return nil, err
		}
		request.Count = uint64(*s.limit)
	}
	request.Query, err = query.optionalProto()
	return request, err
}

// Read returns the events that match, in order. The zero Query reads every event. An error is the last element.
//
// Each loop over the result is a read of its own, whose end is fixed when its first message arrives. If its node fails,
// it continues at another one, and neither skips nor repeats an event. The loop may take any time between two events.
func (c *Client) Read(ctx context.Context, boundary string, query Query, options ...ReadOption) iter.Seq2[*Event, error] {
	var settings readSettings
	for _, option := range options {
		option.applyToRead(&settings)
	}
	return func(yield func(*Event, error) bool) {
		request, err := settings.request(boundary, query)
		if err != nil {
			yield(nil, err)
			return
		}
		largest := Nothing
		r := &reader{client: c, request: request, bond: &bond{}}
		for event, err := range r.events(ctx) {
			if !yield(event, err) || err != nil {
				return
			}
			if event.Position.Compare(largest) > 0 {
				largest = event.Position
			}
		}
		if settings.contextPosition != nil {
			*settings.contextPosition = largest
		}
		if settings.nodeID != nil {
			*settings.nodeID = r.firstView.GetNodeId()
		}
	}
}

// Head returns the position after which all events sort that become visible later.
func (c *Client) Head(ctx context.Context, boundary string) (Position, error) {
	request := &v1.CountEventsRequest{Boundary: boundary, UntilPosition: Start.Proto()}
	response, err := v1.NewEventStoreClient(c.Conn()).CountEvents(ctx, request)
	return PositionFromProto(response.GetHeadPosition()), err
}

// Count returns the number of events that match, up to the current head. The zero Query counts every event.
func (c *Client) Count(ctx context.Context, boundary string, query Query) (count uint64, err error) {
	request := &v1.CountEventsRequest{Boundary: boundary}
	if request.Query, err = query.optionalProto(); err != nil {
		return 0, err
	}
	return c.count(ctx, request)
}

// count changes the request.
func (c *Client) count(ctx context.Context, request *v1.CountEventsRequest) (count uint64, _ error) {
	for {
		page, err := v1.NewEventStoreClient(c.Conn()).CountEvents(ctx, request)
		if err != nil {
			return 0, err
		}
		if count += page.Count; page.NextPosition == nil {
			return count, nil
		}
		if request.FromPosition = page.NextPosition; request.UntilPosition == nil {
			request.UntilPosition = page.HeadPosition
		}
	}
}

// TrackedPosition returns the position that the latest save with a [Tracking] of this source has stored, if there is one.
func (c *Client) TrackedPosition(ctx context.Context, boundary, source string) (position uint64, found bool, err error) {
	response, err := v1.NewEventStoreClient(c.Conn()).GetTracking(ctx, &v1.GetTrackingRequest{Boundary: boundary, Source: source})
	return response.GetTracking().GetPosition(), response.GetTracking() != nil, err
}
