package tidemark

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "tidemark/v1"
)

const (
	indexPollInterval  = 20 * time.Millisecond
	maxExplainedShapes = 1024
)

var (
	// The built-in index and the order of the log serve these.
	servedFields = []string{typeField, "__dateCreated", "__commitPosition", "__preparePosition"}
	wordPattern  = regexp.MustCompile(`[A-Za-z0-9]+`)
)

// EnsureIndexes creates the indexes that the queries lack, waits until they are ready, and returns their names. The
// values in the queries do not matter. Call it at every start: it needs the permission MANAGE only if an index is missing.
func (c *Client) EnsureIndexes(ctx context.Context, boundary string, queries ...Query) ([]string, error) {
	missing := map[string][]string{}
	for _, query := range queries {
		plans, err := c.explain(ctx, boundary, query)
		if err != nil {
			return nil, err
		}
		for _, plan := range plans {
			for _, fields := range lackingIndexes(plan) {
				missing[indexName(fields)] = fields
			}
		}
	}
	names := slices.Sorted(maps.Keys(missing))
	indexes := v1.NewIndexesClient(c.Conn())
	for _, name := range names {
		definition := &v1.IndexDefinition{Name: name}
		for _, field := range missing[name] {
			definition.Fields = append(definition.Fields, &v1.IndexField{JsonKey: field})
		}
		if _, err := indexes.CreateIndex(ctx, &v1.CreateIndexRequest{Boundary: boundary, Definition: definition}); err != nil {
			return nil, err
		}
	}
	for building := names; len(building) > 0; {
		response, err := indexes.GetIndex(ctx, &v1.GetIndexRequest{Boundary: boundary, Name: building[0]})
		if err != nil {
			return nil, err
		}
		if response.GetIndex().GetState() == v1.IndexState_INDEX_STATE_READY {
			building = building[1:]
		} else {
			c.sleep(ctx, indexPollInterval)
		}
	}
	return names, nil
}

// explainedShapes are the alternatives, without their values, whose plan the client has looked at.
type explainedShapes struct {
	mu     sync.Mutex
	shapes map[string]bool
}

// claim reports whether the caller is the one to look at this shape.
func (e *explainedShapes) claim(shape string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.shapes[shape] || len(e.shapes) >= maxExplainedShapes {
		return false
	}
	if e.shapes == nil {
		e.shapes = map[string]bool{}
	}
	e.shapes[shape] = true
	return true
}

func (e *explainedShapes) forget(shape string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.shapes, shape)
}

func (c *Client) warnOfScans(ctx context.Context, boundary string, query Query) error {
	for _, tags := range query.alternatives {
		var parts []string
		for _, tag := range tags {
			parts = append(parts, nameIn(tag)+" "+tag.Operator)
		}
		slices.Sort(parts)
		shape := boundary + "," + strings.Join(slices.Compact(parts), ",")
		if !c.explained.claim(shape) {
			continue
		}
		plans, err := c.explain(ctx, boundary, Query{isSet: true, alternatives: [][]*v1.Tag{tags}})
		if err != nil {
			c.explained.forget(shape)
			return err
		}
		for _, plan := range plans {
			if lacking := lackingIndexes(plan); scans(plan) && len(lacking) > 0 {
				c.options.Logger.Warn("tidemark: a decision scans its boundary for lack of an index: call EnsureIndexes at startup",
					"boundary", boundary, "fields", lacking)
			}
		}
	}
	return nil
}

func (c *Client) explain(ctx context.Context, boundary string, query Query) ([]*v1.CriterionPlan, error) {
	message, err := query.Proto()
	if err != nil {
		return nil, err
	}
	response, err := v1.NewEventStoreClient(c.Conn()).ExplainQuery(ctx, &v1.ExplainQueryRequest{Boundary: boundary, Query: message})
	return response.GetPlans(), err
}

func nameIn(tag *v1.Tag) string { return cmp.Or(tag.Field, tag.Key) }

func scans(plan *v1.CriterionPlan) bool {
	return !slices.ContainsFunc(plan.Indexes, func(index string) bool { return index != typeField })
}

// lackingIndexes returns the fields of each index that would help.
func lackingIndexes(plan *v1.CriterionPlan) (equalities [][]string) {
	var firstRange string
	for _, tag := range plan.Filters {
		switch name := nameIn(tag); {
		case slices.Contains(servedFields, name):
		case isEquality(tag):
			equalities = append(equalities, []string{name})
		case isRange(tag.Operator) || tag.Operator == "prefix":
			firstRange = cmp.Or(firstRange, name)
		}
	}
	// A node prefers the index of the type to a range, unless one index has both.
	if firstRange != "" && len(equalities) == 0 && scans(plan) {
		return [][]string{append(slices.Clone(plan.Indexes), firstRange)}
	}
	return equalities
}

// indexName is the same in all clients (ADR 038).
func indexName(fields []string) string {
	joined := strings.Join(fields, "\n")
	hash := fnv.New32a()
	hash.Write([]byte(joined))
	return fmt.Sprintf("by_%.48s_%08x", strings.Join(wordPattern.FindAllString(joined, -1), "_"), hash.Sum32())
}
