package tidemark

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	v1 "tidemark/v1"
)

// hadOtherFacts reports whether a save is known to have observed other queries than those of the decision.
func (d *decision) hadOtherFacts(ctx context.Context, writeID string) bool {
	// The decision has its result, so this must not hold it up for long.
	ctx, cancel := context.WithTimeout(ctx, bestEffortTimeout)
	defer cancel()
	var theirs, ours []*v1.Query
	request := &v1.GetWriteContextRequest{Boundary: d.boundary, WriteId: writeID, Count: math.MaxUint32}
	for {
		page, err := v1.NewEventStoreClient(d.client.Conn()).GetWriteContext(ctx, request)
		if err != nil || len(page.ErasedFields) > 0 {
			return false
		}
		for _, observation := range page.Observations {
			theirs = append(theirs, observation.Query)
		}
		if request.FromIndex = page.NextIndex; page.NextIndex == 0 {
			break
		}
	}
	for _, f := range d.facts {
		query, _ := f.query.Proto() // It was read, so it is valid.
		ours = append(ours, query)
	}
	theirSet, theirErr := d.criteriaIn(ctx, theirs)
	ourSet, ourErr := d.criteriaIn(ctx, ours)
	return len(theirSet) > 0 && theirErr == nil && ourErr == nil && !maps.Equal(theirSet, ourSet)
}

// criteriaIn returns a text for each criterion, which does not depend on the order of its tags.
func (d *decision) criteriaIn(ctx context.Context, queries []*v1.Query) (map[string]bool, error) {
	set := map[string]bool{}
	for _, query := range queries {
		criteria := query.GetCriteria()
		if query.GetText() != "" {
			plans, err := d.client.explain(ctx, d.boundary, QueryText(query.Text))
			if err != nil {
				return nil, err
			}
			for _, plan := range plans {
				criteria = append(criteria, plan.Criterion)
			}
		}
		for _, criterion := range criteria {
			var tags []string
			for _, tag := range criterion.GetTags() {
				tags = append(tags, fmt.Sprintf("%q %s %q", nameIn(tag), cmp.Or(tag.Operator, "eq"), tag.Value))
			}
			slices.Sort(tags)
			set[strings.Join(slices.Compact(tags), ",")] = true
		}
	}
	return set, nil
}
