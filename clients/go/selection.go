package tidemark

import (
	"errors"
	"maps"
	"reflect"
	"slices"
)

// Selection is a query that knows the Go types of its events. [Select] makes one. Like a [Query] it is immutable, and a
// mistake in building it is returned by the call that gets it.
type Selection[E DomainEvent] struct {
	query Query
	types map[string]reflect.Type // By stored type.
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

// Where keeps the events whose field has this value. The name is that in JSON, with dots for nested objects, and all
// selected types must have it. A zero value that omitempty or omitzero has left out does not match.
func (s Selection[E]) Where(name string, value any) Selection[E] {
	return s.Compare(name, Key.Eq, value)
}

// Compare is like Where, with another comparison: Compare("price", tidemark.Key.Gt, 20).
func (s Selection[E]) Compare(name string, comparison func(Key, any) Query, value any) Selection[E] {
	for _, t := range s.types {
		if !shapeOf(t).has(name) {
			const advice = "correct the name, or use And for an attribute or a former field"
			return s.failing(invalidf("%v has no JSON field %s to compare: %s", t, name, advice))
		}
	}
	return s.And(comparison(Key{name: name, kind: typedKey}, value))
}

// And keeps the events that also match a query, whose names are not checked.
func (s Selection[E]) And(query Query) Selection[E] {
	s.query = s.Query().And(query)
	return s
}

// Or returns these events and the other ones.
func (s Selection[E]) Or(other Selection[E]) Selection[E] {
	union := Selection[E]{s.Query().Or(other.Query()), map[string]reflect.Type{}}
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
	t := s.types[stored.Type]
	if t == nil {
		return data, &DecodeError{stored.Position, stored.Type, errors.New("this type is not selected")}
	}
	value, err := decodeTyped(t, stored)
	if err != nil {
		return data, &DecodeError{stored.Position, stored.Type, err}
	}
	return value.(E), nil
}

func (s Selection[E]) decodeAll(events []*Event) ([]Decoded[E], error) {
	decoded := make([]Decoded[E], len(events))
	for i, stored := range events {
		data, err := s.Decode(stored)
		if err != nil {
			return nil, err
		}
		decoded[i] = Decoded[E]{data, stored}
	}
	return decoded, nil
}
