package tidemark_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
	v1 "tidemark/v1"
)

var comparisons = map[string]func(tidemark.Key, any) tidemark.Query{
	"eq": tidemark.Key.Eq, "ne": tidemark.Key.Ne, "gt": tidemark.Key.Gt, "gte": tidemark.Key.Gte, "lt": tidemark.Key.Lt, "lte": tidemark.Key.Lte,
}

// matches returns the indexes of the events that a query finds.
func matches(t *testing.T, f *tidemarktest.Fixture, all []*tidemark.Event, query tidemark.Query) []int {
	indexes := []int{}
	for _, found := range read(t, f, query) {
		indexes = append(indexes, slices.IndexFunc(all, func(event *tidemark.Event) bool { return event.Position == found.Position }))
	}
	return indexes
}

type redeemed struct {
	Customer string  `json:"customer" formerly:"client"`
	Shop     string  `json:"shop"`
	Count    int     `json:"count"`
	Note     *string `json:"note"`
}

func (redeemed) EventType() string { return "Held" }

func (r *redeemed) UnmarshalJSON(data []byte) error {
	type plain redeemed
	*r = redeemed{Shop: "main", Count: 1}
	return json.Unmarshal(data, (*plain)(r))
}

func TestSelectionsMatchAsInTheOtherLanguages(t *testing.T) {
	t.Parallel()
	vectors := testkit.Vectors[struct {
		Selections struct {
			Stored []json.RawMessage
			Cases  []struct {
				Where   [][3]any
				Matches []int
			}
		}
	}](t, "typed.json").Selections
	f := tidemarktest.New(t)
	for _, data := range vectors.Stored {
		f.Given(tidemark.NewEvent{Type: "Held", Data: data})
	}
	all := read(t, f, tidemark.Query{})
	testkit.Equal(t, len(vectors.Cases) > 0, true)
	for _, vector := range vectors.Cases {
		selection := tidemark.Select(redeemed{})
		for _, where := range vector.Where {
			selection = selection.Compare(where[0].(string), comparisons[where[1].(string)], where[2])
		}
		if got := matches(t, f, all, selection.Query()); !slices.Equal(got, vector.Matches) {
			t.Errorf("%v matches %v, want %v", vector.Where, got, vector.Matches)
		}
	}
}

// A tier is stored by a name that does not sort as it does, through a pointer receiver.
type tier int

var tierNames = []string{"none", "silver", "gold"}

func (t *tier) MarshalText() ([]byte, error) { return []byte(tierNames[*t]), nil }

func (t *tier) UnmarshalText(text []byte) error {
	if *t = tier(slices.Index(tierNames, string(text))); *t < 0 {
		return fmt.Errorf("%s is no tier", text)
	}
	return nil
}

// money is stored as an object with other names than it has.
type money struct{ Amount int }

func (m money) MarshalJSON() ([]byte, error) { return fmt.Appendf(nil, `{"cents":%d}`, m.Amount), nil }

func (m *money) UnmarshalJSON(data []byte) error {
	var stored struct{ Cents int }
	err := json.Unmarshal(data, &stored)
	m.Amount = stored.Cents
	return err
}

// limits has a default, and its encoder leaves a zero out.
type limits struct{ Low, High int }

type storedLimits struct {
	Low  int `json:"low,omitempty"`
	High int `json:"high"`
}

func (l limits) MarshalJSON() ([]byte, error) { return json.Marshal(storedLimits(l)) }

func (l *limits) UnmarshalJSON(data []byte) error {
	stored := storedLimits{High: 2}
	err := json.Unmarshal(data, &stored)
	*l = limits(stored)
	return err
}

type address struct {
	City  string `json:"city" formerly:"town"`
	Floor int    `json:"floor,omitempty"`
}

type extras struct {
	Meals int `json:"meals,omitempty"`
}

type line struct {
	SKU   string `json:"sku"`
	Count int    `json:"count,omitempty"`
}

type trip struct {
	extras
	Name    string    `json:"name" formerly:"title,label"`
	Seat    int       `json:"seat,omitempty" formerly:"place"`
	IsTest  bool      `json:"isTest,omitzero"`
	Note    *string   `json:"note"`
	Tier    tier      `json:"tier,omitzero"`
	Price   money     `json:"price,omitzero"`
	Limits  limits    `json:"limits"`
	Code    int       `json:"code,string"`
	At      time.Time `json:"at,omitzero"`
	Home    address   `json:"home,omitzero"`
	Work    *address  `json:"work" formerly:"office"`
	Options *extras   `json:"options"`
	Lines   []line    `json:"lines"`
}

