package tidemark

import (
	"encoding/json"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
)

// The keys of maps are part of a name, so there may be any number of names.
const maxCachedFields = 4096

// A comparedField is a name in an event type, as a selection compares it.
type comparedField struct {
	event reflect.Type
	name  string
	steps []step
	// leaf is the shape of the field, or of its elements. It is nil within a type that has its own encoding.
	leaf *shape
	// isAsWritten is set within a type that has its own JSON methods, where times keep their zone.
	isAsWritten bool
	// firstList is the first step that leads to a list, or len(steps).
	firstList int
	// storedType is the JSON type of its values, if they have only one.
	storedType string
	// omitted has the value that a type with its own encoding leaves out, if it does.
	omitted []any
	gaps    []gap
}

// A step leads from a struct to a field, from a map to a value, or to a key of JSON that a type writes itself.
type step struct {
	shapeField     // Its shape is nil in the last case. Only the first case has an index.
	lists      int // How many lists lie between its value and the next step.
}

func (s step) names() []string { return append([]string{s.name}, s.formerNames...) }

type fieldKey struct {
	event reflect.Type
	name  string
}

var (
	comparedFields sync.Map // From fieldKey to *comparedField.
	cachedFields   atomic.Int64
	warnedFields   sync.Map // Has a fieldKey for each warning.
)

func comparedFieldOf(event reflect.Type, name string) (*comparedField, error) {
	if known, ok := comparedFields.Load(fieldKey{event, name}); ok {
		return known.(*comparedField), nil
	}
	f := &comparedField{event: event, name: name}
	if name == "" || !f.resolve(shapeOf(event), name) {
		const advice = "correct the name, or use And for an attribute or a former field"
		return nil, invalidf("%v has no JSON field %s to compare: %s", event, name, advice)
	}
	for f.firstList < len(f.steps) && f.steps[f.firstList].lists == 0 {
		f.firstList++
	}
	if f.leaf != nil && f.leaf.goType.Kind() != reflect.Interface && !mayBeNil(f.leaf.goType) {
		if zero, err := f.encode(reflect.Zero(f.leaf.goType)); err == nil && zero != nil && jsonType(zero) != "array" {
			f.storedType = jsonType(zero)
		}
	}
	if f.leaf == nil {
		f.omitted = f.omittedZero()
	}
	f.gaps = f.findGaps()
	if cachedFields.Add(1) <= maxCachedFields {
		comparedFields.Store(fieldKey{event, name}, f)
	}
	return f, nil
}

// resolve adds the steps from a shape to a name in it. If there is no such name, it adds none.
func (f *comparedField) resolve(s *shape, name string) bool {
	if name == "" {
		f.leaf = s
		return true
	}
	switch s.kind {
	case structShape:
		for _, field := range s.fields {
			if rest, found := cutName(name, field.name); found && f.follow(field, rest) {
				return true
			}
		}
	case mapShape:
		// A key may have dots.
		for end := range len(name) + 1 {
			if end < len(name) && name[end] != '.' {
				continue
			}
			if rest, found := cutName(name, name[:end]); found && f.follow(shapeField{name: name[:end], shape: s.elem}, rest) {
				return true
			}
		}
	case opaqueShape:
		f.isAsWritten = true
		if s.plain == nil || s.hasOwnEncoder || !f.resolve(s.plain, name) {
			f.addWrittenKeys(s.plain, name)
		}
		return true
	}
	return false
}

func (f *comparedField) follow(field shapeField, rest string) bool {
	next, s := step{shapeField: field}, field.shape
	// The limit ends a list type that is its own element.
	for ; s.kind == listShape && next.lists < 8; s = s.elem {
		next.lists++
	}
	// A type with its own decoding does not check for missing fields.
	next.isRequired = next.isRequired && !f.isAsWritten
	before := len(f.steps)
	if f.steps = append(f.steps, next); !f.resolve(s, rest) {
		f.steps = f.steps[:before]
		return false
	}
	return true
}

// addWrittenKeys adds the steps within a type that writes its JSON itself. Only former names come from its fields.
func (f *comparedField) addWrittenKeys(plain *shape, name string) {
	for key := range strings.SplitSeq(name, ".") {
		next, outer := step{shapeField: shapeField{name: key}}, plain
		plain = nil
		for i := 0; outer != nil && i < len(outer.fields); i++ {
			if field := outer.fields[i]; field.name == key {
				if next.formerNames, plain = field.formerNames, field.shape; plain.plain != nil {
					plain = plain.plain
				}
			}
		}
		f.steps = append(f.steps, next)
	}
}

// encode returns the decoded JSON as which the field stores a value of its type.
func (f *comparedField) encode(value reflect.Value) (any, error) {
	encoded, err := toJSON(pointerTo(value).Interface())
	switch {
	case err != nil:
		return nil, err
	case f.isQuoted():
		text, err := marshalJSON(encoded)
		return string(text), err
	case f.leaf.kind == timeShape && !f.isAsWritten:
		return storedForm(f.leaf, encoded)
	default:
		return encoded, nil
	}
}

func (f *comparedField) isQuoted() bool {
	last := f.steps[len(f.steps)-1]
	return last.isQuoted && last.lists == 0 && f.leaf.kind != opaqueShape && isScalarKind(f.leaf.goType.Kind())
}

// decode returns the value of the field's type that JSON stands for.
func (f *comparedField) decode(stored any) (reflect.Value, bool) {
	data, err := marshalJSON(stored)
	target := reflect.New(f.leaf.goType)
	return target.Elem(), err == nil && json.Unmarshal(data, target.Interface()) == nil
}

// warnOfOtherForm looks for data that encoding/json may accept, but that a node does not compare as the selection means.
func (f *comparedField) warnOfOtherForm(object map[string]any, stored *Event, logger *slog.Logger) {
	problem := f.otherForm(object, f.steps)
	if problem == "" {
		return
	}
	if _, hasWarned := warnedFields.LoadOrStore(fieldKey{f.event, f.name}, true); !hasWarned {
		logger.Warn("tidemark: a selection may miss events, because a field that it compares is stored "+problem,
			"type", stored.Type, "field", f.name, "position", stored.Position)
	}
}

func (f *comparedField) otherForm(value any, steps []step) (problem string) {
	object, isObject := value.(map[string]any)
	switch list, isList := value.([]any); {
	case isList:
		for i := 0; i < len(list) && problem == ""; i++ {
			problem = f.otherForm(list[i], steps)
		}
	case len(steps) == 0:
		if value != nil && f.storedType != "" && jsonType(value) != f.storedType {
			problem = "as a JSON " + jsonType(value) + ", not as a " + f.storedType + ": correct the program that writes it"
		}
	case isObject:
		if inner := object[steps[0].name]; inner != nil {
			return f.otherForm(inner, steps[1:])
		}
		for _, name := range steps[0].formerNames {
			if inner := object[name]; inner != nil {
				return f.otherForm(inner, steps[1:])
			}
		}
	}
	return problem
}
