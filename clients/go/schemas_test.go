package tidemark_test

import (
	"encoding/json"
	"math/big"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
	v1 "tidemark/v1"
)

type earnedLine struct {
	SKU   string       `json:"sku"`
	Parts []earnedLine `json:"parts"`
}

type earned struct {
	Account  string       `json:"account" formerly:"owner"`
	Amount   json.Number  `json:"amount"`
	Currency string       `json:"currency"`
	Note     *string      `json:"note"`
	Lines    []earnedLine `json:"lines"`
}

func (earned) EventType() string        { return "Earned" }
func (earned) FormerTypes() []string    { return []string{"Credited"} }
func (earned) AttributeNames() []string { return []string{"tenant"} }

func TestTheSharedSchemas(t *testing.T) {
	t.Parallel()
	vectors := testkit.Vectors[struct {
		Schemas struct {
			Stored   []map[string]any
			Findings []string
			Misfits  []struct {
				Data map[string]any
				Why  string
			}
		}
	}](t, "typed.json").Schemas
	f := tidemarktest.New(t)
	for _, data := range vectors.Stored {
		f.Given(tidemark.NewEvent{Type: "Earned", Data: data})
	}
	events := tidemark.Select(earned{}).Where("account", "c").Where("amount", 1).Where("currency", "EUR").Where("note", "x")
	var messages []string
	for _, finding := range testkit.Must(events.Latest().Check(t.Context(), f.Client, f.Boundary)) {
		firstSentence, _, _ := strings.Cut(finding.Message, ". ")
		messages = append(messages, firstSentence)
	}
	testkit.Equal(t, messages, vectors.Findings)

	f.Strict(earned{})
	testkit.Equal(t, testkit.Must(f.Client.Declare(t.Context(), f.Boundary, &earned{}))[0].IsNew, false)
	for _, misfit := range vectors.Misfits {
		_, err := f.Client.Save(t.Context(), f.Boundary, []tidemark.NewEvent{{Type: "Earned", Data: misfit.Data}})
		testkit.ErrorSays(t, err, misfit.Why)
	}
	execute := func(name string) error {
		command := tidemark.Map(events.And(tidemark.Tag(name).Eq("t")).Latest(), func(*tidemark.Decoded[earned]) ([]tidemark.NewEvent, error) {
			return tidemark.Events(earned{Amount: "1.50"}), nil
		})
		return testkit.ErrorOf(f.Client.Execute(t.Context(), f.Boundary, command))
	}
	testkit.NoError(t, execute("tenant"))
	testkit.ErrorSays(t, execute("tenat"), "did you mean tenant?")
}

type assorted struct {
	earnedLine
	At    time.Time
	Wait  time.Duration `json:",string"`
	ByDay map[int]float64
	Bytes []byte
	Pair  [2]byte
	Host  netip.Addr
	Big   *big.Int
	Free  any
	Next  *assorted `json:",omitempty"`
}

func (assorted) EventType() string { return "Assorted" }

func TestWhatIsStoredFitsItsSchema(t *testing.T) {
	t.Parallel()
	full := assorted{ByDay: map[int]float64{1: 1e300}, Bytes: []byte("a"), Big: big.NewInt(7), Free: true, Next: &assorted{}}
	f := tidemarktest.New(t).Strict(assorted{}).Given(assorted{}, full)
	testkit.Equal(t, len(read(t, f, tidemark.Query{})), 2)
}

type quoted[T any] struct {
	//lint:ignore SA5008 The check cannot see the type arguments.
	Value T `json:"value,string"`
}

func (quoted[T]) EventType() string { return "Held" }

func TestWhatFitsIsDecodedUnchangedAndWhatIsWrittenFits(t *testing.T) {
	t.Parallel()
	forms := testkit.Vectors[struct{ Forms []string }](t, "typed.json").Forms
	for _, form := range forms {
		if _, isInteger := new(big.Int).SetString(form, 10); isInteger {
			forms = append(forms, `"`+form+`"`, `{"`+form+`":1}`)
		}
	}
	parsed := func(text string) (value any) {
		_ = json.Unmarshal([]byte(text), &value)
		return value
	}
	for _, event := range []tidemark.DomainEvent{
		held[int8]{}, held[uint8]{}, held[int64]{}, held[uint64]{}, held[float32]{}, held[float64]{}, held[*big.Int]{},
		held[time.Time]{}, held[*time.Time]{}, held[[]time.Time]{}, held[time.Duration]{}, held[uuid.UUID]{}, held[[]byte]{},
		held[[2]int]{}, held[map[int]int]{}, held[map[string]time.Time]{}, quoted[uint8]{}, quoted[bool]{},
		quoted[int8]{}, quoted[int64]{}, quoted[uint64]{}, held[map[int8]int]{},
	} {
		f := tidemarktest.New(t).Strict(event)
		fitting := func(texts []string) []string {
			request := &v1.ValidateEventsRequest{Boundary: f.Boundary}
			for _, text := range texts {
				request.Events = append(request.Events, &v1.EventToSave{EventId: "1", EventType: "Held", Data: []byte(text)})
			}
			texts = slices.Clone(texts)
			for _, one := range slices.Backward(testkit.Must(v1.NewEventTypesClient(f.Client.Conn()).ValidateEvents(t.Context(), request)).Refused) {
				texts = slices.Delete(texts, int(one.Index), int(one.Index)+1)
			}
			return texts
		}
		rewrite := func(text string) (string, error) {
			value, err := decode(event, text)
			if err != nil {
				return "", err
			}
			return stored(value)
		}
		var given, written []string
		for _, form := range forms {
			given = append(given, `{"value":`+form+`}`)
			if text, err := rewrite(given[len(given)-1]); err == nil {
				written = append(written, text)
			}
		}
		testkit.Equal(t, fitting(written), written)
		_, rounds := event.(held[float32])
		for _, text := range fitting(given) {
			if again, err := rewrite(text); err != nil || !rounds && !reflect.DeepEqual(parsed(again), parsed(text)) {
				t.Errorf("%s fits %T, and is read as %s: %v", text, event, again, err)
			}
		}
	}
}

