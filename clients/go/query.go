package tidemark

import (
	"slices"
	"strings"

	v1 "tidemark/v1"
)

const maxAlternatives = 1024

// Query selects events. Build it from [Tag] and [EventType], so that values from outside cannot change its meaning.
//
// Queries are immutable. A mistake in building one is returned by the call that gets it, with the reason
// INVALID_REQUEST. Where a query is optional, the zero Query means every event; anywhere else it is refused.
type Query struct {
	isSet bool
	// An event must match all tags of one alternative.
	alternatives [][]term
	text         string
	err          error
}

// A term is one comparison of an alternative.
type term struct {
	*v1.Tag
	// otherForms are further texts as which the value may be stored. Only equalities and Ne have any.
	otherForms []string
}

// QueryText returns the query of a text such as "@type=OrderPlaced and total>=10". Never put values from outside into
// a text. It cannot be combined with other queries.
func QueryText(text string) Query {
	if text == "" {
		return Query{isSet: true, err: invalidf("the query text is empty: write * for every event")}
	}
	return Query{isSet: true, text: text}
}

// EventType matches the events of any of these types.
func EventType(name string, more ...string) Query {
	return In(Tag("@type"), append([]string{name}, more...)...)
}

// WriteID matches the events that one save has written.
func WriteID(id string) Query { return Tag("@write_id").Eq(id) }

// EveryEvent matches every event, like * in a query text.
func EveryEvent() Query { return Field("__commitPosition").Gte(0) }

// In matches the events in which a value of the key equals one of these. A node refuses a query that has no alternative.
func In[T any](key Key, values ...T) Query {
	alternatives := make([]Query, len(values))
	for i, value := range values {
		alternatives[i] = key.Eq(value)
	}
	return AnyOf(alternatives...)
}

// AnyOf matches whatever one of the queries matches. A node refuses a query that has no alternative.
func AnyOf(queries ...Query) Query {
	union := Query{isSet: true}
	for _, q := range queries {
		if err := q.checkBuilt(); err != nil {
			return Query{isSet: true, err: err}
		}
		union.alternatives = append(union.alternatives, q.alternatives...)
	}
	return union
}

// Not matches the events that q does not match.
func Not(q Query) Query {
	if err := q.checkBuilt(); err != nil {
		return Query{isSet: true, err: err}
	}
	if len(q.alternatives) == 0 {
		return EveryEvent()
	}
	parts := make([]Query, len(q.alternatives))
	for i, tags := range q.alternatives {
		parts[i].isSet = true
		for _, tag := range tags {
			parts[i].alternatives = append(parts[i].alternatives, []term{{negated(tag.Tag), tag.otherForms}})
		}
	}
	return parts[0].And(parts[1:]...)
}

// Or matches whatever q or one of the others matches.
func (q Query) Or(others ...Query) Query { return AnyOf(append([]Query{q}, others...)...) }

// And matches the events that q and all others match. Multiplied out, the result may have at most 1,024 alternatives.
func (q Query) And(others ...Query) Query {
	q = AnyOf(q)
	for _, other := range others {
		if q.err == nil {
			q.err = other.checkBuilt()
		}
		if q.err == nil {
			q.alternatives, q.err = product(q.alternatives, other.alternatives)
		}
	}
	return q
}

// Proto returns the query as a message of the API, or the mistake that was made in building it.
func (q Query) Proto() (*v1.Query, error) {
	if !q.isSet {
		return nil, errZeroQuery()
	}
	if q.err != nil {
		return nil, q.err
	}
	message := &v1.Query{Text: q.text}
	for _, tags := range q.alternatives {
		message.Criteria = append(message.Criteria, criteriaOf(tags)...)
	}
	return message, nil
}

// criteriaOf returns one criterion for an alternative, unless a value in it has several forms.
func criteriaOf(terms []term) []*v1.Criterion {
	criteria := []*v1.Criterion{{}}
	for _, t := range terms {
		tags := []*v1.Tag{withOperator(t.Tag, t.Operator)}
		for _, form := range t.otherForms {
			tags = append(tags, &v1.Tag{Key: t.Key, Field: t.Field, Operator: t.Operator, Value: form})
		}
		if len(tags) == 1 || t.Operator == "ne" || t.Operator == "not eq" {
			for _, criterion := range criteria {
				criterion.Tags = append(criterion.Tags, tags...)
			}
			continue
		}
		var split []*v1.Criterion
		for _, criterion := range criteria {
			for _, tag := range tags {
				split = append(split, &v1.Criterion{Tags: append(slices.Clone(criterion.Tags), tag)})
			}
		}
		criteria = split
	}
	return criteria
}

func (q Query) optionalProto() (*v1.Query, error) {
	if !q.isSet {
		return nil, nil
	}
	return q.Proto()
}

func (q Query) checkBuilt() error {
	switch {
	case !q.isSet:
		return errZeroQuery()
	case q.text != "":
		return invalidf("a query text cannot be combined with other queries: build it with Tag and EventType")
	default:
		return q.err
	}
}

func errZeroQuery() error {
	return invalidf("the zero Query is not allowed here: begin with AnyOf() for no event, or with EveryEvent()")
}

func errTooManyAlternatives() error {
	return invalidf("multiplied out, this query has more than %d alternatives: simplify it", maxAlternatives)
}

func product(left, right [][]term) ([][]term, error) {
	if len(left)*len(right) > maxAlternatives {
		return nil, errTooManyAlternatives()
	}
	var all [][]term
	for _, one := range left {
		for _, other := range right {
			all = append(all, slices.Concat(one, other))
		}
	}
	return withoutImpossible(all), nil
}

// withoutImpossible keeps all if none is possible. A node refuses an impossible alternative, which is right only then.
func withoutImpossible(alternatives [][]term) [][]term {
	if !slices.ContainsFunc(alternatives, isPossible) {
		return alternatives
	}
	return slices.DeleteFunc(alternatives, func(terms []term) bool { return !isPossible(terms) })
}

// isPossible is false if the tags ask for two values of one field of the store, such as two types.
func isPossible(tags []term) bool {
	wanted := map[string]string{}
	for _, tag := range tags {
		if tag.Key == "" || !isEquality(tag.Tag) {
			continue
		}
		if value, ok := wanted[tag.Key]; ok && value != tag.Value {
			return false
		}
		wanted[tag.Key] = tag.Value
	}
	return true
}

func isEquality(tag *v1.Tag) bool { return tag.Operator == "" || tag.Operator == "eq" }

func negated(tag *v1.Tag) *v1.Tag {
	if isEquality(tag) {
		return withOperator(tag, "not eq")
	}
	if operator, wasNegated := strings.CutPrefix(tag.Operator, "not "); wasNegated {
		return withOperator(tag, operator)
	}
	return withOperator(tag, "not "+tag.Operator)
}

func withOperator(tag *v1.Tag, operator string) *v1.Tag {
	return &v1.Tag{Key: tag.Key, Field: tag.Field, Operator: operator, Value: tag.Value}
}
