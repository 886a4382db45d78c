package tidemark

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"slices"
)

type keywords map[string]any

// pinOf returns what x-stored-as says of a value of this JSON type: the one form that the client writes, reads and
// compares with.
func pinOf(t reflect.Type, stored string, parents []reflect.Type) keywords {
	switch zero, kind := reflect.Zero(t), t.Kind(); {
	case t == timeType && slices.ContainsFunc(parents, func(p reflect.Type) bool { return shapeOf(p).kind == opaqueShape }):
		return keywords{"pattern": timeAsWritten}
	case t == timeType:
		return keywords{"format": "date-time"}
	case t == reflect.TypeFor[big.Int]():
		return keywords{"type": []string{"integer", "null"}, "format": "integer"}
	case kind == reflect.Array && t.Len() == 16 && keeps(t, "00000000-0000-0000-0000-000000000000") && keeps(t, "abcdef01-0000-4000-8000-000000000000"):
		return keywords{"pattern": `^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`}
	case hasMethod(t, encoders):
	case stored == "integer" && zero.CanInt():
		return keywords{"format": "integer", "minimum": int64(-1) << (t.Bits() - 1), "maximum": int64(math.MaxInt64) >> (64 - t.Bits())}
	case stored == "integer" && zero.CanUint():
		return keywords{"format": "integer", "minimum": 0, "maximum": uint64(math.MaxUint64) >> (64 - t.Bits())}
	case stored == "number" && kind == reflect.Float32:
		return keywords{"minimum": float32(-math.MaxFloat32), "maximum": float32(math.MaxFloat32)}
	case stored == "number" && kind == reflect.Float64:
		return keywords{"minimum": -math.MaxFloat64, "maximum": math.MaxFloat64}
	case zero.CanInt():
		return keywords{"pattern": fmt.Sprintf(`^(0|-?(%s)|%d)$`, upTo(math.MaxInt64>>(64-t.Bits())), int64(-1)<<(t.Bits()-1))}
	case zero.CanUint():
		return keywords{"pattern": fmt.Sprintf(`^(0|%s)$`, upTo(math.MaxUint64>>(64-t.Bits())))}
	case stored == "string" && kind == reflect.Bool:
		return keywords{"pattern": `^(true|false)$`}
	case stored == "string" && kind == reflect.Slice:
		return keywords{"pattern": `^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?$`}
	case kind == reflect.Array:
		return keywords{"minItems": t.Len(), "maxItems": t.Len()}
	case kind == reflect.Map && t.Key() == timeType:
		return keywords{"propertyNames": keywords{"pattern": timeAsWritten}}
	case kind == reflect.Map:
		if keys := pinOf(t.Key(), "string", nil); keys["pattern"] != nil {
			return keywords{"propertyNames": keys}
		}
	}
	return nil
}

// upTo returns a pattern for the numbers from 1 to limit.
func upTo(limit uint64) string {
	digits := fmt.Sprint(limit)
	pattern := fmt.Sprintf(`%s|[1-9]\d{0,%d}`, digits, len(digits)-2)
	for i, lowest := 0, byte('1'); i < len(digits); i, lowest = i+1, '0' {
		if digits[i] > lowest {
			pattern += fmt.Sprintf(`|%s[%c-%c]\d{%d}`, digits[:i], lowest, digits[i]-1, len(digits)-i-1)
		}
	}
	return pattern
}

// timeAsWritten is the form of the times that [storedForm] does not reach.
const timeAsWritten = `^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$`

// keeps reports whether the type reads this string, and writes it again.
func keeps(t reflect.Type, text string) bool {
	value := reflect.New(t).Interface()
	if json.Unmarshal([]byte(`"`+text+`"`), value) != nil {
		return false
	}
	written, _ := toJSON(value)
	return written == text
}
