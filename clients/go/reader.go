package tidemark

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	v1 "tidemark/v1"
)

// A reader reads many events over a stream, and continues at another node when that breaks.
type reader struct {
	client *Client
	// The request is for the next stream: its start advances, and its count shrinks.
	request *v1.ReadEventsRequest
	bond    *bond

	stream     *stream
	firstView  *v1.ReadState
	isResumed  bool
	isFinished bool
}

func (r *reader) events(ctx context.Context) iter.Seq2[*Event, error] {
	return func(yield func(*Event, error) bool) {
		defer r.closeStream()
		for !r.isFinished {
			page, err := r.nextPage(ctx)
			for _, event := range page {
				if err = cmp.Or(ctx.Err(), r.client.enter()); err != nil {
					break
				}
				if !yield(event, nil) {
					return
				}
			}
			if err != nil {
				yield(nil, err)
				return
			}
		}
	}
}

// nextPage returns when the search has advanced, even without events.
func (r *reader) nextPage(ctx context.Context) ([]*Event, error) {
	a := r.client.newAttempts(ctx)
	for {
		deadline, err := a.nextDeadline(ctx)
		if err != nil {
			return nil, err
		}
		n := r.client.topology.preferred.Load()
		if r.stream != nil {
			n = r.stream.node
		}
		response, err := r.receive(ctx, n, deadline)
		if err != nil {
			r.closeStream()
			if err := a.failed(ctx, n, err); err != nil {
				return nil, err
			}
			continue
		}
		n.succeeded()
		r.bond.isFixed = true
		hasAdvanced := PositionFromProto(response.NextPosition) != PositionFromProto(r.request.FromPosition)
		if events := r.take(response); hasAdvanced || len(events) > 0 || r.isFinished {
			return events, nil
		}
	}
}

func (r *reader) receive(ctx context.Context, n *node, deadline time.Time) (_ *v1.ReadEventsResponse, err error) {
	if r.stream == nil {
		r.isResumed = r.firstView != nil
		c := call{method: v1.EventStore_ReadEvents_FullMethodName, bond: r.bond}
		if r.stream, err = n.openStream(ctx, deadline, serverStreaming, c, r.request); err != nil {
			return nil, err
		}
	}
	response := &v1.ReadEventsResponse{}
	if err := r.stream.receive(response, time.Until(deadline)); err != nil {
		return nil, err
	}
	if response.NextPosition == nil {
		// The end follows at once. Nodes and proxies limit the resets of a connection, so a complete read sends none.
		_ = r.stream.receive(&v1.ReadEventsResponse{}, time.Until(deadline))
	}
	return response, r.checkView(response.ReadState)
}

// checkView remembers the first view, and checks that any other has at least as much.
func (r *reader) checkView(view *v1.ReadState) error {
	switch first := r.firstView; {
	case view == nil:
	case first == nil:
		r.firstView = view
		if r.request.Consistency.GetLinearizable() == nil && r.request.Consistency.GetAsFreshAs() == nil {
			r.request.Consistency = AtLeast(Position{0, int64(view.AppliedEventId)}).proto()
		}
	case view.AppliedEventId < first.AppliedEventId || view.ClockMs < first.ClockMs:
		// A view with an earlier clock hides events that had already happened.
		why := "the node lags behind the one that began the read"
		return &failure{refused, &APIError{Code: codes.Unavailable, Reason: v1.Reason_NOT_CAUGHT_UP, Message: why}}
	}
	return nil
}

func (r *reader) take(response *v1.ReadEventsResponse) []*Event {
	events := eventsFromProto(response.Events)
	r.isFinished = response.NextPosition == nil
	// The first stream keeps its own end. Later ones also show what came after the first view.
	isLater := func(e *Event) bool { return r.isResumed && e.Position.Prepare > int64(r.firstView.AppliedEventId) }
	if r.request.Direction == v1.Direction_DIRECTION_DESCENDING {
		events = slices.DeleteFunc(events, isLater)
	} else if end := slices.IndexFunc(events, isLater); end >= 0 {
		events, r.isFinished = events[:end], true
	}
	if left := r.request.Count; left > 0 {
		r.request.Count -= min(left, uint64(len(events)))
		r.isFinished = r.isFinished || r.request.Count == 0
	}
	r.request.FromPosition = response.NextPosition
	if r.isFinished {
		r.closeStream()
	}
	return events
}

func (r *reader) closeStream() {
	if r.stream != nil {
		r.stream.close()
		r.stream = nil
	}
}
