package tidemark_test

import (
	"encoding/json"
	"strings"
	"testing"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
)

type enrolledHome struct {
	City string `json:"city,omitzero"`
}

type enrolled struct {
	Email string                  `json:"email,omitzero"`
	Homes []enrolledHome          `json:"homes"`
	Named map[string]enrolledHome `json:"named"`
	Own   *lowerCased             `json:"own"`
}

func (enrolled) EventType() string { return "Enrolled" }

// lowerCased stores its field under a key that only its own methods know.
type lowerCased struct{ Amount int }

func (l lowerCased) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]int{"amount": l.Amount})
}

// enrolledOnce serves only the test of the warning, which a process gives once for each type.
type enrolledOnce enrolled

func (enrolledOnce) EventType() string { return "Enrolled" }

type enrolledAsAdvised struct {
	Email string `json:"email,omitzero" formerly:"Email"`
}

func (enrolledAsAdvised) EventType() string { return "Enrolled" }

func givenEnrolled(t *testing.T, stored ...string) *tidemarktest.Fixture {
	f := tidemarktest.New(t)
	for _, data := range stored {
		f.Given(tidemark.NewEvent{Type: "Enrolled", Data: []byte(data)})
	}
	return f
}

func TestTheExactKeyWinsOverOneInAnotherCase(t *testing.T) {
	t.Parallel()
	for data, expected := range map[string]enrolled{
		`{"email":"a","Email":"b"}`:               {Email: "a"},
		`{"Email":"b","email":"a"}`:               {Email: "a"},
		`{"email":"a","EMAIL":1}`:                 {Email: "a"},
		`{"email":null,"Email":"b"}`:              {},
		`{"Email":"b"}`:                           {Email: "b"},
		`{"Homes":[{"city":"a","City":"b"}]}`:     {Homes: []enrolledHome{{"a"}}},
		`{"named":{"K":{"city":"a","City":"b"}}}`: {Named: map[string]enrolledHome{"K": {"a"}}},
	} {
		read, err := tidemark.Select(enrolled{}).Decode(&tidemark.Event{Type: "Enrolled", Data: []byte(data)})
		testkit.NoError(t, err)
		testkit.Equal(t, read, expected)
	}
}

func TestAKeyInAnotherCaseGetsOneWarningThoughNothingComparesIt(t *testing.T) {
	t.Parallel()
	f := givenEnrolled(t, `{"Email":"a","homes":[{"CITY":"b"}],"own":{"amount":1}}`)
	var log testkit.Log
	client := connect(t, tidemark.Options{Logger: log.Logger()}, f.Address)
	command := tidemark.Map(tidemark.Select(enrolledOnce{}).Latest(), func(*tidemark.Decoded[enrolledOnce]) ([]tidemark.NewEvent, error) {
		return nil, nil
	})
	for range 2 {
		testkit.Must(client.Execute(t.Context(), f.Boundary, command))
	}
	testkit.Equal(t, log.Count(`formerly:\"Email\"`), 1)
	testkit.Equal(t, log.Count("field=homes.city"), 1)
	testkit.Equal(t, log.Count("level=WARN"), 2)
}

func TestCheckCountsTheEventsWithAKeyInAnotherCase(t *testing.T) {
	t.Parallel()
	f := givenEnrolled(t, `{"Email":"a"}`, `{"email":"a","Email":"b"}`, `{"email":"c"}`, `{"homes":[{"City":"a"},{"City":"b"}]}`)
	var messages []string
	for _, finding := range testkit.Must(tidemark.Select(enrolled{}).Latest().Check(t.Context(), f.Client, f.Boundary)) {
		start, _, _ := strings.Cut(finding.Message, ",")
		messages = append(messages, start)
	}
	testkit.Equal(t, messages, []string{"2 Enrolled have email under the key Email", "1 Enrolled has homes.city under the key City"})
}

func TestADeclaredFormerNameMendsConditionsAndErasuresOfAKeyInAnotherCase(t *testing.T) {
	t.Parallel()
	f := givenEnrolled(t, `{"Email":"ann"}`, `{"email":"bob","Email":"ann"}`, `{"email":"ann"}`)
	all := tidemark.Select(enrolledAsAdvised{})
	testkit.Equal(t, testkit.Must(f.Client.Count(t.Context(), f.Boundary, all.Where("email", "ann").Query())), 2)
	testkit.Equal(t, len(testkit.Must(all.Latest().Check(t.Context(), f.Client, f.Boundary))), 0)

	testkit.Must(f.Client.Declare(t.Context(), f.Boundary, enrolledAsAdvised{}))
	options := tidemark.EraseOptions{Fields: []string{"email"}}
	plan := testkit.Must(f.Client.PlanErasure(t.Context(), f.Boundary, all.Query(), options))
	testkit.Must(f.Client.Erase(t.Context(), f.Boundary, all.Query(), options, plan.Erasure.Id))
	for event, err := range f.Client.Read(t.Context(), f.Boundary, all.Query()) {
		testkit.NoError(t, err)
		testkit.Equal(t, strings.Contains(string(event.Data), "ann"), false)
	}
}

// labelled keeps all keys of its object, in whichever case they are.
type labelled struct {
	ID     string            `json:"id"`
	Labels map[string]string `json:"-"`
}

func (l *labelled) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, &l.Labels)
	l.ID = l.Labels["id"]
	return err
}

type parcelFee struct {
	Currency string `json:"currency"`
	Amount   int    `json:"amount" formerly:"sum"`
}

type parcelSent struct {
	Parcel *labelled  `json:"parcel"`
	Fee    *parcelFee `json:"fee"`
}

func (parcelSent) EventType() string { return "ParcelSent" }

func decodeParcelSent(data string) (parcelSent, error) {
	return tidemark.Select(parcelSent{}).Decode(&tidemark.Event{Type: "ParcelSent", Data: []byte(data)})
}

func TestAnOwnDecoderGetsTheKeysInEveryCase(t *testing.T) {
	t.Parallel()
	read := testkit.Must(decodeParcelSent(`{"parcel":{"id":"a","ID":"b"}}`))
	testkit.Equal(t, read.Parcel.Labels, map[string]string{"id": "a", "ID": "b"})
}

func TestFormerNamesAndRequiredFieldsCountBelowAKeyInAnotherCase(t *testing.T) {
	t.Parallel()
	read := testkit.Must(decodeParcelSent(`{"Fee":{"currency":"EUR","sum":5}}`))
	testkit.Equal(t, *read.Fee, parcelFee{Currency: "EUR", Amount: 5})

	_, err := decodeParcelSent(`{"Fee":{"sum":5}}`)
	if err == nil || !strings.Contains(err.Error(), "Fee: the field currency is missing") {
		t.Fatalf("expected an error that names the field, got %v", err)
	}
}
