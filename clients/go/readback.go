package tidemark

import (
	"encoding/json"
	"fmt"
	"reflect"
	"time"
)

// difference finds the first place where an event and what was read back from its JSON differ in meaning.
func difference(saved, read any) (where string, differs bool) {
	c := valueComparison{ownPackage: withoutPointers(reflect.TypeOf(saved)).PkgPath()}
	if where, differs = c.compare(reflect.ValueOf(saved), reflect.ValueOf(read)); where != "" {
		where = " in " + where[1:]
	}
	return where, differs
}

type valueComparison struct {
	// ownPackage is that of the event. The unexported fields of other packages may be caches, which nobody can tag.
	ownPackage string
	visited    map[[2]reflect.Value]bool
}

func (c *valueComparison) compare(a, b reflect.Value) (where string, differs bool) {
	if isEqual, isKnown := equalByMeaning(a, b); isKnown {
		return "", !isEqual
	}
	switch a.Kind() {
	case reflect.Interface:
		// Only the JSON of its value can be read back.
		return "", false
	case reflect.Func, reflect.Chan, reflect.UnsafePointer:
		return "", false
	case reflect.Pointer:
		return c.comparePointers(a, b)
	case reflect.Slice, reflect.Array:
		for i := range min(a.Len(), b.Len()) {
			if where, differs := c.compare(a.Index(i), b.Index(i)); differs {
				return fmt.Sprintf(".%d%s", i, where), true
			}
		}
		return "", a.Len() != b.Len()
	case reflect.Map:
		for key, value := range a.Seq2() {
			// Other keys, such as times, may be equal although == says that they are not.
			if other := b.MapIndex(key); other.IsValid() {
				if where, differs := c.compare(value, other); differs {
					return fmt.Sprintf(".%v%s", key, where), true
				}
			} else if isScalarKind(key.Kind()) {
				return "", true
			}
		}
		return "", a.Len() != b.Len()
	case reflect.Struct:
		return c.compareFields(a, b)
	default:
		return "", !a.Equal(b)
	}
}

func (c *valueComparison) comparePointers(a, b reflect.Value) (where string, differs bool) {
	if a.IsNil() || b.IsNil() {
		// JSON has only one null.
		return "", !isNull(a) || !isNull(b)
	}
	// JSON methods may leave a cycle out, and restore it.
	pair := [2]reflect.Value{a.Elem(), b.Elem()}
	if c.visited[pair] {
		return "", false
	}
	if c.visited == nil {
		c.visited = map[[2]reflect.Value]bool{}
	}
	c.visited[pair] = true
	return c.compare(pair[0], pair[1])
}

func (c *valueComparison) compareFields(a, b reflect.Value) (where string, differs bool) {
	for field := range a.Type().Fields() {
		isOwnScalar := field.PkgPath == c.ownPackage && isScalarKind(field.Type.Kind())
		isEmbeddedStruct := field.Anonymous && withoutPointers(field.Type).Kind() == reflect.Struct
		if field.Tag.Get("json") == "-" || field.Name == "_" || !field.IsExported() && !isOwnScalar && !isEmbeddedStruct {
			continue
		}
		x, y := a.FieldByIndex(field.Index), b.FieldByIndex(field.Index)
		if isEmbeddedStruct && x.Kind() == reflect.Pointer {
			// Its fields are all that is stored of it.
			x, y = elementOrZero(x), elementOrZero(y)
			if x.IsZero() && y.IsZero() {
				continue
			}
		}
		if where, differs := c.compare(x, y); differs {
			return "." + field.Name + where, true
		}
	}
	return "", false
}

// equalByMeaning knows times, raw JSON, and the types that have a method Equal or Cmp, such as decimals.
func equalByMeaning(a, b reflect.Value) (isEqual, isKnown bool) {
	t := a.Type()
	switch {
	case t == reflect.TypeFor[json.Number]() || t == reflect.TypeFor[json.RawMessage]():
		return true, true
	case t.Kind() == reflect.Pointer || t.Kind() == reflect.Interface || !a.CanInterface():
		return false, false
	case t.Kind() == reflect.Struct && t.ConvertibleTo(timeType):
		return a.Convert(timeType).Interface().(time.Time).Equal(b.Convert(timeType).Interface().(time.Time)), true
	case shapeOf(t).kind != opaqueShape:
		return false, false
	}
	x, y := pointerTo(a), pointerTo(b)
	// With constant names, so that the linker can still drop unused methods.
	for _, method := range []reflect.Value{x.MethodByName("Equal"), x.MethodByName("Cmp")} {
		for _, argument := range []reflect.Value{y, y.Elem()} {
			if !method.IsValid() || method.Type().NumIn() != 1 || method.Type().NumOut() != 1 || method.Type().In(0) != argument.Type() {
				continue
			}
			switch result := method.Call([]reflect.Value{argument})[0]; result.Kind() {
			case reflect.Bool:
				return result.Bool(), true
			case reflect.Int:
				return result.Int() == 0, true
			}
		}
	}
	return false, false
}

func isScalarKind(kind reflect.Kind) bool {
	return kind == reflect.String || kind >= reflect.Bool && kind <= reflect.Float64
}

func isNull(value reflect.Value) bool {
	return mayBeNil(value.Type()) && (value.IsNil() || value.Kind() == reflect.Pointer && isNull(value.Elem()))
}

func elementOrZero(pointer reflect.Value) reflect.Value {
	if pointer.IsNil() {
		return reflect.Zero(pointer.Type().Elem())
	}
	return pointer.Elem()
}
