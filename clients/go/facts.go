package tidemark

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	v1 "tidemark/v1"
)

// Facts are what a decision is based on: all matches of a [Query], the result of [Latest], or a [FactList].
type Facts interface{ facts() []fact }

// FactList is several facts, which are read as of one position.
type FactList []Facts

type fact struct {
	query    Query
	isLatest bool
}

// Latest returns facts of which only the latest match of each alternative is read, as for a balance. The whole query is
// observed.
func Latest(query Query) Facts { return fact{query, true} }

func (q Query) facts() []fact { return []fact{{query: q}} }
func (f fact) facts() []fact  { return []fact{f} }

func (l FactList) facts() (all []fact) {
	for _, one := range l {
		all = append(all, one.facts()...)
	}
	return all
}

// Found is what was read for one query.
type Found struct {
	// Events are all matches in order. For the latest matches, they are those of the alternatives that have one.
	Events []*Event
	// Position is that of the latest match, or [Nothing]. A save can observe it with [Query.LatestAt].
	Position Position
	// ByAlternative is set for the latest matches. It has the match of each alternative of the query, or nil.
	ByAlternative []*Event
}

// Latest reads the latest match of each alternative of the query, all from one view.
func (c *Client) Latest(ctx context.Context, boundary string, query Query) (Found, error) {
	found, _, err := (&factReader{client: c, boundary: boundary}).readLatest(ctx, query, nil)
	return found, err
}

// A factReader reads the facts of one attempt at a decision.
type factReader struct {
	client    *Client
	boundary  string
	maxEvents int
	bond      bond
}

// read returns one Found for each fact, all as of one position.
func (r *factReader) read(ctx context.Context, facts []fact) ([]Found, error) {
	var deadline time.Time
	for {
		found, err := r.readOneState(ctx, facts)
		switch {
		case found != nil || err != nil:
			return found, err
		case deadline.IsZero():
			deadline = time.Now().Add(r.client.options.RequestTimeout)
		case time.Now().After(deadline):
			return nil, &UnavailableError{&APIError{Code: codes.Aborted, Message: "the events changed each time while they were read"}}
		}
	}
}

// readOneState returns nil if the reads do not show one state.
func (r *factReader) readOneState(ctx context.Context, facts []fact) ([]Found, error) {
	// An older node cannot read the latest matches as of a position, and the first read needs none.
	var latest, others []int
	for i, f := range facts {
		if f.isLatest {
			latest = append(latest, i)
		} else {
			others = append(others, i)
		}
	}
	all := make([]Found, len(facts))
	anyEvent := func(holds func(*Event) bool) bool {
		return slices.ContainsFunc(all, func(found Found) bool { return slices.ContainsFunc(found.Events, holds) })
	}
	var until *Position
	var clock int64
	room := r.maxEvents
	for count, i := range slices.Concat(latest, others) {
		var found Found
		var view *v1.ReadState
		var err error
		if facts[i].isLatest {
			found, view, err = r.readLatest(ctx, facts[i].query, until)
		} else {
			found, view, err = r.readAll(ctx, facts[i].query, until, room)
		}
		if err != nil {
			return nil, err
		}
		isRemoved := func(e *Event) bool { return e.Position.Compare(PositionFromProto(view.GetRemovedTo())) <= 0 }
		if isTooNew := until != nil && found.Position.Compare(*until) > 0; isTooNew || anyEvent(isRemoved) {
			return nil, nil
		}
		if count == 0 && view.GetHeadPosition() != nil {
			until = new(PositionFromProto(view.HeadPosition))
		}
		clock = max(clock, int64(view.GetClockMs()))
		room -= len(found.Events)
		all[i] = found
	}
	hasExpired := func(e *Event) bool { return !e.ExpiresAt.IsZero() && e.ExpiresAt.UnixMilli() <= clock }
	if len(facts) > 1 && anyEvent(hasExpired) {
		return nil, nil
	}
	return all, nil
}

func (r *factReader) readLatest(ctx context.Context, q Query, until *Position) (Found, *v1.ReadState, error) {
	query, err := q.Proto()
	if err != nil {
		return Found{}, nil, err
	}
	c := call{method: v1.EventStore_GetLatestByCriteria_FullMethodName, bond: &r.bond}
	request := &v1.GetLatestByCriteriaRequest{
		Boundary:      r.boundary,
		Criteria:      query.Criteria,
		Text:          query.Text,
		UntilPosition: optionalPosition(until),
		Count:         math.MaxUint32,
	}
	var found Found
	for {
		var page v1.GetLatestByCriteriaResponse
		if err := r.client.newAttempts(ctx).unary(ctx, c, request, &page); err != nil {
			return Found{}, nil, err
		}
		r.bond.isFixed = true
		position := PositionFromProto(page.ContextPosition)
		if request.FromIndex > 0 && position != found.Position {
			// If a fact has changed between two pages, it may do so each time. One response is of one view.
			found, request.FromIndex, request.Count = Found{}, 0, 0
			continue
		}
		found.Position = position
		for _, result := range page.Results {
			found.ByAlternative = append(found.ByAlternative, EventFromProto(result.Event))
		}
		if request.FromIndex = page.NextIndex; page.NextIndex == 0 {
			if len(query.Criteria) > len(q.alternatives) && len(query.Criteria) == len(found.ByAlternative) {
				found.ByAlternative = latestOfEach(q.alternatives, found.ByAlternative)
			}
			found.Events = withoutNil(found.ByAlternative)
			return found, page.ReadState, nil
		}
	}
}

// latestOfEach joins the matches of the criteria that stand for one alternative.
func latestOfEach(alternatives [][]term, byCriterion []*Event) []*Event {
	latest := make([]*Event, len(alternatives))
	for i, terms := range alternatives {
		count := len(criteriaOf(terms))
		if matches := withoutNil(byCriterion[:count]); len(matches) > 0 {
			latest[i] = slices.MaxFunc(matches, byPosition)
		}
		byCriterion = byCriterion[count:]
	}
	return latest
}

func withoutNil(events []*Event) (present []*Event) {
	for _, event := range events {
		if event != nil {
			present = append(present, event)
		}
	}
	return present
}

func (r *factReader) readAll(ctx context.Context, q Query, until *Position, room int) (Found, *v1.ReadState, error) {
	query, err := q.Proto()
	if err != nil {
		return Found{}, nil, err
	}
	request := &v1.ReadEventsRequest{Boundary: r.boundary, Query: query, Consistency: Linearizable().proto()}
	all := &reader{client: r.client, request: request, bond: &r.bond}
	found := Found{Position: Nothing}
	for event, err := range all.events(ctx) {
		if err != nil {
			return Found{}, nil, err
		}
		if until != nil && event.Position.Compare(*until) > 0 {
			break
		}
		if len(found.Events) >= room {
			const advice = "narrow the query, use Latest, or raise MaxEvents"
			return Found{}, nil, fmt.Errorf("%w: the limit is %d; %s", ErrTooManyEvents, r.maxEvents, advice)
		}
		found.Events, found.Position = append(found.Events, event), event.Position
	}
	return found, all.firstView, nil
}

// eventsOf returns each event once, in the order of the log.
func eventsOf(found []Found) (events []*Event) {
	for _, one := range found {
		events = append(events, one.Events...)
	}
	slices.SortFunc(events, byPosition)
	return slices.CompactFunc(events, func(a, b *Event) bool { return a.Position == b.Position })
}

func byPosition(a, b *Event) int { return a.Position.Compare(b.Position) }
