package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"tidemark"
)

func ms(count int) time.Duration { return time.Duration(count) * time.Millisecond }

type writtenOptions struct {
	Discovery         *bool
	MaxInFlight       int    `json:"max_in_flight"`
	MaxMessageBytes   int    `json:"max_message_bytes"`
	RefreshIntervalMs int    `json:"refresh_interval_ms"`
	RequestTimeoutMs  int    `json:"request_timeout_ms"`
	AttemptTimeoutMs  int    `json:"attempt_timeout_ms"`
	ConnectTimeoutMs  int    `json:"connect_timeout_ms"`
	ClusterIdentity   string `json:"cluster_identity"`
	CA                string `json:"tls_ca"`
}

func (w writtenOptions) options(addresses []string) tidemark.Options {
	options := tidemark.Options{
		Addresses:        addresses,
		ClusterIdentity:  w.ClusterIdentity,
		DisableDiscovery: w.Discovery != nil && !*w.Discovery,
		RequestTimeout:   ms(w.RequestTimeoutMs),
		AttemptTimeout:   ms(w.AttemptTimeoutMs),
		ConnectTimeout:   ms(w.ConnectTimeoutMs),
		RefreshInterval:  ms(w.RefreshIntervalMs),
		MaxInFlight:      w.MaxInFlight,
		MaxMessageBytes:  w.MaxMessageBytes,
	}
	if w.CA != "" {
		options.TLS = &tidemark.TLS{CA: w.CA}
	}
	return options
}

type writtenQuery struct{ tidemark.Query }

func (w *writtenQuery) UnmarshalJSON(data []byte) error {
	var text *string
	if json.Unmarshal(data, &text) == nil {
		if text != nil {
			w.Query = tidemark.QueryText(*text)
		}
		return nil
	}
	var criteria [][][]string
	if err := json.Unmarshal(data, &criteria); err != nil {
		return err
	}
	w.Query = tidemark.AnyOf()
	for _, criterion := range criteria {
		var all []tidemark.Query
		for _, written := range criterion {
			one, err := comparison(written)
			if err != nil {
				return err
			}
			all = append(all, one)
		}
		w.Query = w.Or(all[0].And(all[1:]...))
	}
	return nil
}

var comparisons = map[string]func(tidemark.Key, any) tidemark.Query{
	"eq": tidemark.Key.Eq, "ne": tidemark.Key.Ne,
	"gt": tidemark.Key.Gt, "gte": tidemark.Key.Gte,
	"lt": tidemark.Key.Lt, "lte": tidemark.Key.Lte,
	"prefix": func(key tidemark.Key, value any) tidemark.Query { return key.HasPrefix(value.(string)) },
	"exists": func(key tidemark.Key, _ any) tidemark.Query { return key.Exists() },
}

// comparison takes a name, an operator, a value, and perhaps "literal".
func comparison(written []string) (tidemark.Query, error) {
	key := tidemark.Tag(written[0])
	if len(written) > 3 {
		key = tidemark.Field(written[0])
	}
	operator, isNegated := strings.CutPrefix(written[1], "not ")
	compare := comparisons[operator]
	switch {
	case compare == nil:
		return tidemark.Query{}, fmt.Errorf("there is no operator %q", operator)
	case isNegated:
		return tidemark.Not(compare(key, written[2])), nil
	default:
		return compare(key, written[2]), nil
	}
}

type writtenConsistency struct{ tidemark.Consistency }

func (w *writtenConsistency) UnmarshalJSON(data []byte) error {
	var level struct {
		AtLeast *tidemark.Position `json:"at_least"`
	}
	if string(data) == `"local"` {
		w.Consistency = tidemark.Local()
	} else if json.Unmarshal(data, &level) == nil && level.AtLeast != nil {
		w.Consistency = tidemark.AtLeast(*level.AtLeast)
	}
	return nil
}

type writtenObservation struct {
	Query    writtenQuery
	Position tidemark.Position
	After    *tidemark.Position
}

func (w writtenObservation) observation() tidemark.Observation {
	if w.After != nil {
		return w.Query.NoneAfter(*w.After)
	}
	return w.Query.LatestAt(w.Position)
}

type writtenEvent struct {
	Type, ID, Data, Metadata string
	DataBase64               []byte `json:"data_base64"`
	ContentType              string `json:"content_type"`
	Attributes               map[string]writtenAttribute
	DelayMs                  int    `json:"delay_ms"`
	DeliverAtMs              *int64 `json:"deliver_at_ms"`
	TTLMs                    int    `json:"ttl_ms"`
}

// A writtenAttribute has strings and integers, and may be written without its brackets.
type writtenAttribute []any

func (w *writtenAttribute) UnmarshalJSON(data []byte) error {
	var values []json.RawMessage
	if json.Unmarshal(data, &values) != nil {
		values = []json.RawMessage{data}
	}
	for _, value := range values {
		var integer int64
		var text string
		if json.Unmarshal(value, &integer) == nil {
			*w = append(*w, integer)
		} else if err := json.Unmarshal(value, &text); err == nil {
			*w = append(*w, text)
		} else {
			return err
		}
	}
	return nil
}

func newEvents(written []writtenEvent) (events []tidemark.NewEvent) {
	for _, w := range written {
		event := tidemark.NewEvent{
			Type: w.Type, ID: w.ID, Data: w.Data, Metadata: w.Metadata, ContentType: w.ContentType,
			Attributes: map[string]any{}, Delay: ms(w.DelayMs), TTL: ms(w.TTLMs),
		}
		if w.DataBase64 != nil {
			event.Data = w.DataBase64
		}
		if w.DeliverAtMs != nil {
			event.DeliverAt = time.UnixMilli(*w.DeliverAtMs)
		}
		for key, values := range w.Attributes {
			event.Attributes[key] = values
		}
		events = append(events, event)
	}
	return events
}

type writtenGroup struct {
	Query             writtenQuery
	After             *tidemark.Position
	AckTimeoutMs      int    `json:"ack_timeout_ms"`
	MaxAttempts       uint32 `json:"max_attempts"`
	ShortestBackoffMs int    `json:"shortest_backoff_ms"`
	LongestBackoffMs  int    `json:"longest_backoff_ms"`
	MaxInFlight       uint32 `json:"max_in_flight"`
	OrderedBy         string `json:"ordered_by"`
}

func (w *writtenGroup) group() *tidemark.Group {
	if w == nil {
		return nil
	}
	return &tidemark.Group{
		Query: w.Query.Query, After: w.After, AckTimeout: ms(w.AckTimeoutMs), MaxAttempts: w.MaxAttempts,
		ShortestBackoff: ms(w.ShortestBackoffMs), LongestBackoff: ms(w.LongestBackoffMs),
		MaxInFlight: w.MaxInFlight, OrderedBy: w.OrderedBy,
	}
}
