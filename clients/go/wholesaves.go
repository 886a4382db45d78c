package tidemark

import (
	"context"
	"slices"

	v1 "tidemark/v1"
)

// wholeSaves holds the last events of a subscription back while their save may go on.
type wholeSaves struct {
	client   *Client
	boundary string
	query    Query

	held        []*Event // All of one save.
	hasCaughtUp bool
	// isUnmarked is set if the last batch came from an older node, which does not say whether a save goes on.
	isUnmarked bool
}

// take returns the events whose saves are complete, and the position up to which nothing else remains, if there is a new one.
func (w *wholeSaves) take(ctx context.Context, u update) (events []*Event, position *Position, err error) {
	isWhole := u.isCaughtUp || len(w.held) == 0
	if len(u.events) > 0 {
		w.held = append(w.held, u.events...)
		w.isUnmarked = u.hasMore == nil
		isWhole = !w.isUnmarked && !*u.hasMore
	}
	w.hasCaughtUp = w.hasCaughtUp || u.isCaughtUp
	if !isWhole && w.isUnmarked && w.hasCaughtUp {
		if isWhole, err = w.endsSave(ctx, w.held[len(w.held)-1]); err != nil {
			return nil, nil, err
		}
	}
	switch {
	case isWhole:
		events, w.held, position = w.held, nil, u.position
	case len(u.events) > 0:
		// Only the new events and the one before them are searched, so a large save takes linear time.
		from := max(len(w.held)-len(u.events)-1, 0)
		if start := startOfLastSave(w.held[from:]); start > 0 {
			events, w.held = w.held[:from+start], slices.Clone(w.held[from+start:])
		}
	}
	if position == nil && len(events) > 0 {
		position = &events[len(events)-1].Position
	}
	return events, position, nil
}

// endsSave asks whether the next match belongs to another save.
func (w *wholeSaves) endsSave(ctx context.Context, last *Event) (bool, error) {
	for event, err := range w.client.Read(ctx, w.boundary, w.query, From(last.Position), Limit(2), AtLeast(last.Position)) {
		switch {
		case ReasonOf(err) == v1.Reason_PERMISSION_DENIED:
			// A new subscription says when it has caught up.
			return false, errStartOver
		case err != nil:
			return false, err
		case event.Position != last.Position:
			return event.WriteID != last.WriteID, nil
		}
	}
	return true, nil
}

func startOfLastSave(events []*Event) int {
	start := len(events) - 1
	for start > 0 && events[start-1].WriteID == events[start].WriteID {
		start--
	}
	return start
}
