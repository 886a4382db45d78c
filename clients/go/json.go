package tidemark

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"
)

// marshalJSON does not escape HTML, as in the other clients.
func marshalJSON(value any) ([]byte, error) {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSuffix(buffer.Bytes(), []byte("\n")), err
}

// unmarshalJSON keeps all digits of a number in an interface value.
func unmarshalJSON(data []byte, target any) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(target); err != nil {
		return err
	}
	if len(bytes.TrimSpace(data[decoder.InputOffset():])) > 0 {
		return errors.New("there is more after the JSON value")
	}
	return nil
}

// toJSON returns the decoded JSON that encoding/json writes for a value.
func toJSON(value any) (decoded any, err error) {
	data, err := marshalJSON(value)
	if err == nil {
		err = unmarshalJSON(data, &decoded)
	}
	return decoded, err
}

// hasValue is the comparison exists of a node: there is a string, a number or a boolean at some depth.
func hasValue(value any) bool {
	switch value := value.(type) {
	case map[string]any:
		for _, inner := range value {
			if hasValue(inner) {
				return true
			}
		}
		return false
	case []any:
		return slices.ContainsFunc(value, hasValue)
	default:
		return value != nil
	}
}

// valuesAt returns what a node finds at a name in decoded JSON. The empty name is the value itself.
func valuesAt(value any, name string) (values []any) {
	object, isObject := value.(map[string]any)
	switch list, isList := value.([]any); {
	case isList:
		for _, element := range list {
			values = append(values, valuesAt(element, name)...)
		}
	case name == "" && value != nil:
		values = []any{value}
	case isObject:
		for key, inner := range object {
			if rest, found := cutName(name, key); found {
				values = append(values, valuesAt(inner, rest)...)
			}
		}
	}
	return values
}

// cutName removes the first key from a name with dots.
func cutName(name, key string) (rest string, found bool) {
	if name == key {
		return "", true
	}
	rest, found = strings.CutPrefix(name, key+".")
	return rest, found && rest != ""
}

func joinName(prefix, key string) string {
	if prefix == "" {
		return key
	}
	return prefix + "." + key
}

// jsonType names the type of decoded JSON.
func jsonType(value any) string {
	switch value.(type) {
	case string:
		return "string"
	case json.Number:
		return "number"
	case bool:
		return "boolean"
	case nil:
		return "null"
	case []any:
		return "array"
	default:
		return "object"
	}
}
