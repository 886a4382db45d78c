package tidemark

import (
	"cmp"

	v1 "tidemark/v1"
)

// SaveOption configures [Client.Save]: [Observe], or a [WriteOption].
type SaveOption interface{ applyToSave(*saveSettings) }

// DecideOption configures [Client.Decide] and [Client.Execute]: [Fingerprint], [MaxAttempts], [MaxEvents],
// [Optimistic], or a [WriteOption].
type DecideOption interface{ applyToDecision(*decideSettings) }

// WriteOption is both a [SaveOption] and a [DecideOption].
type WriteOption func(*saveSettings)

func (o WriteOption) applyToSave(s *saveSettings)       { o(s) }
func (o WriteOption) applyToDecision(s *decideSettings) { o(&s.saveSettings) }

type saveSettings struct {
	observations []Observation
	tracking     *v1.Tracking
	key          string
	fingerprint  string
	basis        *v1.Basis
	isOfDecision bool
	err          error
}

type decideSettings struct {
	saveSettings
	maxAttempts, maxEvents int
	isOptimistic           bool
}

type observeOption []Observation

func (o observeOption) applyToSave(s *saveSettings) { s.observations = append(s.observations, o...) }

type decideOption func(*decideSettings)

func (o decideOption) applyToDecision(s *decideSettings) { o(s) }

// Observe makes a save depend on facts that must still hold.
func Observe(observations ...Observation) SaveOption { return observeOption(observations) }

// IdempotencyKey names a request, so that it takes effect once. A second save with the same key and content returns the
// result of the first. A second decision with the key does so without calling its function.
//
// By default the client makes a key, which covers its own retries.
func IdempotencyKey(key string) WriteOption {
	return func(s *saveSettings) {
		if s.key = key; key == "" {
			s.err = invalidf("the idempotency key is empty: name the request, or leave the option out")
		}
	}
}

// Fingerprint stands for the request that the [IdempotencyKey] of a decision names, for example its name and arguments.
// A known key with another fingerprint is refused with the reason IDEMPOTENCY_KEY_REUSED. Without a fingerprint, such a
// decision returns the first result, and the client warns if that was based on other facts.
func Fingerprint(request string) DecideOption {
	return decideOption(func(s *decideSettings) {
		if s.fingerprint = request; request == "" {
			s.err = invalidf("the fingerprint is empty: describe the request, or leave the option out")
		}
	})
}

// Tracking stores with the events how far another log has been read. The save must move this source forward.
func Tracking(source string, position uint64) WriteOption {
	return func(s *saveSettings) { s.tracking = &v1.Tracking{Source: source, Position: position} }
}

// MaxAttempts limits how often a decision is made while other saves change its facts. By default it is made again until
// the request timeout has passed since the first conflict.
func MaxAttempts(n int) DecideOption {
	return decideOption(func(s *decideSettings) { s.maxAttempts, s.err = n, cmp.Or(s.err, checkPositive("MaxAttempts", n)) })
}

// MaxEvents limits the events that one attempt at a decision reads into memory. The default is 100,000.
func MaxEvents(n int) DecideOption {
	return decideOption(func(s *decideSettings) { s.maxEvents, s.err = n, cmp.Or(s.err, checkPositive("MaxEvents", n)) })
}

// Optimistic decides first on the state of one node, which saves a round trip between the members. The events are saved
// only if that state is still current. Any other result is discarded, and the decision is made as usual. So the function
// may see a stale state, runs twice for a refusal, and also runs for a known [IdempotencyKey].
func Optimistic() DecideOption {
	return decideOption(func(s *decideSettings) { s.isOptimistic = true })
}

func decideSettingsOf(options []DecideOption) decideSettings {
	settings := decideSettings{maxEvents: 100_000}
	for _, option := range options {
		option.applyToDecision(&settings)
	}
	if settings.fingerprint != "" && settings.key == "" {
		settings.err = cmp.Or(settings.err, invalidf("a fingerprint belongs to a key: add the option IdempotencyKey"))
	}
	return settings
}

func checkPositive(name string, n int) error {
	if n < 1 {
		return invalidf("%s is %d, but must be at least 1", name, n)
	}
	return nil
}