type lenient struct{ At time.Time }

func (l *lenient) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, (*struct{ At time.Time })(l))
}

func TestATimeThatIsStoredAsItIsWrittenFits(t *testing.T) {
	t.Parallel()
	at := time.Unix(1, 0).UTC()
	event := held[map[time.Time]lenient]{map[time.Time]lenient{at: {at}}}
	testkit.Equal(t, len(read(t, tidemarktest.New(t).Strict(event).Given(event), tidemark.Query{})), 1)
}

type capturedInCode struct {
	OrderID string `json:"order"`
}

type paidOrCaptured struct {
	OrderID string `json:"order" formerly:"orderId"`
}

type captured struct {
	OrderID string `json:"orderId" formerly:"order"`
}

func (capturedInCode) EventType() string     { return "Paid" }
func (paidOrCaptured) EventType() string     { return "Paid" }
func (paidOrCaptured) FormerTypes() []string { return []string{"Captured"} }
func (captured) EventType() string           { return "Captured" }
func (captured) FormerTypes() []string       { return []string{"Paid"} }

type checked struct{}

func (checked) EventType() string { return "Checked" }

func appendOn[E tidemark.DomainEvent](t *testing.T, f *tidemarktest.Fixture, events tidemark.Selection[E]) error {
	command := tidemark.Map(events.Latest(), func(*tidemark.Decoded[E]) ([]tidemark.NewEvent, error) { return tidemark.Events(checked{}), nil })
	return testkit.ErrorOf(f.Client.Execute(t.Context(), f.Boundary, command))
}

func TestARenameWithTheReadersFirst(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Strict(capturedInCode{}, checked{}).Given(capturedInCode{"a"})
	group := &v1.GroupDefinition{Name: "shipping", Query: &v1.Query{Text: "@type=Paid"}}
	testkit.Must(v1.NewGroupsClient(f.Client.Conn()).CreateGroup(t.Context(), &v1.CreateGroupRequest{Boundary: f.Boundary, Definition: group}))
	testkit.ErrorSays(t, testkit.ErrorOf(f.Client.Declare(t.Context(), f.Boundary, paidOrCaptured{})), "shipping")
	testkit.Must(f.Client.DeclareConfirmed(t.Context(), f.Boundary, paidOrCaptured{}, captured{}))
	both := tidemark.Select(paidOrCaptured{}).Where("order", "a")
	testkit.Equal(t, len(read(t, f.Given(captured{"a"}), both.Query())), 2)
	testkit.NoError(t, appendOn(t, f, both))
	testkit.ErrorSays(t, appendOn(t, f, tidemark.Select(capturedInCode{}).Where("order", "a")), "renamed")
}

func TestASelectionOfTypesThatDifferPasses(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t).Strict(earned{}, redeemed{}, checked{})
	testkit.NoError(t, appendOn(t, f, tidemark.Select[tidemark.DomainEvent](earned{}, redeemed{}).Where("note", nil).And(tidemark.Tag("shop").Eq("a"))))
}

func TestAnUpgradedClientStartsWithoutManageUnlessItsTypesHaveChanged(t *testing.T) {
	t.Parallel()
	node, log := newSecureNode(t), &testkit.Log{}
	admin := connect(t, node.options(tidemark.TokenFile(node.file("admin.token"))), node.address)
	earlier := &v1.EventTypeSchema{EventType: "Held", Schema: `{"type":["object"],"properties":{"value":{"type":["string"]}},"required":["value"]}`}
	testkit.Must(v1.NewEventTypesClient(admin.Conn()).DeclareSchemas(t.Context(), &v1.DeclareSchemasRequest{Boundary: "shop", Schemas: []*v1.EventTypeSchema{earlier}}))
	testkit.Must(admin.Declare(t.Context(), "shop", assorted{}))
	options := node.options(tidemark.TokenFile(node.file("anna.token")))
	options.Logger = log.Logger()
	anna := connect(t, options, node.address)
	testkit.Equal(t, len(testkit.Must(anna.Declare(t.Context(), "shop", held[time.Time]{}, assorted{}))), 2)
	testkit.ErrorSays(t, testkit.ErrorOf(anna.Declare(t.Context(), "shop", held[int]{})), "MANAGE")
	testkit.Equal(t, log.Count("declare them once with MANAGE"), 1)
}
