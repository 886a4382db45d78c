package tidemark

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	v1 "tidemark/v1"
)

// Key is a field to compare. [Tag] and [Field] make one.
//
// A value is compared in the form in which encoding/json writes it, which must be a string, a number or a boolean.
// Numbers are compared as exact decimals, and strings by their bytes. If a field has several values, one match is enough.
// A value that an attribute or a typed event stores in another form, such as an enum with MarshalText, is equal to each.
type Key struct {
	name   string
	isTime bool
	// field is set in a [Selection], which compares decoded values.
	field *comparedField
	err   error
}

var (
	storeNames   = map[string]string{"@type": typeField, "@id": "__eventId", "@write_id": "__writeId", "@time": "__dateCreated"}
	renamedNames = map[string]string{"event_type": "@type", "event_id": "@id", "write_id": "@write_id"}

	invisiblePattern = regexp.MustCompile(`[\p{Cc}\x{200b}\x{feff}]`)
	rootPattern      = regexp.MustCompile(`^(data\.|attributes\.|\$\.|\.)`)
	indexPattern     = regexp.MustCompile(`\[(\*|\d*)\]`)
	momentPattern    = regexp.MustCompile(`^\d{4}-\d\d-\d\d(T\d\d:\d\d:\d\d(\.\d{1,3})?(Z|[+-]([01]\d|2[0-3]):[0-5]\d))?$`)
)

const typeField = "__eventType"

// Tag names a field of an event's data, an attribute, or @type, @id, @write_id or @time. Dots join the keys of nested
// objects: items.sku. A name that is almost certainly a mistake, such as event_type, is refused; see [Field].
//
// Compare @time, the time at which an event has happened, with a [time.Time], a date like 2026-01-31, or a time like
// 2026-01-31T10:15:00Z.
func Tag(name string) Key {
	if name == "@time" {
		return Key{name: storeNames[name], isTime: true}
	}
	if known, ok := storeNames[name]; ok {
		return Key{name: known}
	}
	if mistake := mistakeIn(name); mistake != "" {
		return Key{err: invalidf("Tag(%q): %s. If the data has a field of this name, write Field(%[1]q)", name, mistake)}
	}
	return Key{name: name}
}

// Field is like [Tag], but takes the name literally: for data that has a field such as @type or data.name.
func Field(name string) Key { return Key{name: name} }

// mistakeIn knows the names that query texts refuse. A condition on such a name would match nothing, and guard nothing.
func mistakeIn(name string) string {
	without := func(part *regexp.Regexp) string { return fmt.Sprintf("write Tag(%q)", part.ReplaceAllString(name, "")) }
	switch {
	case renamedNames[name] != "":
		return fmt.Sprintf("the store has another name for this: write Tag(%q)", renamedNames[name])
	case strings.HasPrefix(name, "@"):
		return "only @type, @id, @write_id and @time begin with @"
	case invisiblePattern.MatchString(name):
		return "the name has an invisible character: " + without(invisiblePattern)
	case strings.HasPrefix(name, "metadata."):
		return "metadata is not searched: save the value in the data or as an attribute"
	case rootPattern.MatchString(name):
		return "names begin at the root of the data, and attributes are among them: " + without(rootPattern)
	case indexPattern.MatchString(name):
		return "an array stands for all its elements: " + without(indexPattern)
	default:
		return ""
	}
}

// Eq matches if a value of the field is equal.
func (k Key) Eq(value any) Query {
	// Without an operator, as in the other clients: a save that is repeated with its key must have the same bytes.
	return k.compare("", value)
}

// Ne matches if the field has a value, and none is equal. Not(k.Eq(value)) also matches events without the field.
func (k Key) Ne(value any) Query { return k.compare("ne", value) }

// Gt matches if a value of the field is greater.
func (k Key) Gt(value any) Query { return k.compare("gt", value) }

// Gte matches if a value of the field is greater or equal.
func (k Key) Gte(value any) Query { return k.compare("gte", value) }

// Lt matches if a value of the field is less.
func (k Key) Lt(value any) Query { return k.compare("lt", value) }

