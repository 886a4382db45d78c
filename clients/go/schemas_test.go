package tidemark_test

import (
	"encoding/json"
	"math/big"
	"net/netip"
	"testing"
	"time"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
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
		messages = append(messages, finding.Message)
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
