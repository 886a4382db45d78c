package tidemark_test

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"math"
	"math/big"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
)

type held[T any] struct {
	Value T `json:"value"`
}

func (held[T]) EventType() string { return "Held" }

func stored(data tidemark.DomainEvent) (string, error) {
	message, err := tidemark.NewEvent{Data: data}.Proto()
	return string(message.GetData()), err
}

func decode[E tidemark.DomainEvent](prototype E, data string) (E, error) {
	return tidemark.Select(prototype).Decode(&tidemark.Event{Type: "Held", Data: []byte(data), Position: tidemark.Position{Commit: 13, Prepare: 42}})
}

type valueVector struct {
	Kind, Value   string
	Stored, Reads []string
}

func checkValue[T any](t *testing.T, vector valueVector, value T, equal func(a, b T) bool) {
	data := testkit.Must(stored(held[T]{value}))
	if form := strings.TrimSuffix(strings.TrimPrefix(data, `{"value":`), "}"); !slices.Contains(vector.Stored, form) {
		t.Errorf("%s is stored as %s, want one of %v", vector.Value, form, vector.Stored)
	}
	for _, form := range slices.Concat(vector.Stored, vector.Reads) {
		if got := testkit.Must(decode(held[T]{}, `{"value":`+form+`}`)).Value; !equal(got, value) {
			t.Errorf("%s is read as %v, want %v", form, got, value)
		}
	}
}

func TestValuesAreWrittenAndReadAsInTheOtherLanguages(t *testing.T) {
	exact := func(number json.Number) *big.Rat {
		rational, _ := new(big.Rat).SetString(number.String())
		return rational
	}
	vectors := testkit.Vectors[struct{ Values []valueVector }](t, "typed.json").Values
	testkit.Equal(t, len(vectors) > 0, true)
	for _, vector := range vectors {
		switch text := vector.Value; vector.Kind {
		case "decimal":
			checkValue(t, vector, json.Number(text), func(a, b json.Number) bool { return exact(a).Cmp(exact(b)) == 0 })
		case "integer":
			checkValue(t, vector, exact(json.Number(text)).Num(), func(a, b *big.Int) bool { return a.Cmp(b) == 0 })
		case "float":
			checkValue(t, vector, testkit.Must(strconv.ParseFloat(text, 64)), func(a, b float64) bool { return a == b })
		case "time":
			checkValue(t, vector, testkit.Must(time.Parse(time.RFC3339, text)), time.Time.Equal)
		case "string":
			checkValue(t, vector, text, func(a, b string) bool { return a == b })
		default:
			t.Errorf("there is no kind %s", vector.Kind)
		}
	}
}

type audit struct {
	At time.Time `json:"at"`
}

type order struct {
	audit
	Items []struct {
		SKU string `json:"sku"`
	} `json:"items"`
	Due    map[string]*time.Time `json:"due,omitempty"`
	Note   string                `json:"note,omitzero"`
	Parent *order                `json:"parent"`
	Cache  func()                `json:"-"`
}

func (*order) EventType() string { return "Held" }

func TestTimesAreStoredInOneFormAtAnyDepth(t *testing.T) {
	moment := time.Unix(1, 0).In(time.FixedZone("", 3600))
	got := testkit.Must(stored(&order{audit: audit{moment}, Parent: &order{Due: map[string]*time.Time{"a": &moment, "b": nil}}}))
	testkit.Equal(t, got, `{"at":"1970-01-01T00:00:01.000000000Z","items":null,"parent":{"at":"0001-01-01T00:00:00.000000000Z",`+
		`"due":{"a":"1970-01-01T00:00:01.000000000Z","b":null},"items":null,"parent":null}}`)
}

// doubling does not read back what it has written.
type doubling int

func (d doubling) MarshalJSON() ([]byte, error) { return json.Marshal(2 * int(d)) }

// paidInvoice gets the JSON methods of money, which know no invoice.
type paidInvoice struct {
	money
	Invoice string
}

type (
	buyer  struct{ ID string }
	seller struct{ ID string }
	// sold has two fields ID, which encoding/json both drops.
	sold struct {
		buyer
		seller
	}
)

func (paidInvoice) EventType() string { return "Paid" }
func (sold) EventType() string        { return "Sold" }

