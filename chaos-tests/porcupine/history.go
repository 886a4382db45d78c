package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// A record is one line of history.ndjson, which docs/internals/nemeses.md specifies.
type record struct {
	Round        int             `json:"round"`
	Kind         string          `json:"kind"`
	Began        int64           `json:"began_us"`
	Ended        int64           `json:"ended_us"`
	Boundary     string          `json:"boundary"`
	Events       json.RawMessage `json:"events"` // ids in an append, a number in a read
	Key          string          `json:"key"`
	Observations []observation   `json:"observations"`
	Outcome      string          `json:"outcome"`
	Detail       string          `json:"detail"`
	Conflict     conflict        `json:"conflict"`
	Level        string          `json:"level"`
	Checksum     uint32          `json:"checksum"`
	Query        query           `json:"query"`
	Position     string          `json:"position"`
	Log          []event         `json:"log"`
}

type event struct {
	Position string            `json:"position"`
	ID       string            `json:"id"`
	Type     string            `json:"type"`
	Fields   map[string]string `json:"fields"`
}

type observation struct {
	Query    query  `json:"query"`
	Position string `json:"position"`
}

type conflict struct {
	Observation int    `json:"observation"`
	Actual      string `json:"actual"`
}

// A query matches an event that has all keys and values of any of its criteria.
type query [][][2]string

func (q query) matches(e event) bool {
	differs := func(tag [2]string) bool {
		if tag[0] == "__eventType" {
			return e.Type != tag[1]
		}
		value, found := e.Fields[tag[0]]
		return !found || value != tag[1]
	}
	return slices.ContainsFunc(q, func(tags [][2]string) bool { return !slices.ContainsFunc(tags, differs) })
}

func (q query) String() string {
	var criteria []string
	for _, tags := range q {
		var terms []string
		for _, tag := range tags {
			terms = append(terms, fmt.Sprintf("%q = %q", tag[0], tag[1]))
		}
		criteria = append(criteria, strings.Join(terms, " and "))
	}
	return strings.Join(criteria, " or ")
}

// readRounds groups the records by their round. Each round has a boundary and a clock of its own.
func readRounds(input io.Reader) (map[int][]record, error) {
	rounds, decoder := map[int][]record{}, json.NewDecoder(input)
	for line := 1; ; line++ {
		var next record
		if err := decoder.Decode(&next); errors.Is(err, io.EOF) {
			return rounds, nil
		} else if err != nil {
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
		rounds[next.Round] = append(rounds[next.Round], next)
	}
}
