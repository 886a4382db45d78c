package tidemark

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	v1 "tidemark/v1"
)

// load reads the checkpoint, and checks that it belongs to the log of the boundary.
func (r *projectionRun[E, Tx]) load(ctx context.Context) error {
	stored, err := r.readCheckpoint(ctx)
	if err != nil {
		return err
	}
	r.stored, r.current = stored, checkpoint{}
	c, err := parseCheckpoint(stored, r.Name)
	if err != nil {
		return err
	}
	// What is known is enough for a checkpoint of the same log, so a standby and a wait ask the cluster once.
	if h := r.history; h == nil || stored != r.adopted && (c.incarnation != h.incarnation || !isSameCluster(c.cluster, h.cluster)) {
		if err := r.describe(ctx, c); err != nil {
			return err
		}
	}
	if c, err = r.history.adopt(c, r.Name); err == nil {
		r.current, r.adopted = c, stored
	}
	return err
}

func (r *projectionRun[E, Tx]) readCheckpoint(ctx context.Context) (string, error) {
	stored, err := r.Store.Checkpoint(ctx, r.Name)
	return stored, r.fromStore(err)
}

// describe asks the cluster for the history of the boundary, as far as this checkpoint needs it.
func (r *projectionRun[E, Tx]) describe(ctx context.Context, c checkpoint) error {
	r.history, r.bond = nil, bond{}
	ask := func(method string, request, response proto.Message) error {
		return r.Client.newAttempts(ctx).unary(ctx, call{method: method, bond: &r.bond}, request, response)
	}
	var found v1.GetBoundaryResponse
	if err := ask(v1.Boundaries_GetBoundary_FullMethodName, &v1.GetBoundaryRequest{Name: r.Boundary}, &found); err != nil {
		return err
	}
	r.bond.isFixed = true
	h := history{
		boundary:    r.Boundary,
		incarnation: strconv.FormatUint(found.GetBoundary().GetIncarnation(), 10),
		cluster:     r.bond.pin.latestText(),
		cut:         PositionFromProto(found.GetBoundary().GetRemovedTo()),
	}
	if !isSameCluster(c.cluster, h.cluster) {
		var info v1.GetServerInfoResponse
		if err := ask(v1.EventStore_GetServerInfo_FullMethodName, &v1.GetServerInfoRequest{}, &info); err != nil {
			return err
		}
		h.ancestors = info.Ancestors
	}
	r.history = &h
	return nil
}

// hasReached reports whether the read model has all selected events up to the target, whoever has applied them.
func (r *projectionRun[E, Tx]) hasReached(ctx context.Context, target Position) (bool, error) {
	if err := r.load(ctx); err != nil || r.current.position.Compare(target) < 0 {
		return false, err
	}
	return true, r.checkSelection(ctx, false)
}

// comparedSelections records that the stored selection has all events of ours, up to a position.
type comparedSelections struct {
	subject string
	until   Position
}

// checkSelection compares the events up to the checkpoint that the stored selection and ours have. Only the instance
// that goes on from there minds events that ours lacks.
func (r *projectionRun[E, Tx]) checkSelection(ctx context.Context, goesOn bool) error {
	c := r.current
	ours, encoded, err := r.query()
	if err != nil || c.query == "" || c.query == encoded || c.position == Start {
		return err
	}
	advice := fmt.Sprintf("reset the projection %s, or call AcceptSelection", r.Name)
	theirs, err := decodeQuery(c.query)
	if err != nil {
		return fmt.Errorf("%w, which cannot be read (%v): %s", ErrSelectionChanged, err, advice)
	}
	if proto.Equal(theirs, ours) {
		return nil
	}
	done := &comparedSelections{fmt.Sprintln(c.incarnation, c.cluster, c.query, encoded), c.position}
	var from *Position
	if known := r.compared.Load(); !goesOn && known != nil && known.subject == done.subject {
		if from = &known.until; from.Compare(c.position) >= 0 {
			return nil
		}
	}
	counts, err := r.countEach(ctx, from, theirs, ours, &v1.Query{Criteria: slices.Concat(theirs.Criteria, ours.Criteria)})
	if err != nil {
		return fmt.Errorf("tidemark: cannot compare the changed selection of the projection %s with the former one: %w", r.Name, err)
	}
	if added, dropped := counts[2]-counts[0], counts[2]-counts[1]; added != 0 || goesOn && dropped != 0 {
		return fmt.Errorf("%w: up to %s, the new one adds %d events to the former %d, and drops %d: %s",
			ErrSelectionChanged, c.position, added, counts[0], dropped, advice)
	}
	if r.compared.Store(done); goesOn && r.history.cut != Nothing {
		r.logger.Warn("tidemark: the selection of a projection has changed, and the events that retention has removed could not be compared",
			"cut", r.history.cut)
	}
	return nil
}

// countEach counts up to the checkpoint. The last query has the events of all others.
func (r *projectionRun[E, Tx]) countEach(ctx context.Context, from *Position, queries ...*v1.Query) ([]int64, error) {
	count := func(query *v1.Query) (int64, error) {
		n, err := r.Client.count(ctx, &v1.CountEventsRequest{
			Boundary: r.Boundary, Query: query, FromPosition: optionalPosition(from), UntilPosition: r.current.position.Proto(),
		})
		return int64(n), err
	}
	last := len(queries) - 1
	counts := make([]int64, len(queries))
	// Events may expire or be removed meanwhile, so the counts hold only if all events are as many before and after.
	before, err := count(queries[last])
	for attempt := 0; err == nil; attempt++ {
		for i := 0; i < len(queries) && err == nil; i++ {
			counts[i], err = count(queries[i])
		}
		if counts[last] == before || slices.Min(counts) == slices.Max(counts) {
			break
		}
		if before = counts[last]; attempt == maxRecounts {
			return nil, errors.New("its events are removed faster than they are counted: reset it, or call AcceptSelection")
		}
	}
	return counts, err
}

const maxRecounts = 10
