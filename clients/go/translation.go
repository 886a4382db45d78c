package tidemark

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
)

const rawAdvice = "; And with a Tag compares the stored data"

// compare returns the query for the stored events whose decoded field compares so.
func (f *comparedField) compare(operator string, value any) Query {
	given := reflect.ValueOf(value)
	for given.Kind() == reflect.Pointer && (f.leaf != nil && f.leaf.goType.Kind() != reflect.Interface || given.IsNil() || given.Type().Elem() == timeType) {
		given = given.Elem()
	}
	query, err := f.translate(operator, given)
	if err != nil {
		return cannotCompare(fmt.Sprintf("%s of %v", f.name, f.event), value, err)
	}
	return query
}

// translate gets the zero Value for nil.
func (f *comparedField) translate(operator string, value reflect.Value) (Query, error) {
	for _, s := range f.steps[min(f.firstList+1, len(f.steps)):] {
		if len(s.formerNames) > 0 {
			return Query{}, errors.New("a node cannot tell which of its names each element of a list has" + rawAdvice)
		}
	}
	isObject := f.leaf != nil && f.storedType == "object"
	switch {
	case operator == "exists":
		return whereStored("", f.steps, exists), nil
	case operator == "ne" && (!value.IsValid() || isObject):
		equal, err := f.translate("", value)
		return Not(equal), err
	case operator != "" && (!value.IsValid() || isObject):
		return Query{}, errors.New("only Eq and Ne take nil or an object")
	case !value.IsValid():
		return f.isNil()
	case isObject:
		return f.equalsObject(value)
	case f.leaf != nil && f.leaf.kind == mapShape:
		return Query{}, errors.New("the field is a map: name one of its keys after a dot")
	}
	o, err := f.operandOf(operator, value)
	if err != nil {
		return Query{}, err
	}
	absent, err := f.whereGapSatisfies(operator, func(values []any) bool { return f.satisfies(operator, values, o) })
	if err != nil {
		return Query{}, err
	}
	if operator == "ne" && len(absent.alternatives) == 1 && len(absent.alternatives[0]) == 1 && absent.alternatives[0][0].Field == f.name {
		return Not(storedComparison(f.name, "", o.text, o.otherForms)), nil
	}
	stored := whereStored("", f.steps, func(name string) Query { return storedComparison(name, operator, o.text, o.otherForms) })
	return stored.Or(absent), nil
}

func (f *comparedField) isInList() bool { return f.firstList < len(f.steps) }

func (f *comparedField) satisfies(operator string, values []any, o operand) bool {
	if operator == "ne" {
		// What a type writes itself may be a list, and an empty list has no value that differs.
		return (len(values) > 0 || !f.isInList() && f.leaf != nil) && !f.satisfies("", values, o)
	}
	return slices.ContainsFunc(values, func(value any) bool {
		return holds(operator, value, o.text) || slices.ContainsFunc(o.otherForms, func(text string) bool { return holds(operator, value, text) })
	})
}

// whereGapSatisfies returns the query for the events that have no value in the field, and decode to values that satisfy
// the comparison.
func (f *comparedField) whereGapSatisfies(operator string, satisfies func(values []any) bool) (Query, error) {
	// The outcome may change once, from the gaps up to a step to those after it.
	var outer, inner bool
	changesAfter := -1
	for i, g := range f.gaps {
		outcome := satisfies(g.values)
		switch {
		case g.varies:
			return Query{}, errors.New("an event without the field gets a default that is not a constant" + rawAdvice)
		case g.step > f.firstList:
			if outcome || operator == "ne" && len(g.values) > 0 {
				return Query{}, errors.New("a node cannot find the elements of a list that lack the field" + rawAdvice)
			}
		case i == 0:
			outer, inner = outcome, outcome
		case outcome == inner:
		case g.step == f.gaps[i-1].step:
			return Query{}, errors.New("null and a missing field are read as different values, and a node cannot tell them apart" + rawAdvice)
		case changesAfter >= 0 || !f.steps[f.gaps[i-1].step].alwaysHasValue():
			return Query{}, fmt.Errorf("a node cannot tell an empty %s from a missing one: give it a required field%s", f.steps[f.gaps[i-1].step].name, rawAdvice)
		default:
			inner, changesAfter = outcome, f.gaps[i-1].step
		}
	}
	switch {
	case !outer && !inner:
		return AnyOf(), nil
	case f.isInList():
		return Query{}, errors.New("a missing list gets a default, and a node cannot tell it from an empty one" + rawAdvice)
	case outer && inner:
		return whereAbsent("", f.steps), nil
	case outer:
		return whereAbsent("", f.steps[:changesAfter+1]), nil
	default:
		return whereStored("", f.steps[:changesAfter+1], exists).And(whereAbsent("", f.steps)), nil
	}
}

