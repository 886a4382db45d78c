package tidemark_test

import (
	"encoding/json"
	"math"
	"math/big"
	"testing"
	"time"
	"uuid"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
	v1 "tidemark/v1"
)

// build reads the notation of typed.json.
func build(t *testing.T, written []any) tidemark.Query {
	part := func(i int) tidemark.Query { return build(t, written[i].([]any)) }
	key := func() tidemark.Key { return tidemark.Tag(written[1].(string)) }
	switch written[0] {
	case "*":
		return tidemark.EveryEvent()
	case "and":
		return part(1).And(part(2))
	case "or":
		return part(1).Or(part(2))
	case "not":
		return tidemark.Not(part(1))
	case "in":
		return tidemark.In(key(), written[2:]...)
	case "not in":
		return tidemark.Not(tidemark.In(key(), written[2:]...))
	case "eq":
		return key().Eq(written[2])
	case "ne":
		return key().Ne(written[2])
	case "gt":
		return key().Gt(written[2])
	case "exists":
		return key().Exists()
	}
	t.Fatalf("cannot build %v", written)
	return tidemark.Query{}
}

func TestBuiltQueriesMatchWhatTheirTextsMatch(t *testing.T) {
	t.Parallel()
	vectors := testkit.Vectors[struct {
		Events  []json.RawMessage
		Queries []struct {
			Text  string
			Built []any
		}
	}](t, "typed.json")
	f := tidemarktest.New(t)
	for _, data := range vectors.Events {
		f.Given(tidemark.NewEvent{Type: "A", Data: data}, tidemark.NewEvent{Type: "B", Data: data})
	}
	testkit.Equal(t, len(read(t, f, build(t, vectors.Queries[0].Built))), 2*len(vectors.Events))
	for _, query := range vectors.Queries {
		t.Run(query.Text, func(t *testing.T) {
			testkit.Equal(t, read(t, f, build(t, query.Built)), read(t, f, tidemark.QueryText(query.Text)))
		})
	}
}

func TestValuesAreComparedInTheirJSONForm(t *testing.T) {
	type seat string
	a, moment := tidemark.Tag("a"), tidemark.Tag("@time")
	for want, query := range map[string]tidemark.Query{
		` x" or b=1`:                      a.Eq(`x" or b=1`),
		"ne <4A>":                         a.Ne(seat("<4A>")),
		"gt 18446744073709551615":         a.Gt(uint64(math.MaxUint64)),
		"gte 0.1":                         a.Gte(float32(0.1)),
		"lt 19.90":                        a.Lt(json.Number("19.90")),
		"lte 18446744073709551616":        a.Lte(new(big.Int).Lsh(big.NewInt(1), 64)),
		" " + uuid.Max().String():         a.Eq(uuid.Max()),
		"not eq true":                     tidemark.Not(a.Eq(new(true))),
		"prefix p":                        a.HasPrefix("p"),
		"gt 2026-01-31T00:00:00.000Z":     moment.Gt("2026-01-31"),
		"lt 2026-01-31T11:00:00.500Z":     moment.Lt("2026-01-31T12:00:00.5+01:00"),
		"not gt 1970-01-01T00:00:01.000Z": tidemark.Not(moment.Gt(time.Unix(1, 0))),
	} {
		tag := testkit.Must(query.Proto()).Criteria[0].Tags[0]
		testkit.Equal(t, tag.Operator+" "+tag.Value, want)
	}
}

func TestAQueryThatWouldNotMeanWhatItSaysIsRefused(t *testing.T) {
	a, many := tidemark.Tag("a"), tidemark.In(tidemark.Tag("b"), make([]int, 33)...)
	for _, row := range []struct {
		query tidemark.Query
		said  string
	}{
		{a.Eq(nil), "give a string"},
		{a.Eq([]int{1}), "In takes several"},
		{a.Eq(math.NaN()), "NaN"},
		{a.Gt(time.Now()), "only typed events"},
		{tidemark.Tag("event_type").Eq("A"), `write Tag("@type")`},
		{tidemark.Not(a.Exists().Or(tidemark.Tag("items[0].sku").Eq(1))), `write Tag("items.sku")`},
		{tidemark.Tag("@time").Gt("2026-02-30"), "a date like"},
		{tidemark.Tag("@time").Gt(time.Unix(1<<40, 0)), "years 1 to 9999"},
		{a.Exists().And(tidemark.QueryText("b=1")), "cannot be combined"},
		{tidemark.Query{}.Or(a.Exists()), "zero Query"},
		{tidemark.QueryText(""), "empty"},
		{many.And(many), "more than 1024 alternatives"},
	} {
		_, err := row.query.Proto()
		testkit.ErrorSays(t, err, row.said)
		testkit.Equal(t, tidemark.ReasonOf(err), v1.Reason_INVALID_REQUEST)
	}
}

func TestAQueryWithoutAlternativesDoesNotReadEveryEvent(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Given(counted{1})
	_, err := testkit.Collect(f.Client.Read(t.Context(), f.Boundary, tidemark.In[int](tidemark.Tag("n"))))
	testkit.Equal(t, tidemark.ReasonOf(err), v1.Reason_INVALID_REQUEST)
}
