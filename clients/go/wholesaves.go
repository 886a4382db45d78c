package tidemark

import "slices"

// wholeSaves holds the last events of a subscription back while their save may go on.
type wholeSaves struct {
	held []*Event // All of one save.
}

// take returns the events whose saves are complete, and the position up to which nothing else remains, if there is a new one.
func (w *wholeSaves) take(u update) (events []*Event, position *Position) {
	isWhole := u.isCaughtUp || len(w.held) == 0
	if len(u.events) > 0 {
		w.held = append(w.held, u.events...)
		isWhole = !u.hasMore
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
	return events, position
}

func startOfLastSave(events []*Event) int {
	start := len(events) - 1
	for start > 0 && events[start-1].WriteID == events[start].WriteID {
		start--
	}
	return start
}