func (trip) EventType() string     { return "Trip" }
func (trip) FormerTypes() []string { return []string{"Journey"} }

func pick[T any](random *rand.Rand, values ...T) T { return values[random.IntN(len(values))] }

func randomTrip(random *rand.Rand) trip {
	text, number := func() string { return pick(random, "", "a", "b") }, func() int { return pick(random, 0, 0, 1, 2, 10) }
	return trip{
		extras{number()}, text(), number(), number() > 0, pick(random, nil, new(text())), tier(random.IntN(3)), money{number()},
		limits{number(), number()}, number(), pick(random, time.Time{}, time.Unix(int64(number()), 5).In(time.FixedZone("", 3600))),
		address{text(), number()}, pick(random, nil, &address{text(), number()}), pick(random, nil, &extras{number()}),
		[]line{{text(), number()}, {text(), number()}}[:random.IntN(3)],
	}
}

// olderForm stores a trip as some earlier release has.
func olderForm(random *rand.Rand, event trip) tidemark.NewEvent {
	var data map[string]any
	_ = json.Unmarshal([]byte(testkit.Must(stored(event))), &data)
	rename := func(in any, name string, formers ...string) {
		if object, _ := in.(map[string]any); object[name] != nil && random.IntN(2) == 0 {
			object[pick(random, formers...)], object[name] = object[name], nil
		}
	}
	rename(data["home"], "city", "town")
	rename(data["work"], "city", "town")
	rename(data, "work", "office")
	rename(data, "name", "title", "label")
	rename(data, "seat", "place")
	if random.IntN(4) == 0 {
		data["label"] = "b"
		delete(data["limits"].(map[string]any), "high")
	}
	delete(data, pick(random, "note", "work", "options", "lines", "tier"))
	return tidemark.NewEvent{Type: pick(random, "Trip", "Journey"), Data: data}
}

// tripFields has the values of each name in a decoded trip.
var tripFields = map[string]func(trip) []any{
	"meals": func(e trip) []any { return []any{e.Meals} }, "name": func(e trip) []any { return []any{e.Name} },
	"seat": func(e trip) []any { return []any{e.Seat} }, "isTest": func(e trip) []any { return []any{e.IsTest} },
	"tier": func(e trip) []any { return []any{e.Tier} }, "code": func(e trip) []any { return []any{e.Code} },
	"price": func(e trip) []any { return []any{e.Price} }, "price.cents": func(e trip) []any { return []any{e.Price.Amount} },
	"limits.low": func(e trip) []any { return []any{e.Limits.Low} }, "limits.high": func(e trip) []any { return []any{e.Limits.High} },
	"at": func(e trip) []any { return []any{e.At} }, "home": func(e trip) []any { return []any{e.Home} },
	"home.city": func(e trip) []any { return []any{e.Home.City} }, "home.floor": func(e trip) []any { return []any{e.Home.Floor} },
	"note":          func(e trip) []any { return within(e.Note, func(note string) any { return note }) },
	"work":          func(e trip) []any { return within(e.Work, func(a address) any { return a }) },
	"work.city":     func(e trip) []any { return within(e.Work, func(a address) any { return a.City }) },
	"work.floor":    func(e trip) []any { return within(e.Work, func(a address) any { return a.Floor }) },
	"options.meals": func(e trip) []any { return within(e.Options, func(x extras) any { return x.Meals }) },
	"lines.sku":     func(e trip) []any { return each(e.Lines, func(l line) any { return l.SKU }) },
	"lines.count":   func(e trip) []any { return each(e.Lines, func(l line) any { return l.Count }) },
}

func within[T any](pointer *T, get func(T) any) []any {
	if pointer == nil {
		return []any{nil}
	}
	return []any{get(*pointer)}
}

func each[T any](list []T, get func(T) any) (values []any) {
	for _, element := range list {
		values = append(values, get(element))
	}
	return values
}

// satisfies is what a comparison means for decoded values.
func satisfies(operator string, values []any, wanted any) bool {
	if operator == "ne" {
		return len(values) > 0 && !satisfies("eq", values, wanted)
	}
	return slices.ContainsFunc(values, func(value any) bool {
		var order int
		switch a, b := reflect.ValueOf(value), reflect.ValueOf(wanted); {
		case value == nil || wanted == nil:
			return operator == "eq" && value == wanted
		case a.CanInt():
			order = cmp.Compare(a.Int(), b.Int())
		case a.Type() == reflect.TypeFor[time.Time]():
			order = value.(time.Time).Compare(wanted.(time.Time))
		default:
			order = strings.Compare(fmt.Sprint(value), fmt.Sprint(wanted))
		}
		return map[string]bool{"eq": order == 0, "gt": order > 0, "gte": order >= 0, "lt": order < 0, "lte": order <= 0}[operator]
	})
}