// Lte matches if a value of the field is less or equal.
func (k Key) Lte(value any) Query { return k.compare("lte", value) }

// HasPrefix matches if a value of the field is a string with this prefix.
func (k Key) HasPrefix(prefix string) Query { return k.compare("prefix", prefix) }

// Exists matches if there is a string, a number or a boolean at the name or below it.
func (k Key) Exists() Query { return k.compare("exists", "") }

func (k Key) compare(operator string, value any) Query {
	if k.err != nil {
		return Query{isSet: true, err: k.err}
	}
	if k.isTime && !isRange(operator) {
		return Query{isSet: true, err: invalidf("@time has only Gt, Gte, Lt and Lte")}
	}
	if k.field != nil {
		return k.field.compare(operator, value)
	}
	text, err := k.textOf(value)
	if err != nil {
		return cannotCompare(k.name, value, err)
	}
	return storedComparison(k.name, operator, text, otherForms(operator, value, text))
}

func cannotCompare(name string, value any, why error) Query {
	return Query{isSet: true, err: invalidf("cannot compare %s with this %T: %v", name, value, why)}
}

func storedComparison(name, operator, text string, otherForms []string) Query {
	tag := &v1.Tag{Field: name, Operator: operator, Value: text}
	if strings.HasPrefix(name, "__") {
		tag.Key, tag.Field, otherForms = name, "", nil
	}
	return Query{isSet: true, alternatives: [][]term{{{tag, otherForms}}}}
}

// otherForms returns the texts, other than the given one, as which an attribute or a typed event stores the value.
func otherForms(operator string, value any, text string) (forms []string) {
	v := reflect.Indirect(reflect.ValueOf(value))
	if operator != "" && operator != "ne" || !v.IsValid() || shapeOf(v.Type()).kind != opaqueShape {
		return nil
	}
	add := func(form string, err error) {
		if err == nil && form != text && !slices.Contains(forms, form) {
			forms = append(forms, form)
		}
	}
	add(scalarText(pointerTo(v).Interface()))
	if attributes, err := appendAttribute(nil, "", v); err == nil && v.Kind() != reflect.Slice {
		add(fmt.Sprint(attributeValue(attributes[0])), nil)
	}
	return forms
}

func isRange(operator string) bool {
	return operator == "gt" || operator == "gte" || operator == "lt" || operator == "lte"
}

func (k Key) textOf(value any) (string, error) {
	if pointer, ok := value.(*time.Time); ok && pointer != nil {
		value = *pointer
	}
	if k.isTime {
		return eventTimeText(value)
	}
	switch value := value.(type) {
	case string:
		return value, nil
	case time.Time:
		return "", errors.New("only typed events store times in one form: use a Selection, or give the stored string")
	}
	return scalarText(value)
}

func scalarText(value any) (string, error) {
	encoded, err := marshalJSON(value)
	if err != nil {
		return "", err
	}
	switch encoded[0] {
	case '"':
		var text string
		err := json.Unmarshal(encoded, &text)
		return text, err
	case '{', '[', 'n':
		// A condition on a value that no event can have would guard nothing.
		return "", errors.New("give a string, a number or a boolean; In takes several values")
	default:
		return string(encoded), nil
	}
}

// eventTimeText has the format in which the store writes the times of events.
func eventTimeText(value any) (string, error) {
	moment, ok := value.(time.Time)
	if text, isText := value.(string); isText && momentPattern.MatchString(text) {
		if len(text) == len(time.DateOnly) {
			text += "T00:00:00Z"
		}
		ok = moment.UnmarshalText([]byte(text)) == nil
	}
	if !ok {
		return "", errors.New("give a time.Time, a date like 2026-01-31, or a time with a zone like 2026-01-31T10:15:00Z")
	}
	return formatTime(moment, "2006-01-02T15:04:05.000Z")
}

func formatTime(t time.Time, layout string) (string, error) {
	if t = t.UTC(); t.Year() < 1 || t.Year() > 9999 {
		return "", fmt.Errorf("%v is not in the years 1 to 9999", t)
	}
	return t.Format(layout), nil
}
