package tidemark

import v1 "tidemark/v1"

// Observation is a fact that a save depends on. [Query.LatestAt] and [Query.NoneAfter] make one.
type Observation struct {
	query           Query
	position, after *Position
}

// LatestAt observes that the latest match is at this position, or with [Nothing] that no event matches.
func (q Query) LatestAt(position Position) Observation {
	return Observation{query: q, position: &position}
}

// NoneAfter observes that no event after this position matches.
func (q Query) NoneAfter(position Position) Observation {
	return Observation{query: q, after: &position}
}

func observationMessages(observations []Observation) ([]*v1.Observation, error) {
	var messages []*v1.Observation
	for _, o := range observations {
		query, err := o.query.Proto()
		if err != nil {
			return nil, err
		}
		messages = append(messages, &v1.Observation{Query: query, Position: optionalPosition(o.position), After: optionalPosition(o.after)})
	}
	return messages, nil
}