// streamed has only the methods of encoding/json/v2, which encoding/json calls too.
type streamed struct{ cents int }

func (s streamed) MarshalJSONTo(e *jsontext.Encoder) error { return jsonv2.MarshalEncode(e, s.cents) }
func (s *streamed) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return jsonv2.UnmarshalDecode(d, &s.cents)
}

type appended struct{ text string }

func (a appended) AppendText(to []byte) ([]byte, error) { return append(to, a.text...), nil }
func (a *appended) UnmarshalText(text []byte) error     { a.text = string(text); return nil }

type withEmbeddedStruct struct {
	Inner held[time.Time] `json:",embed"`
}

type withOtherKeys struct {
	Value  int            `json:"value"`
	Others map[string]int `json:",embed"`
}

func (withEmbeddedStruct) EventType() string { return "Held" }
func (withOtherKeys) EventType() string      { return "Held" }

func writesAndReads[E tidemark.DomainEvent](t *testing.T, event E, data string) {
	t.Helper()
	testkit.Equal(t, testkit.Must(stored(event)), data)
	testkit.Equal(t, testkit.Must(decode(event, data)), event)
}

func TestAllMethodsThatEncodingJSONCallsAreFollowed(t *testing.T) {
	writesAndReads(t, held[streamed]{streamed{5}}, `{"value":5}`)
	writesAndReads(t, held[appended]{appended{"a"}}, `{"value":"a"}`)
}

func TestTheOptionEmbedIsFollowed(t *testing.T) {
	writesAndReads(t, withEmbeddedStruct{held[time.Time]{time.Unix(1, 0).UTC()}}, `{"value":"1970-01-01T00:00:01.000000000Z"}`)
}

func TestAMapWithTheOptionEmbedIsRefused(t *testing.T) {
	_, unwritten := stored(withOtherKeys{1, map[string]int{"a": 2}})
	_, unread := decode(withOtherKeys{}, `{"a":null,"value":1}`)
	for _, err := range []error{unwritten, unread} {
		if err == nil || !strings.Contains(err.Error(), "Others takes any key") {
			t.Errorf("got %v", err)
		}
	}
}

func TestWhatIsReadBackWithTheSameMeaningIsAccepted(t *testing.T) {
	for _, data := range []tidemark.DomainEvent{
		&order{audit: audit{time.Now()}, Due: map[string]*time.Time{}, Cache: func() {}},
		held[any]{seated{1}}, held[json.Number]{}, held[json.RawMessage]{[]byte(`{ "b": 1, "a": 2 }`)}, held[*[]int]{new([]int)},
		held[*big.Rat]{big.NewRat(2, 4)}, held[net.IP]{net.IP{127, 0, 0, 1}}, held[map[time.Time]int]{map[time.Time]int{time.Now(): 1}},
	} {
		testkit.NoError(t, testkit.ErrorOf(stored(data)))
	}
}

func TestWhatWouldNotBeReadBackIsRefused(t *testing.T) {
	for said, data := range map[string]tidemark.DomainEvent{
		"secret would not be stored": held[[]struct{ secret int }]{[]struct{ secret int }{{1}}},
		"could not be read back":     held[json.Marshaler]{doubling(1)},
		"with other values":          held[doubling]{1},
		"other values in Invoice":    paidInvoice{money{5}, "i-1"},
		"other values in buyer.ID":   sold{buyer{"b"}, seller{"s"}},
		"other values in Value.0":    held[[]string]{[]string{"\xff"}},
		"NaN":                        held[float64]{math.NaN()},
		"years 1 to 9999":            held[time.Time]{time.Time{}.Add(-time.Hour)},
		"not a JSON object":          (*order)(nil),
	} {
		testkit.ErrorSays(t, testkit.ErrorOf(stored(data)), said)
	}
	testkit.ErrorSays(t, testkit.ErrorOf(tidemark.NewEvent{Type: "Other", Data: counted{}}.Proto()), "leave its Type empty")
}

