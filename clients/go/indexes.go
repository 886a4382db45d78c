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

	"google.golang.org/protobuf/proto"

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
	missing := map[string]*v1.IndexDefinition{}
	for _, query := range queries {
		plans, err := c.explain(ctx, boundary, query)
		if err != nil {
			return nil, err
		}
		for _, plan := range plans {
			for _, definition := range lackingIndexes(plan) {
				missing[definition.Name] = definition
			}
		}
	}
	indexes := v1.NewIndexesClient(c.Conn())
	// A plan passes over a partial index that exists if another one also has the matching events.
	maps.DeleteFunc(missing, func(name string, definition *v1.IndexDefinition) bool {
		if definition.Where == nil {
			return false
		}
		response, _ := indexes.GetIndex(ctx, &v1.GetIndexRequest{Boundary: boundary, Name: name})
		return response.GetIndex().GetState() == v1.IndexState_INDEX_STATE_READY
	})
	names := slices.Sorted(maps.Keys(missing))
	for _, name := range names {
		if _, err := indexes.CreateIndex(ctx, &v1.CreateIndexRequest{Boundary: boundary, Definition: missing[name]}); err != nil {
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
			parts = append(parts, nameIn(tag.Tag)+" "+tag.Operator)
		}
		slices.Sort(parts)
		shape := boundary + "," + strings.Join(slices.Compact(parts), ",")
		if !c.explained.claim(shape) {
			continue
		}
		plans, err := c.explain(ctx, boundary, Query{isSet: true, alternatives: [][]term{tags}})
		if err != nil {
			c.explained.forget(shape)
			return err
		}
		for _, plan := range plans {
			if lacking := lackingIndexes(plan); scans(plan) && len(lacking) > 0 {
				c.options.Logger.Warn("tidemark: a decision scans its boundary for lack of an index: call EnsureIndexes at startup",
					"boundary", boundary, "fields", fieldsIn(lacking))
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

// scans allows for a node that reads all events of a type through any index that begins with the type.
func scans(plan *v1.CriterionPlan) bool {
	isFound := func(tag *v1.Tag) bool {
		return !slices.Contains(servedFields, nameIn(tag)) && !slices.ContainsFunc(plan.Filters, func(filter *v1.Tag) bool { return proto.Equal(filter, tag) })
	}
	isPartial := func(index string) bool { return strings.HasPrefix(index, "by_without_") }
	return !slices.ContainsFunc(plan.Indexes, func(index string) bool { return index != typeField }) ||
		!slices.ContainsFunc(plan.GetCriterion().GetTags(), isFound) && !slices.ContainsFunc(plan.Indexes, isPartial)
}

// lackingIndexes returns each index that would help.
func lackingIndexes(plan *v1.CriterionPlan) (lacking []*v1.IndexDefinition) {
	var firstRange string
	var absences []*v1.Tag
	for _, tag := range plan.Filters {
		switch name := nameIn(tag); {
		case slices.Contains(servedFields, name):
		case isEquality(tag):
			lacking = append(lacking, indexOn(name))
		case isRange(tag.Operator) || tag.Operator == "prefix":
			firstRange = cmp.Or(firstRange, name)
		case tag.Operator == "not exists":
			absences = append(absences, tag)
		}
	}
	tags := plan.GetCriterion().GetTags()
	typeAt := slices.IndexFunc(tags, func(tag *v1.Tag) bool { return nameIn(tag) == typeField && isEquality(tag) })
	switch {
	case len(lacking) > 0 || !scans(plan):
	case firstRange != "" && len(plan.Indexes) == 0:
		lacking = append(lacking, indexOn(firstRange))
	case firstRange != "":
		// A node prefers the index of the type to a range, unless one index has both.
		lacking = append(lacking, indexOn(typeField, firstRange))
	case len(absences) > 0 && typeAt >= 0:
		lacking = append(lacking, indexWithout(tags[typeAt], absences))
	}
	return lacking
}

func indexOn(fields ...string) *v1.IndexDefinition {
	definition := &v1.IndexDefinition{Name: indexName(fields)}
	for _, field := range fields {
		definition.Fields = append(definition.Fields, &v1.IndexField{JsonKey: field})
	}
	return definition
}

// indexWithout returns a partial index of the events of one type that lack some fields.
func indexWithout(eventType *v1.Tag, absences []*v1.Tag) *v1.IndexDefinition {
	slices.SortFunc(absences, func(a, b *v1.Tag) int { return cmp.Compare(nameIn(a), nameIn(b)) })
	absences = slices.CompactFunc(absences, func(a, b *v1.Tag) bool { return nameIn(a) == nameIn(b) })
	words := []string{"without"}
	for _, tag := range absences {
		words = append(words, nameIn(tag))
	}
	definition := indexOn(typeField)
	definition.Name = indexName(append(words, eventType.Value))
	definition.Where = &v1.Query{Criteria: []*v1.Criterion{{Tags: append([]*v1.Tag{eventType}, absences...)}}}
	return definition
}

func fieldsIn(definitions []*v1.IndexDefinition) [][]string {
	all := make([][]string, len(definitions))
	for i, definition := range definitions {
		for _, field := range definition.Fields {
			all[i] = append(all[i], field.JsonKey)
		}
		for _, criterion := range definition.GetWhere().GetCriteria() {
			for _, tag := range criterion.Tags[1:] {
				all[i] = append(all[i], "without "+nameIn(tag))
			}
		}
	}
	return all
}

// indexName is the same in all clients (ADR 038).
func indexName(fields []string) string {
	joined := strings.Join(fields, "\n")
	hash := fnv.New32a()
	hash.Write([]byte(joined))
	return fmt.Sprintf("by_%.48s_%08x", strings.Join(wordPattern.FindAllString(joined, -1), "_"), hash.Sum32())
}
