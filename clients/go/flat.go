package tidemark

import (
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"
)

// decodeFlat is a shortcut for an event whose fields are scalars, times, or lists of those. It parses the data once, and
// returns nil for whatever needs the general path: an error, a null, a repeated key, or a key in another case.
func decodeFlat(t reflect.Type, data []byte) any {
	s := shapeOf(t)
	if t.Kind() != reflect.Struct || !s.isFlat() || !utf8.Valid(data) {
		return nil
	}
	target, text := reflect.New(t), string(data)
	if _, upcasts := target.Interface().(Upcaster); upcasts || !strings.HasPrefix(text, "{") || isDeep(text) || !gjson.Valid(text) {
		return nil
	}
	var seen uint64
	for key, value := range gjson.Parse(text).ForEach {
		i := slices.IndexFunc(s.fields, func(field shapeField) bool { return strings.EqualFold(field.name, key.Str) })
		if i < 0 {
			continue
		}
		if s.fields[i].name != key.Str || seen&(1<<i) != 0 || !setFlat(target.Elem().Field(s.fields[i].index[0]), value) {
			return nil
		}
		seen |= 1 << i
	}
	for i, field := range s.fields {
		if field.isRequired && seen&(1<<i) == 0 {
			return nil
		}
	}
	return target.Elem().Interface()
}

// isDeep leaves to encoding/json what may exceed its limit of nesting. gjson has none.
func isDeep(text string) bool { return strings.Count(text, "[")+strings.Count(text, "{") > 1000 }

func (s *shape) isFlat() bool {
	return s.kind == structShape && s.catchAll == "" && len(s.fields) <= 64 && !slices.ContainsFunc(s.fields, func(field shapeField) bool {
		leaf := field.shape
		if leaf.kind == listShape {
			leaf = leaf.elem
		}
		isLeaf := leaf.kind == scalarShape || leaf.kind == floatShape || leaf.kind == timeShape
		return !isLeaf || leaf.goType == reflect.TypeFor[json.Number]() || len(field.index) > 1 || len(field.formerNames) > 0 || field.isQuoted
	})
}

func setFlat(field reflect.Value, value gjson.Result) bool {
	switch {
	case value.Type == gjson.Null, value.Type == gjson.JSON && strings.Contains(value.Raw, "null"):
		return false
	case field.Kind() == reflect.String && value.Type == gjson.String && !strings.Contains(value.Raw, `\`):
		// Otherwise the field would keep all the data in memory.
		field.SetString(strings.Clone(value.Str))
		return true
	case field.CanInt():
		number, err := strconv.ParseInt(value.Raw, 10, field.Type().Bits())
		field.SetInt(number)
		return err == nil
	default:
		return json.Unmarshal([]byte(value.Raw), field.Addr().Interface()) == nil
	}
}
