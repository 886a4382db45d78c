package tidemark

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"time"
)

// A gap is a place on the way to a compared field at which a stored event may have nothing. The decoder of the event
// type is asked what the field then has, so that defaults of UnmarshalJSON count.
type gap struct {
	step int
	// values are what the field has then, as decoded JSON.
	values []any
	// varies is set if they depend on other fields, on the time or on chance.
	varies bool
}

// zeroValues has the JSON that omitempty leaves out, each after another value of its type.
var zeroValues = [][2]any{{json.Number("1"), json.Number("0")}, {"x", ""}, {true, false}}

func (f *comparedField) findGaps() (gaps []gap) {
	for i, s := range f.steps {
		for _, isNull := range []bool{false, true} {
			// What a type with its own encoding writes may be null. A map has null only for nil, which is like no value.
			if s.isRequired && (!isNull || s.shape.kind != opaqueShape) || isNull && s.shape != nil && s.index == nil {
				continue
			}
			found := f.probe(i, nil, isNull)
			if len(found) == 0 {
				continue
			}
			g := gap{step: i, values: found[0]}
			g.varies = slices.ContainsFunc(g.values, isNow) || slices.ContainsFunc(found, func(other []any) bool { return !reflect.DeepEqual(other, g.values) })
			gaps = append(gaps, g)
		}
	}
	return gaps
}

// isNow finds a default that is the present day or second, which looks like a constant when it is read twice.
func isNow(value any) bool {
	now := time.Now().UTC()
	switch value := value.(type) {
	case string:
		day, err := time.Parse(time.DateOnly, value[:min(len(value), len(time.DateOnly))])
		return err == nil && now.Sub(day).Abs() < 48*time.Hour
	case json.Number:
		n, _ := value.Int64()
		return now.Sub(time.Unix(n, 0)).Abs() < time.Minute || now.Sub(time.UnixMilli(n)).Abs() < time.Minute
	default:
		return false
	}
}

// omittedZero returns the zero value that a type's own encoder leaves out, if there is one.
func (f *comparedField) omittedZero() []any {
	last := len(f.steps) - 1
	for _, pair := range zeroValues {
		other, zero := f.probe(last, pair[0], true), f.probe(last, pair[1], true)
		if len(other) > 0 && len(other[0]) > 0 && len(zero) > 0 && len(zero[0]) == 0 {
			return []any{pair[1]}
		}
	}
	return nil
}

// probe returns the values of the field for some events that have this at a step, or nothing there. It leaves out those
// that cannot be decoded.
func (f *comparedField) probe(at int, value any, isPresent bool) (found [][]any) {
	bases := []any{nil}
	if f.isAsWritten {
		// A type's own decoder may demand other fields, and need not give the same result twice.
		sample, _ := toJSON(sampleOf(withoutPointers(f.event), 4).Addr().Interface())
		bases = []any{nil, nil, sample, sample}
	}
	for _, base := range bases {
		if event, ok := f.decodeWith(base, at, value, isPresent); ok {
			found = append(found, f.valuesIn(event, f.steps))
		}
	}
	return found
}

func (f *comparedField) decodeWith(base any, at int, value any, isPresent bool) (_ reflect.Value, ok bool) {
	// The application's decoder has never seen such data.
	defer func() { _ = recover() }()
	data, err := marshalJSON(withValue(base, f.steps[:at+1], value, isPresent))
	event := reflect.New(f.event)
	if err != nil || unmarshalJSON(data, event.Interface()) != nil {
		return reflect.Value{}, false
	}
	return event, true
}

// withValue returns a copy of an object that has the value at the last step, or nothing there.
func withValue(base any, steps []step, value any, isPresent bool) any {
	for list, isList := base.([]any); isList && len(list) > 0; list, isList = base.([]any) {
		base = list[0]
	}
	object := map[string]any{}
	if given, ok := base.(map[string]any); ok {
		object = maps.Clone(given)
	}
	switch first := steps[0]; {
	case len(steps) > 1:
		object[first.name] = withValue(object[first.name], steps[1:], value, isPresent)
		for range first.lists {
			object[first.name] = []any{object[first.name]}
		}
	case isPresent:
		object[first.name] = value
	default:
		delete(object, first.name)
	}
	return object
}

// valuesIn returns the values of the field in a Go value, as decoded JSON.
func (f *comparedField) valuesIn(value reflect.Value, steps []step) (values []any) {
	for value.Kind() == reflect.Pointer || value.Kind() == reflect.Interface {
		value = value.Elem()
	}
	switch {
	case !value.IsValid() || !value.CanInterface() && len(steps) == 0:
		return nil
	case shapeOf(value.Type()).kind == listShape:
		for i := range value.Len() {
			values = append(values, f.valuesIn(value.Index(i), steps)...)
		}
		return values
	case len(steps) == 0:
		// A value that cannot be written is equal to none that can be compared.
		encoded, _ := f.encode(value)
		return valuesAt(encoded, "")
	case steps[0].shape == nil:
		var parent, name string
		for _, s := range steps {
			parent, name = name, joinName(name, s.name)
		}
		encoded, _ := toJSON(pointerTo(value).Interface())
		if values = valuesAt(encoded, name); len(values) == 0 && len(valuesAt(encoded, parent)) > 0 {
			return f.omitted
		}
		return values
	case steps[0].index != nil:
		inner, _ := value.FieldByIndexErr(steps[0].index)
		return f.valuesIn(inner, steps[1:])
	default:
		for key, inner := range value.Seq2() {
			if text, _ := scalarText(key.Interface()); text == steps[0].name {
				return f.valuesIn(inner, steps[1:])
			}
		}
		return nil
	}
}

// sampleOf returns a value whose strings and numbers are not zero.
func sampleOf(t reflect.Type, depth int) reflect.Value {
	sample := reflect.New(t).Elem()
	switch kind := t.Kind(); {
	case depth == 0 || kind != reflect.Struct && shapeOf(t).kind == opaqueShape:
	case kind == reflect.String:
		sample.SetString("1")
	case sample.CanInt() || sample.CanUint() || sample.CanFloat():
		sample.Set(reflect.ValueOf(1).Convert(t))
	case kind == reflect.Slice:
		sample.Set(reflect.Append(sample, sampleOf(t.Elem(), depth-1)))
	case kind == reflect.Struct:
		for _, field := range sample.Fields() {
			if field.CanSet() {
				field.Set(sampleOf(field.Type(), depth-1))
			}
		}
	}
	return sample
}
