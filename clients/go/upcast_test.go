package tidemark_test

import (
	"testing"
	"time"

	"tidemark"
	"tidemark/internal/testkit"
	"tidemark/tidemarktest"
)

// priceSet takes an event for an old one by anything that is stored of it.
type priceSet struct {
	Currency string `json:"currency"`
}

func (priceSet) EventType() string { return "PriceSet" }

func (priceSet) Upcast(data map[string]any, stored *tidemark.Event) error {
	isEarly := stored.Position == tidemark.Start || stored.AppendedAt.Before(time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC))
	if isEarly || len(stored.Metadata) == 0 || stored.Attributes["version"] == nil {
		data["currency"] = "EUR"
	}
	return nil
}

func TestAnEventThatItsUpcastWouldChangeIsNotSaved(t *testing.T) {
	t.Parallel()
	f := tidemarktest.New(t)
	_, err := f.Client.Save(t.Context(), f.Boundary, tidemark.Events(priceSet{"USD"}))
	testkit.ErrorSays(t, err, "its Upcast must leave current events as they are: it would have other values in Currency")

	version := map[string]any{"version": 2}
	dollars := tidemark.NewEvent{Data: priceSet{"USD"}, Metadata: version, Attributes: version}
	setPrice := tidemark.Map(tidemark.Select(priceSet{}).Latest(), func(*tidemark.Decoded[priceSet]) ([]tidemark.NewEvent, error) {
		return []tidemark.NewEvent{dollars}, nil
	})
	f.Given(priceSet{"EUR"}).When(setPrice).ThenSaves(dollars)
	currencies := tidemark.Fold(tidemark.Select(priceSet{}), func(all string, event tidemark.Decoded[priceSet]) string {
		return all + event.Data.Currency
	})
	testkit.Equal(t, testkit.Must(currencies.State(t.Context(), f.Client, f.Boundary)), "EURUSD")
}
