package tidemark

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	v1 "tidemark/v1"
)

const fewEvents = 128

// A factReader reads the facts for each attempt of a decision: as of one position (ADR 030), with one barrier, and only
// what is new (ADR 048).
type factReader struct {
	client    *Client
	boundary  string
	maxEvents int
	histories []*factHistory
	// asOf is set for a past state, which bypasses the cache.
	asOf *Position
	// isOptimistic skips the barrier, if the cluster can check the basis of an append (ADR 060).
	isOptimistic bool

	// Of the latest attempt. The first view has fixed its position.
	bond  bond
	first *v1.ReadState
}

// A smallRead is the first read of a fact, which goes over the shared stream.
type smallRead struct {
	request  *v1.GetEventsStreamRequest
	response *v1.GetEventsStreamResponse
	err      error
}

func (c *Client) newFactReader(boundary string, facts []fact, maxEvents int) *factReader {
	r := &factReader{client: c, boundary: boundary, maxEvents: maxEvents}
	for i, f := range facts {
		if r.histories = append(r.histories, &factHistory{fact: f}); f.newFold != nil {
			r.histories[i].fold = f.newFold(c, boundary)
		}
	}
	return r
}

// read returns one Found for each fact.
func (r *factReader) read(ctx context.Context) (found []Found, err error) {
	r.bond = bond{}
	for _, h := range r.histories {
		if h.fold != nil && r.asOf == nil {
			h.mark, err = h.fold.resume(ctx)
			h.fold.warn(err)
		}
	}
	found, err = r.readOneState(ctx)
	for deadline := time.Now().Add(r.client.options.RequestTimeout); found == nil && err == nil; found, err = r.readOneState(ctx) {
		if time.Now().After(deadline) {
			return nil, &UnavailableError{&APIError{Code: codes.Aborted, Message: "the events changed each time while they were read"}}
		}
	}
	if err == nil && r.asOf != nil {
		return found, r.checkHistory(ctx)
	}
	for _, h := range r.histories {
		if err != nil {
			// A read that failed halfway cannot be continued.
			h.Origin = ""
		} else if h.fold != nil && h.Origin != "" {
			h.fold.warn(h.fold.keep(ctx, h.mark))
		}
	}
	return found, err
}

// basis is nil if the latest attempt has read linearizably, as a node does until it has the cluster's nonce.
func (r *factReader) basis() *v1.Basis {
	if !r.isOptimistic || r.first == nil || r.first.ViewToken == nil {
		return nil
	}
	basis := &v1.Basis{ViewToken: *r.first.ViewToken}
	for _, h := range r.histories {
		if h.First != Nothing && (basis.FirstPosition == nil || h.First.Compare(PositionFromProto(basis.FirstPosition)) < 0) {
			basis.FirstPosition = h.First.Proto()
		}
		if at := uint64(h.ExpiresMs); at != 0 {
			basis.ExpiresAtMs = min(cmp.Or(basis.ExpiresAtMs, at), at)
		}
	}
	return basis
}

// readOneState returns nil if the reads do not show one state.
func (r *factReader) readOneState(ctx context.Context) (_ []Found, err error) {
	count := len(r.histories)
	all, views, asked := make([]Found, count), make([]*v1.ReadState, count), make([]smallRead, count)
	if r.first = nil; count == 0 {
		return all, nil
	}
	for _, h := range r.histories {
		if h.Origin == "" {
			h.clear()
		}
	}
	leading := r.histories[0]
	if all[0], r.first, err = r.finish(ctx, leading, r.ask(ctx, leading, &r.bond)); err != nil || count == 1 {
		return all, err
	}
	views[0] = r.first
	var asking sync.WaitGroup
	for i := 1; i < count; i++ {
		asking.Go(func() { asked[i] = r.ask(ctx, r.histories[i], new(r.bond)) })
	}
	asking.Wait()
	// In the caller's goroutine, because it runs the application's folds.
	for i := 1; i < count; i++ {
		if all[i], views[i], err = r.finish(ctx, r.histories[i], asked[i]); err != nil {
			return nil, err
		}
	}
	for i, view := range views {
		isRecreated := view.GetIncarnation() != r.first.GetIncarnation()
		// A read lacks what had expired or was removed by then, perhaps a part of the same save.
		lacks := func(h *factHistory) bool { return h.hasLostEvents(view) }
		if isRecreated || !isWithin(all[i].Position, r.first) || slices.ContainsFunc(r.histories, lacks) {
			return nil, nil
		}
	}
	return all, nil
}

func (r *factReader) ask(ctx context.Context, h *factHistory, b *bond) smallRead {
	query, err := h.query.Proto()
	if err != nil {
		return smallRead{err: err}
	}
	request, consistency := &v1.GetEventsStreamRequest{}, asFreshAs(r.first)
	if r.isOptimistic && r.first == nil {
		consistency = &v1.ReadConsistency{Level: &v1.ReadConsistency_Optimistic{Optimistic: &v1.Optimistic{}}}
	}
	if h.isLatest {
		request.Latest = &v1.GetLatestByCriteriaRequest{
			Boundary: r.boundary, Criteria: query.Criteria, Text: query.Text, Count: math.MaxUint32,
			UntilPosition: r.first.GetHeadPosition(), Consistency: consistency,
		}
		if r.asOf != nil && isWithin(*r.asOf, r.first) {
			request.Latest.UntilPosition = r.asOf.Proto()
		}
	} else {
		request.Read = &v1.GetEventsRequest{Boundary: r.boundary, Query: query, FromPosition: h.next(), Count: fewEvents, Consistency: consistency}
	}
	response, err := r.client.readOnStream(ctx, b, request)
	return smallRead{request, response, err}
}

