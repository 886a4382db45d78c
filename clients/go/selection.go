package tidemark

import (
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"slices"
)

// Selection is a query that knows the Go types of its events. [Select] makes one. Like a [Query] it is immutable, and a
// mistake in building it is returned by the call that gets it.
type Selection[E DomainEvent] struct {
	query Query
	types map[string]reflect.Type // By stored type.
	// compared are the fields whose stored form Decode looks at.
	compared []*comparedField
}

// Decoded is the data of an event, with the stored event that it was decoded from.
type Decoded[E DomainEvent] struct {
	Data   E
	Stored *Event
}

// Select returns the events that have the types of these values. For several types, E is an interface that all have:
//
//	tidemark.Select(CourseDefined{})
//	tidemark.Select[tidemark.DomainEvent](CourseDefined{}, StudentSubscribed{})
func Select[E DomainEvent](first E, more ...E) Selection[E] {
	s := Selection[E]{types: map[string]reflect.Type{}}
	for _, value := range append([]E{first}, more...) {
		t := reflect.TypeOf(value)
		if t == nil {
			return s.failing(invalidf("Select takes a value of each event type, not nil"))
		}
		prototype := prototypeOf(t)
		names := []string{prototype.EventType()}
		if renamed, ok := prototype.(Renamed); ok {
			names = append(names, renamed.FormerTypes()...)
		}
		for _, name := range names {
			if err := s.add(name, t); err != nil {
				return s.failing(err)
			}
		}
	}
	s.query = In(Tag("@type"), slices.Sorted(maps.Keys(s.types))...)
	return s
}

func (s Selection[E]) add(name string, t reflect.Type) error {
	if other := s.types[name]; other != nil && other != t {
		return invalidf("both %v and %v are stored as %s: rename one", other, t, name)
	}
	s.types[name] = t
	return nil
}

func (s Selection[E]) failing(err error) Selection[E] {
	s.query = Query{isSet: true, err: err}
	return s
}

// Query returns the selection for the calls that take a query.
func (s Selection[E]) Query() Query {
	if !s.query.isSet {
		return s.failing(invalidf("the zero Selection is not allowed: make one with Select")).query
	}
	return s.query
}

// Where keeps the events whose decoded field has this value. The name is that in JSON, with dots for nested objects, and
// all selected types must have it. A slice stands for its elements.
//
// The value is written as the field would be. Events without the field match if they decode to the value: to the zero
// value, to nil, or to a default that UnmarshalJSON sets. A comparison that a node could not make exactly, or that could
// never match, is a mistake. An [Upcaster] is not taken into account.
func (s Selection[E]) Where(name string, value any) Selection[E] {
	return s.Compare(name, Key.Eq, value)
}

// Compare is like Where, with another comparison: Compare("price", tidemark.Key.Gt, 20). [Key.Ne] also keeps the events
// whose field is nil. [Key.Exists] asks whether a value is stored. The comparison is called for each selected type.
func (s Selection[E]) Compare(name string, comparison func(Key, any) Query, value any) Selection[E] {
	if err := s.Query().checkBuilt(); err != nil {
		return s.failing(err)
	}
	byType := map[reflect.Type]Query{}
	var alternatives [][]term
	for _, terms := range s.query.alternatives {
		// Each alternative of a selection begins with its type.
		t := s.types[terms[0].Value]
		if !byType[t].isSet {
			field, err := comparedFieldOf(t, name)
			if err != nil {
				return s.failing(err)
			}
			byType[t] = AnyOf(comparison(Key{name: name, field: field}, value))
			s.compared = append(slices.Clip(s.compared), field)
		}
		narrowed := Query{isSet: true, alternatives: [][]term{terms}}.And(byType[t])
		if narrowed.err != nil {
			return s.failing(narrowed.err)
		}
		if alternatives = append(alternatives, narrowed.alternatives...); len(alternatives) > maxAlternatives {
			return s.failing(errTooManyAlternatives())
		}
	}
	s.query.alternatives = withoutImpossible(alternatives)
	return s
}

// And keeps the events that also match a query, which compares the stored data. Its names are not checked.
func (s Selection[E]) And(query Query) Selection[E] {
	s.query = s.Query().And(query)
	return s
}

// Or returns these events and the other ones.
func (s Selection[E]) Or(other Selection[E]) Selection[E] {
	union := Selection[E]{s.Query().Or(other.Query()), map[string]reflect.Type{}, slices.Concat(s.compared, other.compared)}
	maps.Copy(union.types, s.types)
	for name, t := range other.types {
		if err := union.add(name, t); err != nil {
			return union.failing(err)
		}
	}
	return union
}

// Decode returns the data of a stored event. Its error is a [*DecodeError].
func (s Selection[E]) Decode(stored *Event) (data E, err error) {
	return s.decode(stored, slog.Default())
}

func (s Selection[E]) decode(stored *Event, logger *slog.Logger) (data E, err error) {
	t := s.types[stored.Type]
	if t == nil {
		return data, &DecodeError{stored.Position, stored.Type, errors.New("this type is not selected")}
	}
	if flat := decodeFlat(t, stored.Data); flat != nil {
		return flat.(E), nil
	}
	object, err := unmarshalObject(stored.Data)
	if err != nil {
		return data, &DecodeError{stored.Position, stored.Type, err}
	}
	for _, field := range s.compared {
		if field.event == t {
			field.warnOfOtherForm(object, stored, logger)
		}
	}
	otherCases := shapeOf(t).otherCases(object)
	for _, one := range otherCases {
		one.warnOnce(t, stored, logger)
	}
	value, err := decodeTyped(t, object, stored, len(otherCases) > 0)
	if err != nil {
		return data, &DecodeError{stored.Position, stored.Type, err}
	}
	return value.(E), nil
}

func (s Selection[E]) decodeAll(events []*Event, logger *slog.Logger) ([]Decoded[E], error) {
	decoded := make([]Decoded[E], len(events))
	for i, stored := range events {
		data, err := s.decode(stored, logger)
		if err != nil {
			return nil, err
		}
		decoded[i] = Decoded[E]{data, stored}
	}
	return decoded, nil
}
