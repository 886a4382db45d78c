package tidemark

import (
	"context"
	"reflect"
	"slices"
)

// Facts are what a decision is based on: all matches of a [Query], the result of [Latest], or a [FactList].
type Facts interface{ facts() []fact }

// FactList is several facts, which are read as of one position.
type FactList []Facts

type fact struct {
	types    map[string]reflect.Type // Of a model, by stored type.
	query    Query
	isLatest bool
	// newFold is set for a cached model.
	newFold func(client *Client, boundary string) fold
}

// Latest returns facts of which only the latest match of each alternative is read, as for a balance. The whole query is
// observed.
func Latest(query Query) Facts { return fact{query: query, isLatest: true} }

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
	found, err := c.newFactReader(boundary, Latest(query).facts(), 0).read(ctx)
	if err != nil {
		return Found{}, err
	}
	return found[0], nil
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

// eventsOf returns each event once, in the order of the log.
func eventsOf(found []Found) (events []*Event) {
	for _, one := range found {
		events = append(events, one.Events...)
	}
	slices.SortFunc(events, byPosition)
	return slices.CompactFunc(events, func(a, b *Event) bool { return a.Position == b.Position })
}

func byPosition(a, b *Event) int { return a.Position.Compare(b.Position) }