// finish reads what the stream has not given.
func (r *factReader) finish(ctx context.Context, h *factHistory, first smallRead) (Found, *v1.ReadState, error) {
	if first.err != nil {
		return Found{}, nil, first.err
	}
	if h.isLatest {
		return r.readLatest(ctx, h, first)
	}
	view, err := r.readAll(ctx, h, first)
	if head := cmp.Or(r.first, view).GetHeadPosition(); head != nil {
		h.Through = PositionFromProto(head)
	}
	return Found{Events: slices.Clone(h.events), Position: h.Last}, view, err
}

func (r *factReader) readLatest(ctx context.Context, h *factHistory, first smallRead) (Found, *v1.ReadState, error) {
	c := call{method: v1.EventStore_GetLatestByCriteria_FullMethodName, bond: &r.bond}
	// A stream that has failed may still be sending the original.
	request := proto.CloneOf(first.request.Latest)
	var found Found
	for page := first.response.GetLatest(); ; page = nil {
		if page == nil {
			page = &v1.GetLatestByCriteriaResponse{}
			if err := r.client.newAttempts(ctx).unary(ctx, c, request, page); err != nil {
				return Found{}, nil, err
			}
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
			if len(request.Criteria) > len(h.query.alternatives) && len(request.Criteria) == len(found.ByAlternative) {
				found.ByAlternative = latestOfEach(h.query.alternatives, found.ByAlternative)
			}
			found.Events = withoutNil(found.ByAlternative)
			return found, page.ReadState, h.add(eventsOf([]Found{found}))
		}
	}
}

func (r *factReader) readAll(ctx context.Context, h *factHistory, first smallRead) (*v1.ReadState, error) {
	seen := r.first
	if page := first.response.GetPage(); page != nil {
		events := eventsFromProto(page.Batch.GetEvents())
		if seen = page.ReadState; !h.continuesIn(seen, events) {
			if !r.isOptimistic {
				h.clear()
			}
		} else if goesOn, err := r.add(h, events, seen); err != nil || !goesOn || page.NextPosition == nil {
			return seen, err
		} else if h.Origin == "" {
			h.clear()
		}
	}
	if r.isOptimistic {
		// A lagging node must neither replace a cached state nor fill a snapshot.
		seen = nil
	}
	if h.fold == nil || r.asOf != nil {
		return r.readLong(ctx, h, first, seen)
	}
	err := h.fold.shared(ctx, &h.mark, func() (err error) {
		seen, err = r.readLong(ctx, h, first, seen)
		return err
	})
	return seen, err
}

func (r *factReader) readLong(ctx context.Context, h *factHistory, first smallRead, seen *v1.ReadState) (*v1.ReadState, error) {
	for ; ; h.clear() {
		continues := h.Origin != ""
		request := &v1.ReadEventsRequest{Boundary: r.boundary, Query: first.request.Read.Query, FromPosition: h.next(), Consistency: asFreshAs(seen)}
		view, isStale, err := r.readRest(ctx, h, request)
		if reason := ReasonOf(err); !continues || !isStale && reason != v1.Reason_HISTORY_REMOVED && reason != v1.Reason_HISTORY_LOST {
			return view, err
		}
	}
}

func (r *factReader) readRest(ctx context.Context, h *factHistory, request *v1.ReadEventsRequest) (_ *v1.ReadState, isStale bool, _ error) {
	rest := &reader{client: r.client, request: request, bond: &r.bond}
	defer rest.closeStream()
	events, err := rest.nextPage(ctx)
	if err == nil && !h.continuesIn(rest.firstView, events) {
		return nil, true, nil
	}
	for ; err == nil; events, err = rest.nextPage(ctx) {
		if goesOn, err := r.add(h, events, rest.firstView); err != nil || !goesOn || rest.isFinished {
			return rest.firstView, false, err
		}
	}
	return nil, false, err
}

// add reports whether all events are within the position of the attempt.
func (r *factReader) add(h *factHistory, events []*Event, view *v1.ReadState) (bool, error) {
	events = slices.DeleteFunc(events, func(e *Event) bool { return e.Position == h.Last })
	within := slices.DeleteFunc(events, func(e *Event) bool { return !isWithin(e.Position, cmp.Or(r.first, view)) || r.isTooLate(e.Position) })
	held := len(within)
	for _, other := range r.histories {
		held += len(other.events)
	}
	if h.fold == nil && len(within) > 0 && held > r.maxEvents {
		const advice = "narrow the query, or use Latest or FoldCached; Decide, Execute and State also take MaxEvents"
		return false, fmt.Errorf("%w: the limit is %d; %s", ErrTooManyEvents, r.maxEvents, advice)
	}
	return len(within) == len(events), h.add(within)
}

// asFreshAs is linearizable without an earlier view, or if its node did not have the cluster's nonce yet.
func asFreshAs(view *v1.ReadState) *v1.ReadConsistency {
	if view == nil || view.ClusterDigest == nil {
		return Linearizable().proto()
	}
	return &v1.ReadConsistency{Level: &v1.ReadConsistency_AsFreshAs{AsFreshAs: &v1.EarlierRead{
		AppliedIndex: view.AppliedIndex, AppliedEventId: view.AppliedEventId, ClockMs: view.ClockMs, ClusterDigest: *view.ClusterDigest,
	}}}
}
