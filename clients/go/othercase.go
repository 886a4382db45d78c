package tidemark

import (
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// warnedCases has a fieldKey for each warning of a key in another case.
var warnedCases sync.Map

// An otherCase is a stored key that differs from the name of a field only in case. encoding/json reads it into that
// field, but a node takes it for another field.
type otherCase struct {
	// field is the name with dots. The keys of maps are data, so * stands for them.
	field string
	key   string
	// parent is the object that has the key.
	parent map[string]any
	// isOverruled is set if the object also has the field under its own name, or a value under a former one.
	// It is never set within a type that has its own decoder, which may tell the two keys apart.
	isOverruled bool
}

// adviceForCase asks for a declaration too, because erasures know former names only from the schemas.
func adviceForCase(key string) string {
	return fmt.Sprintf("give the field the tag formerly:%q, and declare the type", key)
}

// otherCases returns the keys in another case at any depth of decoded JSON.
func (s *shape) otherCases(value any) (found []otherCase) {
	if s.plain != nil && !s.hasOwnEncoder {
		found = s.plain.otherCases(value)
		for i := range found {
			found[i].isOverruled = false
		}
		return found
	}
	object, _ := value.(map[string]any)
	switch s.kind {
	case listShape:
		list, _ := value.([]any)
		for _, element := range list {
			found = append(found, s.elem.otherCases(element)...)
		}
	case mapShape:
		for _, element := range object {
			found = appendBelow(found, "*", s.elem.otherCases(element))
		}
	case structShape:
		found = s.otherCasesOfFields(object)
	}
	return found
}

func (s *shape) otherCasesOfFields(object map[string]any) (found []otherCase) {
	exactKeys := 0
	for i := range s.fields {
		field := &s.fields[i]
		if inner, isPresent := object[field.name]; isPresent {
			exactKeys++
			found = appendBelow(found, field.name, field.shape.otherCases(inner))
		}
	}
	if exactKeys == len(object) {
		return found
	}
	for key, inner := range object {
		field, isExact := s.fieldOfKey(key)
		if field == nil || key == field.name {
			continue
		}
		if !isExact {
			_, hasOwnName := object[field.name]
			hasFormerValue := slices.ContainsFunc(field.formerNames, func(name string) bool { return object[name] != nil })
			found = append(found, otherCase{field: field.name, key: key, parent: object, isOverruled: hasOwnName || hasFormerValue})
		}
		found = appendBelow(found, field.name, field.shape.otherCases(inner))
	}
	return found
}

// fieldOfKey returns the field that has the key as its name or as a former one, or else the first whose name differs
// from it only in case. That is the one that encoding/json takes.
func (s *shape) fieldOfKey(key string) (field *shapeField, isExact bool) {
	for i := range s.fields {
		candidate := &s.fields[i]
		if candidate.name == key || slices.Contains(candidate.formerNames, key) {
			return candidate, true
		}
		if field == nil && strings.EqualFold(candidate.name, key) {
			field = candidate
		}
	}
	return field, false
}

// fieldsInAnotherCase returns each field that the object has in another case, with that key as its name.
func (s *shape) fieldsInAnotherCase(object map[string]any) (found []shapeField) {
	for key := range object {
		if field, isExact := s.fieldOfKey(key); field != nil && !isExact {
			found = append(found, shapeField{name: key, shape: field.shape})
		}
	}
	return found
}

func appendBelow(found []otherCase, name string, inner []otherCase) []otherCase {
	for _, one := range inner {
		one.field = joinName(name, one.field)
		found = append(found, one)
	}
	return found
}

// withoutOverruledKeys removes them from the object and from its data, where encoding/json would take the last one.
func withoutOverruledKeys(s *shape, object map[string]any, data []byte) ([]byte, error) {
	hasChanged := false
	for _, one := range s.otherCases(object) {
		if one.isOverruled {
			delete(one.parent, one.key)
			hasChanged = true
		}
	}
	if !hasChanged {
		return data, nil
	}
	return marshalJSON(object)
}

func (o otherCase) warnOnce(t reflect.Type, stored *Event, logger *slog.Logger) {
	if _, hasWarned := warnedCases.LoadOrStore(fieldKey{withoutPointers(t), o.field}, true); !hasWarned {
		logger.Warn("tidemark: a field is stored under a key in another case, which conditions and erasures miss: "+adviceForCase(o.key),
			"type", stored.Type, "field", o.field, "position", stored.Position)
	}
}