func TestAnEventThatDoesNotFitNamesItsPositionAndType(t *testing.T) {
	const at = `"at":"2026-01-31T10:15:00Z"`
	for data, said := range map[string]string{
		`{}`:                        "the field at is missing",
		`{"at":null}`:               "the field at is missing",
		`{"AT":"2026-01-31"}`:       "the field at is missing",
		`{` + at + `,"items":[{}]}`: "items: the field sku is missing",
		`{` + at + `,"note":1}`:     "cannot unmarshal number",
		`{` + at + `} 1`:            "more after the JSON value",
		`null`:                      "not a JSON object",
	} {
		_, err := decode(&order{}, data)
		testkit.ErrorSays(t, testkit.ErrorAs[*tidemark.DecodeError](t, err), said)
		testkit.ErrorSays(t, err, "cannot decode the Held at 13/42")
	}
	testkit.Equal(t, testkit.Must(decode(&order{}, `{`+at+`,"unknown":1}`)).At.Year(), 2026)
	testkit.ErrorSays(t, testkit.ErrorOf(decode(counted{}, `{"n":1}`)), "not selected")
}

func TestASelectionChecksItsNamesAndTypes(t *testing.T) {
	orders := tidemark.Select(&order{})
	for name, isField := range map[string]bool{
		"at": true, "items.sku": true, "due.any": true, "parent.parent.note": true,
		"At": false, "items": false, "items.skew": false, "note.more": false, "Cache": false, "": false,
	} {
		if _, err := orders.Where(name, "2026-01-31T10:15:00Z").Query().Proto(); (err == nil) != isField {
			t.Errorf("Where(%q) has the error %v", name, err)
		}
	}
	anyOf := tidemark.Select[tidemark.DomainEvent]
	for said, selection := range map[string]tidemark.Selection[tidemark.DomainEvent]{
		"counted has no JSON field note": anyOf(&order{}, counted{}).Where("note", 1),
		"are stored as Held":             anyOf(&order{}).Or(anyOf(held[int]{})),
		"not nil":                        anyOf(nil),
		"zero Selection":                 {},
	} {
		testkit.ErrorSays(t, testkit.ErrorOf(selection.Query().Proto()), said)
	}
}

func values[T any](selection tidemark.Selection[held[T]]) tidemark.Model[[]T] {
	return tidemark.Fold(selection, func(all []T, event tidemark.Decoded[held[T]]) []T { return append(all, event.Data.Value) })
}

func checkOrder[T any](t *testing.T, ascending ...T) {
	f, selection := tidemarktest.New(t), tidemark.Select(held[T]{})
	for _, value := range ascending {
		f.Given(held[T]{value})
	}
	both := tidemark.All(values(selection.Where("value", ascending[1])), values(selection.Compare("value", tidemark.Key.Gt, ascending[1])))
	found := testkit.Must(both.State(t.Context(), f.Client, f.Boundary))
	testkit.Equal(t, []int{len(found[0]), len(found[1])}, []int{1, len(ascending) - 2})
}

func TestANodeComparesNumbersAndTimesByTheirValues(t *testing.T) {
	t.Parallel()
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	checkOrder[json.Number](t, "3", "20", "20.00000000000000000001", "100")
	checkOrder(t, 95, 1e20, 1e22)
	checkOrder(t, noon.Add(-time.Hour).In(time.FixedZone("", 5*3600)), noon, noon.Add(1), noon.Add(time.Hour).In(time.FixedZone("", -5*3600)))
}

type payment struct {
	Cents int `json:"cents"`
}

func (payment) EventType() string     { return "Paid" }
func (payment) FormerTypes() []string { return []string{"Payed"} }

func (payment) Upcast(data map[string]any, stored *tidemark.Event) error {
	if stored.Type != "Payed" {
		return nil
	}
	euros, err := data["euros"].(json.Number).Int64()
	data["cents"] = 100 * euros
	return err
}

func TestOldVersionsAreFoundAndUpcast(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(payment{1}, tidemark.NewEvent{Type: "Payed", Data: `{"euros":3}`})
	payments := tidemark.Select(payment{})
	sum := tidemark.Fold(payments, func(sum int, event tidemark.Decoded[payment]) int { return sum + event.Data.Cents })
	both := tidemark.Combine(sum, payments.Latest(), func(sum int, last *tidemark.Decoded[payment]) ([]any, error) {
		return []any{sum, last.Data, last.Stored.Type}, nil
	})
	testkit.Equal(t, testkit.Must(both.State(t.Context(), f.Client, f.Boundary)), []any{301, payment{300}, "Payed"})
}
