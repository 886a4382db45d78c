package tidemark

import (
	"cmp"
	"fmt"

	v1 "tidemark/v1"
)

// A mark says which matches of a query were read, and has the signs that they are stale (ADR 048).
type mark struct {
	// Origin names the cluster, the incarnation and the last erasure. Without it the read cannot be continued.
	Origin               string
	Through, First, Last Position
	ExpiresMs            int64 // 0 if none expires.
	// AppendedMs is of the last match, because a node that has lost it may assign its position again. 0 in older snapshots.
	AppendedMs int64
}

// next has the last match read again, which shows that the node still has it.
func (m *mark) next() *v1.Position {
	if m.Last != Nothing {
		return m.Last.Proto()
	}
	if m.Through == Start {
		return nil
	}
	return Position{m.Through.Commit, m.Through.Prepare + 1}.Proto()
}

// hasLostEvents reports whether one of the matches has expired or was removed.
func (m *mark) hasLostEvents(view *v1.ReadState) bool {
	isCut := m.First != Nothing && m.First.Compare(PositionFromProto(view.GetRemovedTo())) <= 0
	return isCut || m.ExpiresMs != 0 && m.ExpiresMs <= int64(view.GetClockMs())
}

// continuesIn goes on with a read from next, unless that shows other matches up to here.
func (m *mark) continuesIn(view *v1.ReadState, events []*Event) bool {
	var origin string
	// A node has no digest until it has the cluster's nonce.
	if view != nil && view.ClusterDigest != nil {
		origin = fmt.Sprintf("%d.%d.%d", view.GetClusterDigest(), view.GetIncarnation(), view.GetErasedId())
	}
	if m.Origin == "" {
		m.Origin = origin
		return true
	}
	hasLast := len(events) > 0 && events[0].Position == m.Last && (m.AppendedMs == 0 || m.AppendedMs == events[0].AppendedAt.UnixMilli())
	return (hasLast || m.Last == Nothing) && m.Origin == origin && isWithin(m.Through, view) && !m.hasLostEvents(view)
}

func isWithin(position Position, view *v1.ReadState) bool {
	return view.GetHeadPosition() == nil || position.Compare(PositionFromProto(view.HeadPosition)) <= 0
}

// A factHistory has the matches of one fact, from one attempt to the next.
type factHistory struct {
	fact
	mark
	events []*Event
	// fold takes the events of a cached model instead.
	fold fold
}

func (h *factHistory) clear() {
	h.mark, h.events = mark{First: Nothing, Last: Nothing}, nil
	if h.fold != nil {
		h.fold.clear()
	}
}

// add takes events in the order of the log.
func (h *factHistory) add(events []*Event) error {
	for _, event := range events {
		if h.Through, h.Last = event.Position, event.Position; h.First == Nothing {
			h.First = event.Position
		}
		h.AppendedMs = event.AppendedAt.UnixMilli()
		if at := event.ExpiresAt.UnixMilli(); !event.ExpiresAt.IsZero() {
			h.ExpiresMs = min(cmp.Or(h.ExpiresMs, at), at)
		}
	}
	if h.fold != nil {
		return h.fold.take(events)
	}
	h.events = append(h.events, events...)
	return nil
}
