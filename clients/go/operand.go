package tidemark

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	numberPattern    = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d{1,4})?$`)
	timeStartPattern = regexp.MustCompile(`^\d{4}(-\d\d(-\d\d(T[\d:.]*)?)?)?$`)
	// Dates and times of ISO 8601 without an offset, and UUIDs, sort as their values do.
	sortablePattern = regexp.MustCompile(`^((\d{4}-\d\d(-\d\d)?)?[T ]?(\d\d:\d\d(:\d\d(\.\d+)?)?Z?)?|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$`)

	errOtherOrder = errors.New("the field is stored in a form that sorts otherwise than its values: use In, or store a number")
	errZonedTime  = errors.New("a type with its own JSON methods, or an interface, stores a time with any zone: give the stored string")
)

// An operand is the value of a comparison, in the form in which the field stores it.
type operand struct {
	text       string
	otherForms []string
}

// operandOf takes a value of the field's type, one that converts to it, or its stored form.
func (f *comparedField) operandOf(operator string, value reflect.Value) (operand, error) {
	if f.leaf == nil || f.leaf.goType.Kind() == reflect.Interface {
		return f.untypedOperand(operator, value)
	}
	if f.leaf.kind == timeShape && f.isAsWritten && value.Kind() != reflect.String {
		return operand{}, errZonedTime
	}
	if operator == "prefix" {
		return operand{text: value.String()}, f.checkPrefix(value.String())
	}
	typed, ok := value, value.Type() == f.leaf.goType
	if !ok {
		text, err := Key{}.textOf(value.Interface())
		if moment, isTime := value.Interface().(time.Time); isTime {
			text, err = formatTime(moment, typedTimeLayout)
		}
		if err != nil {
			return operand{}, err
		}
		if f.takesAsItIs(operator, text) {
			return operand{text: text}, nil
		}
		if typed, ok = f.convert(value, text); !ok {
			return operand{}, fmt.Errorf("the field is of the type %v, which has no such value", f.leaf.goType)
		}
	}
	stored, err := f.encode(typed)
	if err != nil {
		return operand{}, err
	}
	text, err := scalarText(stored)
	if err == nil && isRange(operator) && !f.keepsOrder(typed, stored) {
		err = errOtherOrder
	}
	return operand{text: text}, err
}

// untypedOperand is for a field whose type is not known.
func (f *comparedField) untypedOperand(operator string, value reflect.Value) (operand, error) {
	if moment, isTime := value.Interface().(time.Time); isTime {
		zero := time.Time{}.Format(typedTimeLayout)
		if !slices.ContainsFunc(f.gaps, func(g gap) bool { return slices.Contains(g.values, any(zero)) }) {
			return operand{}, errZonedTime
		}
		text, err := formatTime(moment, typedTimeLayout)
		return operand{text: text}, err
	}
	text, err := Key{}.textOf(value.Interface())
	if err != nil {
		return operand{}, err
	}
	return operand{text, otherForms(operator, value.Interface(), text)}, nil
}

// takesAsItIs reports whether a node compares the text rightly, although it need not be a value of the field.
func (f *comparedField) takesAsItIs(operator, text string) bool {
	switch {
	case f.leaf.kind == timeShape:
		// The beginning of a time, such as a date.
		return f.isAsWritten || isRange(operator) && new(time.Time).UnmarshalText([]byte(text)) != nil && timeStartPattern.MatchString(text)
	case f.leaf.kind == opaqueShape && f.storedType == "":
		// A collection with its own encoding, such as a set.
		return slices.ContainsFunc(readingsOf(text), func(element any) bool {
			_, ok := f.decode([]any{element})
			return ok
		})
	default:
		return f.storedType == "number" && isRange(operator) && numberPattern.MatchString(text) && (f.leaf.kind != opaqueShape || !isScalarKind(f.leaf.goType.Kind()))
	}
}

// readingsOf returns the JSON values that a node finds equal to a text.
func readingsOf(text string) []any {
	switch {
	case text == "true" || text == "false":
		return []any{text, text == "true"}
	case numberPattern.MatchString(text):
		readings := []any{text, json.Number(text)}
		if number, _ := new(big.Rat).SetString(text); number != nil && number.IsInt() {
			readings = append(readings, json.Number(number.Num().String()))
		}
		return readings
	default:
		return []any{text}
	}
}

// convert prefers to take the text as the stored form, then the value as a constant, and then any form that can be read.
func (f *comparedField) convert(value reflect.Value, text string) (_ reflect.Value, ok bool) {
	var readable reflect.Value
	for _, reading := range readingsOf(text) {
		if typed, ok := f.decode(reading); ok {
			if again, err := f.encode(typed); err == nil && holds("", again, text) {
				return typed, true
			}
			readable = typed
		}
	}
	zero := reflect.Zero(f.leaf.goType)
	isInteger := func(v reflect.Value) bool { return v.CanInt() || v.CanUint() }
	isAlike := value.Kind() == zero.Kind() && isScalarKind(value.Kind()) || isInteger(value) && isInteger(zero)
	if isAlike && value.Type().PkgPath() == "" && zero.Type() != reflect.TypeFor[json.Number]() {
		if typed := value.Convert(zero.Type()); typed.Convert(value.Type()).Equal(value) && (!value.CanInt() || value.Int() >= 0 || typed.CanInt()) {
			return typed, true
		}
	}
	return readable, readable.IsValid()
}

func (f *comparedField) keepsOrder(typed reflect.Value, stored any) bool {
	text, isText := stored.(string)
	switch {
	case f.leaf.kind == timeShape:
		return true
	case isText && typed.Kind() == reflect.String:
		return text == typed.String()
	case isText:
		return f.leaf.kind == opaqueShape && text != "" && sortablePattern.MatchString(text)
	case f.leaf.kind == opaqueShape && isScalarKind(typed.Kind()):
		return f.encodesInOrder()
	default:
		// A node knows no order of booleans.
		return jsonType(stored) == "number"
	}
}

// encodesInOrder tries the first values of a number type that has its own encoding, such as the constants of an enum.
func (f *comparedField) encodesInOrder() bool {
	zero := reflect.Zero(f.leaf.goType)
	if !zero.CanInt() && !zero.CanUint() && !zero.CanFloat() {
		return false
	}
	var before string
	for n := range 16 {
		typed := reflect.ValueOf(n).Convert(zero.Type())
		stored, err := f.encode(typed)
		if read, ok := f.decode(stored); err != nil || !ok || !read.Equal(typed) {
			continue
		}
		if before != "" && !holds("gt", stored, before) {
			return false
		}
		before = fmt.Sprint(stored)
	}
	return true
}

func (f *comparedField) checkPrefix(prefix string) error {
	if f.storedType != "" && f.storedType != "string" {
		return fmt.Errorf("the field is stored as a JSON %s, which has no prefix", f.storedType)
	}
	if f.leaf.goType.Kind() == reflect.String {
		if stored, err := f.encode(reflect.ValueOf(prefix).Convert(f.leaf.goType)); err == nil && stored != any(prefix) {
			return errors.New("the field is not stored as the string that it is: compare it for equality")
		}
	}
	return nil
}

// holds compares one value of decoded JSON as a node does.
func holds(operator string, value any, text string) bool {
	var order int
	switch value := value.(type) {
	case string:
		if operator == "prefix" {
			return strings.HasPrefix(value, text)
		}
		order = cmp.Compare(value, text)
	case bool:
		return operator == "" && fmt.Sprint(value) == text
	case json.Number:
		if !numberPattern.MatchString(text) || !numberPattern.MatchString(value.String()) {
			return value.String() == text && operator == ""
		}
		left, _ := new(big.Rat).SetString(value.String())
		right, _ := new(big.Rat).SetString(text)
		order = left.Cmp(right)
	default:
		return false
	}
	switch operator {
	case "gt":
		return order > 0
	case "gte":
		return order >= 0
	case "lt":
		return order < 0
	case "lte":
		return order <= 0
	default:
		return order == 0 && operator == ""
	}
}
