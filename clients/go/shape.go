package tidemark

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Typed events store times so that they sort as strings.
const typedTimeLayout = "2006-01-02T15:04:05.000000000Z"

// A shape is what the client knows of the JSON that encoding/json writes for a Go type.
type shape struct {
	kind   shapeKind
	elem   *shape       // Of a list or a map.
	fields []shapeField // Of a struct.
	// unexported names a field of a struct that encoding/json would silently drop.
	unexported string
}

type shapeKind int

const (
	opaqueShape shapeKind = iota // An interface, or a type with its own encoding.
	scalarShape
	floatShape
	timeShape
	listShape
	mapShape
	structShape
)

type shapeField struct {
	name       string
	shape      *shape
	isRequired bool // It must be present, and not null.
}

var (
	shapes          sync.Map // From reflect.Type to *shape.
	customEncodings = []reflect.Type{
		reflect.TypeFor[json.Marshaler](), reflect.TypeFor[json.Unmarshaler](),
		reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](),
	}
)

func shapeOf(t reflect.Type) *shape {
	known, ok := shapes.Load(t)
	if !ok {
		known, _ = shapes.LoadOrStore(t, buildShape(t, map[reflect.Type]*shape{}))
	}
	return known.(*shape)
}

func withoutPointers(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// buildShape ends the recursion of a recursive type with begun.
func buildShape(t reflect.Type, begun map[reflect.Type]*shape) *shape {
	if t = withoutPointers(t); begun[t] != nil {
		return begun[t]
	}
	s := &shape{}
	begun[t] = s
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		s.kind = timeShape
	case kind == reflect.Interface || slices.ContainsFunc(customEncodings, reflect.PointerTo(t).Implements):
	case kind == reflect.Float32 || kind == reflect.Float64:
		s.kind = floatShape
	case kind == reflect.Slice || kind == reflect.Array:
		s.kind, s.elem = listShape, buildShape(t.Elem(), begun)
	case kind == reflect.Map:
		s.kind, s.elem = mapShape, buildShape(t.Elem(), begun)
	case kind == reflect.Struct:
		s.kind = structShape
		s.addFields(t, begun)
	default:
		s.kind = scalarShape
	}
	return s
}

// addFields follows the rules of encoding/json: the fields of embedded structs count, unless others hide them.
func (s *shape) addFields(t reflect.Type, begun map[reflect.Type]*shape) {
	var embedded []reflect.Type
	for field := range t.Fields() {
		tag := field.Tag.Get("json")
		parts := strings.Split(tag, ",")
		isEmbeddedStruct := field.Anonymous && withoutPointers(field.Type).Kind() == reflect.Struct
		switch {
		case tag == "-" || field.Name == "_":
		case isEmbeddedStruct && parts[0] == "":
			embedded = append(embedded, field.Type)
		case !field.IsExported() && !isEmbeddedStruct:
			s.unexported = t.String() + "." + field.Name
		default:
			mayBeNil := slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface}, field.Type.Kind())
			mayBeOmitted := slices.Contains(parts[1:], "omitempty") || slices.Contains(parts[1:], "omitzero")
			s.fields = append(s.fields, shapeField{cmp.Or(parts[0], field.Name), buildShape(field.Type, begun), !mayBeNil && !mayBeOmitted})
		}
	}
	for _, t := range embedded {
		inner := buildShape(t, begun)
		s.unexported = cmp.Or(s.unexported, inner.unexported)
		for _, field := range inner.fields {
			if !slices.ContainsFunc(s.fields, func(other shapeField) bool { return other.name == field.name }) {
				field.isRequired = field.isRequired && t.Kind() != reflect.Pointer
				s.fields = append(s.fields, field)
			}
		}
	}
}

// has reports whether the JSON may have a value to compare at a name of a query. The empty name is the value itself.
func (s *shape) has(name string) bool {
	switch s.kind {
	case opaqueShape:
		return true
	case mapShape:
		return name != ""
	case listShape:
		return s.elem.has(name)
	case structShape:
		return slices.ContainsFunc(s.fields, func(field shapeField) bool {
			rest, found := strings.CutPrefix(name+".", field.name+".")
			return found && field.shape.has(strings.TrimSuffix(rest, "."))
		})
	default:
		return name == ""
	}
}

// walk calls visit for a decoded JSON value and for all values in it, and replaces each by the result.
func (s *shape) walk(value any, visit func(*shape, any) (any, error)) (_ any, err error) {
	if value, err = visit(s, value); err != nil {
		return nil, err
	}
	switch value := value.(type) {
	case []any:
		for i := 0; s.kind == listShape && i < len(value) && err == nil; i++ {
			value[i], err = s.elem.walk(value[i], visit)
		}
	case map[string]any:
		fields := s.fields
		if s.kind == mapShape {
			for key := range value {
				fields = append(fields, shapeField{name: key, shape: s.elem})
			}
		}
		for _, field := range fields {
			if inner := value[field.name]; inner != nil {
				if value[field.name], err = field.shape.walk(inner, visit); err != nil {
					return nil, fmt.Errorf("%s: %w", field.name, err)
				}
			}
		}
	}
	return value, err
}

// checkRequired finds the missing fields that encoding/json would silently leave at their zero value.
func checkRequired(s *shape, value any) (any, error) {
	object, _ := value.(map[string]any)
	for _, field := range s.fields {
		// A type with its own encoding may write null.
		inner, isPresent := object[field.name]
		if object != nil && field.isRequired && (!isPresent || inner == nil && field.shape.kind != opaqueShape) {
			return nil, fmt.Errorf("the field %s is missing (a pointer or omitzero makes it optional)", field.name)
		}
	}
	return value, nil
}

// storedForm returns a time or a float in the form that all clients write (ADR 038), and any other value unchanged.
func storedForm(s *shape, value any) (any, error) {
	if s.unexported != "" {
		return nil, fmt.Errorf(`%s would not be stored: export it, or tag it with json:"-"`, s.unexported)
	}
	if text, ok := value.(string); ok && s.kind == timeShape {
		t, err := time.Parse(time.RFC3339Nano, text)
		if err != nil {
			return nil, err
		}
		return formatTime(t, typedTimeLayout)
	}
	if number, ok := value.(json.Number); ok && s.kind == floatShape {
		// Without an exponent, other clients would read it as an exact integer.
		if f, err := number.Float64(); err == nil && math.Abs(f) >= 1<<53 {
			return json.Number(strconv.FormatFloat(f, 'e', -1, 64)), nil
		}
	}
	return value, nil
}
