package tidemark

import (
	"context"
	"fmt"
	"slices"
	"time"

	v1 "tidemark/v1"
)

// StateAsOf is like [Model.State], but ignores the events after this position. A cached model is folded from the start.
// Events that have expired or were removed since then are missing, and so are erased fields.
//
// A position that retention has removed is refused with the reason HISTORY_REMOVED, and one that a restore has lost
// with HISTORY_LOST.
func (m Model[S]) StateAsOf(ctx context.Context, client *Client, boundary string, position Position, options ...DecideOption) (S, error) {
	if position == Nothing {
		position = Start
	}
	return m.read(ctx, client, boundary, &position, options)
}

// StateAsOfTime is [Model.StateAsOf] the last event that happened at or before this time, by the leader's clock.
func (m Model[S]) StateAsOfTime(ctx context.Context, client *Client, boundary string, at time.Time, options ...DecideOption) (state S, err error) {
	position, err := client.positionAt(ctx, boundary, at)
	if err != nil {
		return state, err
	}
	return m.StateAsOf(ctx, client, boundary, position, options...)
}

// StateAsOfWritten is [Model.StateAsOf] the end of an append, when its scheduled events had not happened yet.
func (m Model[S]) StateAsOfWritten(ctx context.Context, client *Client, boundary string, written Written, options ...DecideOption) (state S, err error) {
	position, err := client.endOf(ctx, boundary, written)
	if err != nil {
		return state, err
	}
	return m.StateAsOf(ctx, client, boundary, position, options...)
}

// endOf returns the head just after an append. A scheduled event lies elsewhere, but has the time of its append.
func (c *Client) endOf(ctx context.Context, boundary string, written Written) (Position, error) {
	first, last := Start, written.Position
	if _, err := fmt.Sscanf(written.WriteID, "%16x%16x%16x", new(uint64), &first.Commit, &first.Prepare); err != nil {
		return Nothing, invalidf("%q is not a write id: give the result of a save", written.WriteID)
	}
	for _, at := range []Position{last, first} {
		if slices.Contains(written.Handles, uint64(at.Prepare)) {
			return Position{at.Commit, last.Prepare}, nil
		}
		// In this order, because the event may happen meanwhile.
		scheduled, err := v1.NewSchedulesClient(c.Conn()).ListScheduled(ctx, &v1.ListScheduledRequest{Boundary: boundary, FromPosition: at.Proto(), Count: 1})
		if err != nil {
			return Nothing, err
		}
		page, err := v1.NewEventStoreClient(c.Conn()).GetEvents(ctx, &v1.GetEventsRequest{Boundary: boundary, FromPosition: at.Proto(), Count: 1})
		if err != nil {
			return Nothing, err
		}
		for _, event := range eventsFromProto(append(scheduled.Events, page.Events...)) {
			if event.Position == at {
				then, err := c.positionAt(ctx, boundary, event.AppendedAt)
				return Position{then.Commit, min(then.Prepare, last.Prepare)}, err
			}
		}
	}
	return Nothing, invalidf("the first and the last event of this append are gone or were moved: give a position or a time")
}

// positionAt returns the cut or Nothing if no event is that old.
func (c *Client) positionAt(ctx context.Context, boundary string, at time.Time) (Position, error) {
	query, err := Tag("@time").Lte(at).Proto()
	if err != nil {
		return Nothing, err
	}
	request := &v1.GetEventsRequest{Boundary: boundary, Query: query, Count: 1, Direction: v1.Direction_DIRECTION_DESCENDING}
	for {
		page, err := v1.NewEventStoreClient(c.Conn()).GetEvents(ctx, request)
		switch {
		case err != nil:
			return Nothing, err
		case len(page.Events) > 0:
			return PositionFromProto(page.Events[0].Position), nil
		case !page.HasMore:
			return PositionFromProto(page.ReadState.GetRemovedTo()), nil
		}
		// The page has ended at the scan budget.
		request.FromPosition = page.NextPosition
	}
}

// checkHistory lets the node refuse a position that was removed or lost, also while the facts were read.
func (r *factReader) checkHistory(ctx context.Context) error {
	if *r.asOf == Start {
		return nil
	}
	request := &v1.GetEventsRequest{Boundary: r.boundary, FromPosition: r.asOf.Proto(), Count: 1}
	return r.client.newAttempts(ctx).unary(ctx, call{method: v1.EventStore_GetEvents_FullMethodName, bond: &r.bond}, request, &v1.GetEventsResponse{})
}

func (r *factReader) isTooLate(position Position) bool {
	return r.asOf != nil && position.Compare(*r.asOf) > 0
}
