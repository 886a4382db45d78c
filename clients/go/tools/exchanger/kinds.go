package main

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"strconv"
	"time"
	"uuid"

	"tidemark"
)

type sample[T any] struct {
	Serial int `json:"serial"`
	Datum  T   `json:"datum"`
}

type withoutField struct {
	Serial int `json:"serial"`
}

type withDefault struct {
	Serial int   `json:"serial"`
	Datum  int64 `json:"datum,omitzero"`
}

type renamedInCode struct {
	Serial int    `json:"serial"`
	Label  string `json:"datum"`
}

type readersFirst struct {
	Serial int    `json:"serial"`
	Datum  string `json:"datum" formerly:"label"`
}

type renamed struct {
	Serial int    `json:"serial"`
	Label  string `json:"label" formerly:"datum"`
}

type (
	euros  sample[int64]
	upcast sample[int64]
)

func (sample[T]) EventType() string     { return "Sample" }
func (withoutField) EventType() string  { return "Sample" }
func (withDefault) EventType() string   { return "Sample" }
func (renamedInCode) EventType() string { return "Sample" }
func (readersFirst) EventType() string  { return "Sample" }
func (renamed) EventType() string       { return "Specimen" }
func (euros) EventType() string         { return "SampleV1" }
func (upcast) EventType() string        { return "Sample" }

func (readersFirst) FormerTypes() []string { return []string{"Specimen"} }
func (renamed) FormerTypes() []string      { return []string{"Sample"} }
func (upcast) FormerTypes() []string       { return []string{"SampleV1"} }

func (upcast) Upcast(data map[string]any, stored *tidemark.Event) error {
	if stored.Type != "SampleV1" {
		return nil
	}
	amount, err := data["datum"].(json.Number).Int64()
	data["datum"] = amount * 100
	return err
}

type speed string

type address struct {
	City string `json:"city"`
	Zip  int64  `json:"zip"`
}

// A notation converts between a value and its form in the test.
type notation[T any] struct {
	parse func(any) T
	show  func(T) any
}

func text[T ~string]() notation[T] {
	return notation[T]{func(value any) T { return T(value.(string)) }, func(value T) any { return string(value) }}
}

func scanned[T any]() notation[T] {
	parse := func(value any) (parsed T) {
		must(fmt.Sscan(value.(string), &parsed))
		return parsed
	}
	return notation[T]{parse, func(value T) any { return fmt.Sprint(value) }}
}

func pointer[T any](inner notation[T]) notation[*T] {
	return notation[*T]{func(value any) *T { return new(inner.parse(value)) }, func(value *T) any { return inner.show(*value) }}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var (
	integer  = scanned[int64]()
	billion  = big.NewInt(1e9)
	instants = notation[time.Time]{
		func(value any) time.Time {
			all, _ := new(big.Int).SetString(value.(string), 10)
			seconds, nanoseconds := all.DivMod(all, billion, new(big.Int))
			return time.Unix(seconds.Int64(), nanoseconds.Int64()).UTC()
		},
		func(value time.Time) any {
			all := new(big.Int).Mul(big.NewInt(value.Unix()), billion)
			return all.Add(all, big.NewInt(int64(value.Nanosecond()))).String()
		},
	}
	durations = notation[time.Duration]{
		func(value any) time.Duration { return time.Duration(integer.parse(value)) },
		func(value time.Duration) any { return strconv.FormatInt(value.Nanoseconds(), 10) },
	}
	uuids = notation[uuid.UUID]{
		func(value any) uuid.UUID { return uuid.MustParse(value.(string)) },
		func(value uuid.UUID) any { return value.String() },
	}
	binary = notation[[]byte]{
		func(value any) []byte { return must(hex.DecodeString(value.(string))) },
		func(value []byte) any { return hex.EncodeToString(value) },
	}
	lists = notation[[]string]{
		func(value any) []string {
			list := []string{}
			for _, element := range value.([]any) {
				list = append(list, element.(string))
			}
			return list
		},
		func(value []string) any { return value },
	}
	counts = notation[map[string]int64]{
		func(value any) map[string]int64 { return mapValues(value.(map[string]any), integer.parse) },
		func(value map[string]int64) any { return mapValues(value, integer.show) },
	}
	addresses = notation[address]{
		func(value any) address {
			parts := value.(map[string]any)
			return address{parts["city"].(string), integer.parse(parts["zip"])}
		},
		func(value address) any { return map[string]any{"city": value.City, "zip": integer.show(value.Zip)} },
	}
)

func mapValues[A, B any](entries map[string]A, convert func(A) B) map[string]B {
	converted := map[string]B{}
	for key, value := range entries {
		converted[key] = convert(value)
	}
	return converted
}

func plain[T any](n notation[T]) kind { return kindOf[sample[T]]("datum", n) }

var kinds = map[string]kind{
	"boolean":         plain(scanned[bool]()),
	"int32":           plain(scanned[int32]()),
	"int64":           plain(integer),
	"uint64":          plain(scanned[uint64]()),
	"float":           plain(scanned[float64]()),
	"decimal":         plain(text[json.Number]()),
	"string":          plain(text[string]()),
	"enum":            plain(text[speed]()),
	"uuid":            plain(uuids),
	"date":            plain(text[string]()),
	"time":            plain(instants),
	"duration":        plain(durations),
	"bytes":           plain(binary),
	"optional_string": plain(pointer(text[string]())),
	"optional_int64":  plain(pointer(integer)),
	"optional_time":   plain(pointer(instants)),
	"list":            plain(lists),
	"map":             plain(counts),
	"nested":          plain(addresses),
	"without_field":   kindOf[withoutField]("", text[string]()),
	"with_default":    kindOf[withDefault]("datum", integer),
	"renamed_in_code": kindOf[renamedInCode]("datum", text[string]()),
	"readers_first":   kindOf[readersFirst]("datum", text[string]()),
	"renamed":         kindOf[renamed]("label", text[string]()),
	"euros":           kindOf[euros]("datum", integer),
	"upcast":          kindOf[upcast]("datum", integer),
}