// alwaysHasValue reports whether a node sees that the value of the step exists, whenever it is not nil.
func (s step) alwaysHasValue() bool { return s.shape != nil && s.shape.alwaysHasValue() }

func (s *shape) alwaysHasValue() bool {
	switch s.kind {
	case scalarShape, floatShape, timeShape:
		return true
	case opaqueShape:
		zero, _ := toJSON(reflect.New(s.goType).Interface())
		return hasValue(zero)
	default:
		return slices.ContainsFunc(s.fields, func(field shapeField) bool { return field.isRequired && field.shape.alwaysHasValue() })
	}
}

func (f *comparedField) isNil() (Query, error) {
	if f.isInList() || !f.steps[len(f.steps)-1].alwaysHasValue() {
		return Query{}, errors.New("a node cannot tell nil from an empty value of this field" + rawAdvice)
	}
	query, err := f.whereGapSatisfies("", func(values []any) bool { return len(values) == 0 })
	if err == nil && len(query.alternatives) == 0 {
		err = errors.New("the field is never nil")
	}
	return query, err
}

// equalsObject compares each of the object's fields.
func (f *comparedField) equalsObject(value reflect.Value) (Query, error) {
	if value.Type() != f.leaf.goType {
		return Query{}, fmt.Errorf("the field is stored as an object: give a %v, or name one of its fields after a dot", f.leaf.goType)
	}
	errInexact := errors.New("a node cannot compare this object as a whole: name one of its fields after a dot")
	parts := map[string]reflect.Value{}
	for _, field := range f.leaf.fields {
		parts[field.name], _ = value.FieldByIndexErr(field.index)
	}
	if f.leaf.kind == opaqueShape {
		stored, _ := f.encode(value)
		zero, _ := f.encode(reflect.Zero(f.leaf.goType))
		object, _ := stored.(map[string]any)
		// With other keys than another value has, further ones may tell it from a third.
		if other, _ := zero.(map[string]any); !slices.Equal(slices.Sorted(maps.Keys(object)), slices.Sorted(maps.Keys(other))) {
			return Query{}, errInexact
		}
		for key, inner := range object {
			parts[key] = reflect.ValueOf(inner)
		}
	}
	var all []Query
	var hasNonNil bool
	for _, key := range slices.Sorted(maps.Keys(parts)) {
		part := parts[key]
		for part.Kind() == reflect.Pointer {
			part = part.Elem()
		}
		inner, err := comparedFieldOf(f.event, joinName(f.name, key))
		if err != nil || inner.isInList() || part.IsValid() && !part.CanInterface() {
			return Query{}, errInexact
		}
		query, err := inner.translate("", part)
		if err != nil {
			return Query{}, fmt.Errorf("%s: %w", key, err)
		}
		all, hasNonNil = append(all, query), hasNonNil || part.IsValid()
	}
	if !hasNonNil {
		return Query{}, errInexact
	}
	return all[0].And(all[1:]...), nil
}

func exists(name string) Query { return storedComparison(name, "exists", "", nil) }

// whereStored applies a comparison to the first name of each step that has a value.
func whereStored(prefix string, steps []step, comparison func(name string) Query) Query {
	if len(steps) == 0 {
		return comparison(prefix)
	}
	var alternatives, earlier []Query
	for _, key := range steps[0].names() {
		name := joinName(prefix, key)
		alternatives = append(alternatives, allOf(append(slices.Clip(earlier), whereStored(name, steps[1:], comparison))))
		earlier = append(earlier, Not(exists(name)))
	}
	return AnyOf(alternatives...)
}

// whereAbsent matches if the last step has no value.
func whereAbsent(prefix string, steps []step) Query {
	var alternatives, earlier []Query
	for i, key := range steps[0].names() {
		name := joinName(prefix, key)
		switch {
		case len(steps) == 1:
		case i == len(steps[0].formerNames):
			return AnyOf(append(alternatives, allOf(append(earlier, whereAbsent(name, steps[1:]))))...)
		default:
			alternatives = append(alternatives, allOf(append(slices.Clip(earlier), exists(name), whereAbsent(name, steps[1:]))))
		}
		earlier = append(earlier, Not(exists(name)))
	}
	return allOf(earlier)
}

func allOf(queries []Query) Query { return queries[0].And(queries[1:]...) }
