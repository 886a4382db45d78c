package tidemark

import (
	"cmp"
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"maps"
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
	goType reflect.Type // Without pointers.
	elem   *shape       // Of a list or a map.
	fields []shapeField // Of a struct.
	// unexported names a field of a struct that encoding/json would silently drop.
	unexported string
	// catchAll names a field of a struct that takes all keys that are not those of other fields.
	catchAll string
	// plain is the shape that a struct with its own encoding would have without it.
	plain *shape
	// hasOwnEncoder is set beside plain if the stored keys need not be the names of its fields.
	hasOwnEncoder bool
	// lacksFormerNames is set by shapeOf if no field at any depth has one, which spares the decoder a walk.
	lacksFormerNames bool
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
	name        string
	formerNames []string
	shape       *shape
	index       []int // As for [reflect.Value.FieldByIndex].
	isTagged    bool  // Its tag gives the name.
	isQuoted    bool  // It has the option string.
	isRequired  bool  // It must be present, and not null.
}

var (
	shapes       sync.Map // From reflect.Type to *shape.
	jsonEncoders = []reflect.Type{reflect.TypeFor[json.Marshaler](), reflect.TypeFor[jsonv2.MarshalerTo]()}
	textEncoders = []reflect.Type{reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextAppender]()}
	encoders     = slices.Concat(jsonEncoders, textEncoders)
	decoders     = []reflect.Type{reflect.TypeFor[json.Unmarshaler](), reflect.TypeFor[jsonv2.UnmarshalerFrom](), reflect.TypeFor[encoding.TextUnmarshaler]()}
	timeType     = reflect.TypeFor[time.Time]()
)

func hasMethod(t reflect.Type, interfaces []reflect.Type) bool {
	// The methods of json.Number only make it a number, which the client knows.
	return t != reflect.TypeFor[json.Number]() && slices.ContainsFunc(interfaces, reflect.PointerTo(t).Implements)
}

func shapeOf(t reflect.Type) *shape {
	known, ok := shapes.Load(t)
	if !ok {
		parts := map[reflect.Type]*shape{}
		built := buildShape(t, parts)
		built.lacksFormerNames = !slices.ContainsFunc(slices.Collect(maps.Values(parts)), (*shape).hasRenamedField)
		known, _ = shapes.LoadOrStore(t, built)
	}
	return known.(*shape)
}

func (s *shape) hasRenamedField() bool {
	fields := cmp.Or(s.plain, s).fields
	return slices.ContainsFunc(fields, func(field shapeField) bool { return len(field.formerNames) > 0 })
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
	s := &shape{goType: t}
	begun[t] = s
	switch kind := t.Kind(); {
	case t == timeType:
		s.kind = timeShape
	case kind == reflect.Interface || hasMethod(t, encoders) || hasMethod(t, decoders):
		if kind == reflect.Struct {
			s.plain = &shape{kind: structShape, goType: t}
			s.plain.addFields(begun)
			s.hasOwnEncoder = hasMethod(t, encoders)
		}
	case kind == reflect.Slice && t.Elem() == reflect.TypeFor[byte]():
		s.kind = scalarShape
	case kind == reflect.Float32 || kind == reflect.Float64:
		s.kind = floatShape
	case kind == reflect.Slice || kind == reflect.Array:
		s.kind, s.elem = listShape, buildShape(t.Elem(), begun)
	case kind == reflect.Map:
		s.kind, s.elem = mapShape, buildShape(t.Elem(), begun)
	case kind == reflect.Struct:
		s.kind = structShape
		s.addFields(begun)
	default:
		s.kind = scalarShape
	}
	return s
}

// addFields follows the rules of encoding/json: the fields of embedded structs count, unless others hide them. Fields
// of one name and rank hide each other.
func (s *shape) addFields(begun map[reflect.Type]*shape) {
	all := s.candidates([]reflect.Type{s.goType}, nil, begun)
	for i, field := range all {
		hides := func(other shapeField) bool {
			depth := cmp.Compare(len(other.index), len(field.index))
			return other.name == field.name && (depth < 0 || depth == 0 && (other.isTagged || !field.isTagged))
		}
		if !slices.ContainsFunc(all[:i], hides) && !slices.ContainsFunc(all[i+1:], hides) {
			s.fields = append(s.fields, field)
		}
	}
}

// candidates returns the fields of the last of these structs, each of which embeds the next.
func (s *shape) candidates(structs []reflect.Type, at []int, begun map[reflect.Type]*shape) (all []shapeField) {
	t := structs[len(structs)-1]
	for field := range t.Fields() {
		tag, index, inner := field.Tag.Get("json"), slices.Concat(at, field.Index), withoutPointers(field.Type)
		name, rest, _ := strings.Cut(tag, ",")
		options := strings.Split(rest, ",")
		isEmbeddedStruct := field.Anonymous && inner.Kind() == reflect.Struct
		hasEmbedOption := field.IsExported() && name == "" && slices.Contains(options, "embed")
		switch {
		case tag == "-" || field.Name == "_":
		case hasEmbedOption && takesAnyKey(inner):
			s.catchAll = t.String() + "." + field.Name
		case isEmbeddedStruct && name == "", hasEmbedOption && inner.Kind() == reflect.Struct:
			if slices.Contains(structs, inner) {
				continue
			}
			for _, embedded := range s.candidates(append(slices.Clip(structs), inner), index, begun) {
				embedded.isRequired = embedded.isRequired && field.Type.Kind() != reflect.Pointer
				all = append(all, embedded)
			}
		case !field.IsExported() && !isEmbeddedStruct:
			s.unexported = t.String() + "." + field.Name
		default:
			mayBeOmitted := slices.Contains(options, "omitempty") || slices.Contains(options, "omitzero")
			all = append(all, shapeField{
				name:        cmp.Or(name, field.Name),
				formerNames: strings.FieldsFunc(field.Tag.Get("formerly"), func(r rune) bool { return r == ',' || r == ' ' }),
				shape:       buildShape(field.Type, begun),
				index:       index,
				isTagged:    name != "",
				isQuoted:    slices.Contains(options, "string"),
				isRequired:  !mayBeNil(field.Type) && !mayBeOmitted,
			})
		}
	}
	return all
}

