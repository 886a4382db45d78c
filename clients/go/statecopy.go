package tidemark

import (
	"encoding"
	"errors"
	"maps"
	"reflect"
	"slices"
)

// copyState returns a faithful copy and its JSON, or else the original and an error.
func copyState[S any](state S) (again S, text string, err error) {
	encoded, err := marshalJSON(&state)
	switch used := (memory{}); {
	case err != nil:
		return state, "", err
	case unmarshalJSON(encoded, &again) != nil || !reflect.DeepEqual(again, state):
		return state, "", errors.New("it would be read back with another value: export all its fields, and use no interfaces")
	case !used.add(reflect.ValueOf(state)) || used.overlaps():
		return state, "", errors.New("it reaches one value on two paths: keep an index or an id in one of them")
	}
	return again, string(encoded), nil
}

// memory has the sizes of what pointers, slices and maps refer to, by address.
type memory map[uintptr]uintptr

// add returns false if it meets an address twice.
func (m memory) add(v reflect.Value) bool {
	ok := true
	switch v.Kind() {
	case reflect.Interface:
		return m.add(v.Elem())
	case reflect.Pointer:
		return m.claim(v, v.Type().Elem().Size()) && m.add(v.Elem())
	case reflect.Map:
		ok = m.claim(v, 1)
		for entries := v.MapRange(); ok && entries.Next(); {
			ok = m.add(entries.Value())
		}
	case reflect.Slice, reflect.Array:
		ok = v.Kind() == reflect.Array || m.claim(v, uintptr(v.Cap())*v.Type().Elem().Size())
		for i := 0; ok && i < v.Len(); i++ {
			ok = m.add(v.Index(i))
		}
	case reflect.Struct:
		// Scalars such as times and decimals share parts that never change.
		isScalar := v.Type().Implements(reflect.TypeFor[encoding.TextMarshaler]())
		for i := 0; ok && !isScalar && i < v.NumField(); i++ {
			ok = m.add(v.Field(i))
		}
	}
	return ok
}

func (m memory) claim(v reflect.Value, size uintptr) bool {
	if v.IsNil() || size == 0 {
		return true
	}
	_, isKnown := m[v.Pointer()]
	m[v.Pointer()] = size
	return !isKnown
}

func (m memory) overlaps() bool {
	var end uintptr
	for _, start := range slices.Sorted(maps.Keys(m)) {
		if start < end {
			return true
		}
		end = start + m[start]
	}
	return false
}