func TestASelectionIsRefusedOrMatchesExactlyTheEventsWhoseDecodedValueSatisfiesIt(t *testing.T) {
	t.Parallel()
	random, f, trips := rand.New(rand.NewPCG(1, 2)), tidemarktest.New(t), tidemark.Select(trip{})
	var given []any
	for range 20 {
		given = append(given, randomTrip(random), olderForm(random, randomTrip(random)))
	}
	all := read(t, f.Given(given...), tidemark.Query{})
	var decoded []trip
	for _, event := range all {
		decoded = append(decoded, testkit.Must(trips.Decode(event)))
	}
	names := slices.Sorted(maps.Keys(tripFields))
	const rounds = 300
	strict, refused := tidemarktest.New(t).Strict(trip{}), 0
	for range rounds {
		selection, wanted, said := trips, make([]int, len(all)), ""
		for i := range wanted {
			wanted[i] = i
		}
		for range pick(random, 1, 1, 2) {
			name, operator, isNegated := pick(random, names...), pick(random, "eq", "eq", "ne", "ne", "gt", "gte", "lt", "lte"), random.IntN(4) == 0
			var values []any
			for len(values) == 0 {
				values = tripFields[name](randomTrip(random))
			}
			selection = selection.Compare(name, func(key tidemark.Key, value any) tidemark.Query {
				if isNegated {
					return tidemark.Not(comparisons[operator](key, value))
				}
				return comparisons[operator](key, value)
			}, values[0])
			wanted = slices.DeleteFunc(wanted, func(i int) bool { return satisfies(operator, tripFields[name](decoded[i]), values[0]) == isNegated })
			said += fmt.Sprintf("[%s %s %#v, negated: %t]", name, operator, values[0], isNegated)
		}
		query, err := selection.Query().Proto()
		if err != nil {
			refused++
			continue
		}
		if got := matches(t, f, all, selection.Query()); !slices.Equal(got, wanted) {
			t.Errorf("%s matches %v, want %v", said, got, wanted)
		}
		request := &v1.ExplainQueryRequest{Boundary: strict.Boundary, Query: query}
		if why := testkit.Must(v1.NewEventStoreClient(strict.Client.Conn()).ExplainQuery(t.Context(), request)).SchemaWarning; why != "" {
			t.Errorf("a strict boundary would refuse %s: %s", said, why)
		}
	}
	if refused > rounds/3 {
		t.Errorf("%d of %d selections were refused", refused, rounds)
	}
}

type generated struct {
	ID    string `json:"id"`
	Limit *int   `json:"limit"`
	Day   string `json:"day"`
}

func (generated) EventType() string { return "Generated" }

func (g *generated) UnmarshalJSON(data []byte) error {
	type plain generated
	*g = generated{fmt.Sprint(rand.Int()), new(5), time.Now().Format(time.DateOnly)}
	return json.Unmarshal(data, (*plain)(g))
}

func TestAComparisonThatCannotBeExactIsRefusedWithItsCause(t *testing.T) {
	trips := tidemark.Select(trip{})
	for said, query := range map[string]tidemark.Query{
		"which has no such value":        trips.Where("seat", "twelve").Query(),
		"tier, which has no such":        trips.Where("tier", "platinum").Query(),
		"sorts otherwise":                trips.Compare("tier", tidemark.Key.Gt, tier(1)).Query(),
		"use In":                         trips.Compare("code", tidemark.Key.Gt, 2).Query(),
		"stored as an object":            trips.Where("price", 500).Query(),
		"never nil":                      trips.Where("seat", nil).Query(),
		"an empty options":               trips.Where("options.meals", 0).Query(),
		"elements of a list":             trips.Where("lines.count", 0).Query(),
		"has no prefix":                  trips.Compare("seat", func(key tidemark.Key, _ any) tidemark.Query { return key.HasPrefix("1") }, nil).Query(),
		"not a constant":                 tidemark.Select(generated{}).Where("id", "a").Query(),
		"gets a default that is not":     tidemark.Select(generated{}).Where("day", "2020-01-01").Query(),
		"null and a missing field":       tidemark.Select(generated{}).Where("limit", 5).Query(),
		"stores a time with any zone":    tidemark.Select(held[any]{}).Where("value", time.Now()).Query(),
		"name one of its keys after a d": tidemark.Select(held[map[string]int]{}).Where("value", 1).Query(),
	} {
		testkit.ErrorSays(t, testkit.ErrorOf(query.Proto()), said)
	}
}