// refuseCatchAll keeps out values that the rules for times, floats and missing fields would not reach.
func (s *shape) refuseCatchAll() error {
	if s.catchAll == "" {
		return nil
	}
	return fmt.Errorf("%s takes any key, which an event cannot: give it a name instead of the option embed", s.catchAll)
}

func takesAnyKey(t reflect.Type) bool {
	return t == reflect.TypeFor[json.RawMessage]() || t.Kind() == reflect.Map && t.Key().Kind() == reflect.String
}

func mayBeNil(t reflect.Type) bool {
	return slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface}, t.Kind())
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
		var walked int
		if walked, err = walkFields(fields, value, visit); err == nil && walked < len(value) {
			// encoding/json also reads what is below a key in another case.
			_, err = walkFields(s.fieldsInAnotherCase(value), value, visit)
		}
	}
	return value, err
}

// walkFields walks the values of these fields, and returns how many of them the object has.
func walkFields(fields []shapeField, object map[string]any, visit func(*shape, any) (any, error)) (present int, err error) {
	for _, field := range fields {
		inner, isPresent := object[field.name]
		if isPresent {
			present++
		}
		if inner != nil {
			if object[field.name], err = field.shape.walk(inner, visit); err != nil {
				return 0, fmt.Errorf("%s: %w", field.name, err)
			}
		}
	}
	return present, nil
}

// moveFormerFields gives each field the first value among its name and its former names. It reports whether it has
// changed anything.
func (s *shape) moveFormerFields(value any) (hasChanged bool, err error) {
	if s.lacksFormerNames {
		return false, nil
	}
	_, err = s.walk(value, func(s *shape, value any) (any, error) {
		if s.plain != nil {
			inner, err := s.plain.moveFormerFields(value)
			hasChanged = hasChanged || inner
			return value, err
		}
		object, _ := value.(map[string]any)
		for _, field := range s.fields {
			for _, former := range field.formerNames {
				if slices.ContainsFunc(s.fields, func(other shapeField) bool { return other.name == former }) {
					return nil, fmt.Errorf("%s was formerly %s, which is also a field of %v: rename that", field.name, former, s.goType)
				}
				if old, isPresent := object[former]; isPresent {
					if current := object[field.name]; current == nil || !hasValue(current) && hasValue(old) {
						object[field.name] = old
					}
					delete(object, former)
					hasChanged = true
				}
			}
		}
		return value, nil
	})
	return hasChanged, err
}

// checkRequired finds the missing fields and the nulls that encoding/json would silently leave at their zero value.
func checkRequired(s *shape, value any) (any, error) {
	if err := s.refuseCatchAll(); err != nil {
		return nil, err
	}
	object, _ := value.(map[string]any)
	for _, field := range s.fields {
		inner, isPresent := object[field.name]
		if object != nil && field.isRequired && (!isPresent || inner == nil && !readsNull(field.shape.goType)) {
			return nil, fmt.Errorf("the field %s is missing (a pointer or omitzero makes it optional)", field.name)
		}
	}
	if s.elem != nil && hasNullElement(value) && !readsNull(s.goType.Elem()) {
		return nil, fmt.Errorf("an element is null, which a %v cannot hold (a pointer can)", s.goType.Elem())
	}
	return value, nil
}

func hasNullElement(collection any) bool {
	object, _ := collection.(map[string]any)
	for _, element := range object {
		if element == nil {
			return true
		}
	}
	list, _ := collection.([]any)
	return slices.Contains(list, nil)
}

// readsNull reports whether null is a value of the type. Otherwise encoding/json passes it by, and so do most decoders.
func readsNull(t reflect.Type) bool {
	if mayBeNil(t) {
		return true
	}
	if shapeOf(t).kind != opaqueShape {
		return false
	}
	read := reflect.New(t)
	if unmarshalJSON([]byte("null"), read.Interface()) != nil || !read.Elem().IsZero() {
		// Its decoder has an error or a value for null.
		return true
	}
	written, err := toJSON(read.Interface())
	return err == nil && written == nil
}

// storedForm returns a time or a float in the form that all clients write (ADR 038), and any other value unchanged.
func storedForm(s *shape, value any) (any, error) {
	if s.unexported != "" {
		return nil, fmt.Errorf(`%s would not be stored: export it, or tag it with json:"-"`, s.unexported)
	}
	if err := s.refuseCatchAll(); err != nil {
		return nil, err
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