func TestAComparisonThatNeedsNoTranslationKeepsItsQuery(t *testing.T) {
	check := func(got, want tidemark.Query) {
		t.Helper()
		testkit.Equal(t, testkit.Must(got.Proto()).String(), testkit.Must(tidemark.EventType("Held").And(want).Proto()).String())
	}
	value := tidemark.Tag("value")
	check(tidemark.Select(held[int64]{}).Where("value", "5").Query(), value.Eq(5))
	check(tidemark.Select(held[string]{}).Where("value", 5).Query(), value.Eq(5))
	check(tidemark.Select(held[int]{}).Compare("value", tidemark.Key.Ne, 0).Query(), value.Ne(0))
	check(tidemark.Select(held[int]{}).Compare("value", tidemark.Key.Lt, 2.5).Query(), value.Lt(2.5))
	check(tidemark.Select(held[json.Number]{}).Where("value", "20.50").Query(), value.Eq("20.50"))
	check(tidemark.Select(held[*big.Int]{}).Compare("value", tidemark.Key.Gt, big.NewInt(7)).Query(), value.Gt(7))
	check(tidemark.Select(held[time.Time]{}).Compare("value", tidemark.Key.Gte, "2026-01").Query(), value.Gte("2026-01"))
	check(tidemark.Select(held[[]string]{}).Where("value", "a").Query(), value.Eq("a"))
	check(tidemark.Select(held[any]{}).Where("value", true).Query(), value.Eq(true))
	check(tidemark.Select(held[map[string]int]{}).Where("value.a.b", 0).Query(), tidemark.Tag("value.a.b").Eq(0))
	for _, gold := range []any{"gold", tier(2), new(tier(2)), 2} {
		check(tidemark.Select(held[tier]{}).Where("value", gold).Query(), value.Eq("gold"))
	}
}

func TestEachTypeOfASelectionHasItsOwnTranslationAndItsIndexes(t *testing.T) {
	t.Parallel()
	var log testkit.Log
	f := tidemarktest.New(t).Given(trip{Name: "a"}, trip{Name: "b", Seat: 1}, seated{0}, seated{1})
	first := tidemark.Select[tidemark.DomainEvent](trip{}, seated{}).Where("seat", 0)
	testkit.Equal(t, matches(t, f, read(t, f, tidemark.Query{}), first.Query()), []int{0, 2})
	testkit.Must(f.Client.EnsureIndexes(t.Context(), f.Boundary, first.Query()))
	nothing := tidemark.Map(first.Latest(), func(*tidemark.Decoded[tidemark.DomainEvent]) ([]tidemark.NewEvent, error) { return nil, nil })
	testkit.Must(connect(t, tidemark.Options{Logger: log.Logger()}, f.Address).Execute(t.Context(), f.Boundary, nothing))
	testkit.Equal(t, log.Count("scans"), 0)
}

type seated struct {
	Seat int `json:"seat"`
}

func (seated) EventType() string { return "Seated" }

func TestAnEnumIsFoundInDataAndInAttributes(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(trip{Tier: 2}, tidemark.NewEvent{Type: "A", Data: "{}", Attributes: map[string]any{"tier": tier(2)}}, trip{Tier: 1})
	all, key := read(t, f, tidemark.Query{}), tidemark.Tag("tier")
	testkit.Equal(t, matches(t, f, all, key.Eq(tier(2))), []int{0, 1})
	testkit.Equal(t, matches(t, f, all, tidemark.Not(key.Eq(tier(2)))), []int{2})
	latest := testkit.Must(f.Client.Latest(t.Context(), f.Boundary, tidemark.In(key, tier(2), tier(0), tier(1))))
	testkit.Equal(t, latest.ByAlternative, []*tidemark.Event{all[1], nil, all[2]})
}

func TestAComparedFieldOfAnotherJSONTypeCausesOneWarning(t *testing.T) {
	t.Parallel()
	type cents int
	var log testkit.Log
	f := tidemarktest.New(t).Given(tidemark.NewEvent{Type: "Held", Data: `{"value":"42"}`})
	client := connect(t, tidemark.Options{Logger: log.Logger()}, f.Address)
	for range 2 {
		_, err := tidemark.Select(held[cents]{}).Where("value", 42).Latest().State(t.Context(), client, f.Boundary)
		testkit.ErrorAs[*tidemark.DecodeError](t, err)
	}
	testkit.Equal(t, log.Count("as a JSON string, not as a number"), 1)
}
