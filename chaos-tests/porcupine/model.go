package main

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/anishathalye/porcupine"
)

const noMatch = "-1/-1"

// A finalLog is what a boundary holds at the end of a round. A log only grows, so each earlier state is a prefix of it, and the
// state of the model is the length of that prefix. This spares the search all orders of saves that the last read would refute.
type finalLog struct {
	events    []event
	indexOf   map[string]int   // by event id
	checksums []uint32         // by length
	matches   map[string][]int // by query
}

func newFinalLog(events []event) *finalLog {
	log := &finalLog{events, map[string]int{}, []uint32{0}, map[string][]int{}}
	table := crc32.MakeTable(crc32.Castagnoli)
	for index, e := range events {
		log.indexOf[e.ID] = index
		log.checksums = append(log.checksums, crc32.Update(log.checksums[index], table, []byte(e.Position+" "+e.ID+"\n")))
	}
	return log
}

// latest returns a function that gives the position of the last match among the first events of the log.
func (l *finalLog) latest(q query) func(length int) string {
	indexes, known := l.matches[q.String()]
	if !known {
		for index, e := range l.events {
			if q.matches(e) {
				indexes = append(indexes, index)
			}
		}
		l.matches[q.String()] = indexes
	}
	return func(length int) string {
		if before, _ := slices.BinarySearch(indexes, length); before > 0 {
			return l.events[indexes[before-1]].Position
		}
		return noMatch
	}
}

// An operation is a request with its response.
type operation struct {
	text string
	// step tells whether a log of this length gives that response, and how long it is afterwards.
	step func(length int) (bool, int)
}

var model = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, input, _ any) (bool, any) {
		possible, length := input.(operation).step(state.(int))
		return possible, length
	},
	DescribeOperation: func(input, _ any) string { return input.(operation).text },
	DescribeState:     func(state any) string { return fmt.Sprintf("%d events", state) },
}

func observer(text string, holds func(length int) bool) operation {
	return operation{text, func(length int) (bool, int) { return holds(length), length }}
}

// save is one that was acknowledged, or whose outcome is unknown and whose first event is in the log.
func (l *finalLog) save(r record, ids []string) operation {
	start, found := l.indexOf[ids[0]]
	end := start + len(ids)
	whole := found && end <= len(l.events) &&
		slices.EqualFunc(l.events[start:end], ids, func(e event, id string) bool { return e.ID == id }) &&
		(r.Outcome == "unknown" || l.events[end-1].Position == r.Detail)
	holds := whole && !slices.ContainsFunc(r.Observations, func(o observation) bool { return l.latest(o.Query)(start) != o.Position })
	repeatsFrom := end
	if r.Outcome == "unknown" {
		// It could be anywhere after the original. One place is enough, and keeps the search small.
		repeatsFrom = len(l.events)
	}
	return operation{fmt.Sprintf("save %v if %v: %s %s", ids, r.Observations, r.Outcome, r.Detail), func(length int) (bool, int) {
		if length == start {
			return holds, end
		}
		return whole && r.Key != "" && length >= repeatsFrom, length
	}}
}

// conflict is a save that was refused. A key is looked up before the observations, so its events were not there yet.
func (l *finalLog) conflict(r record, ids []string) operation {
	observed, actual := r.Observations[r.Conflict.Observation], r.Conflict.Actual
	latest := l.latest(observed.Query)
	start, found := l.indexOf[ids[0]]
	return observer(fmt.Sprintf("save %v if %v: conflict with %s", ids, observed, actual), func(length int) bool {
		return latest(length) == actual && actual != observed.Position && (!found || length <= start)
	})
}

func (l *finalLog) read(count int, checksum uint32) operation {
	return observer(fmt.Sprintf("read: %d events", count), func(length int) bool {
		return length == count && l.checksums[length] == checksum
	})
}

func (l *finalLog) lookup(q query, position string) operation {
	latest := l.latest(q)
	return observer(fmt.Sprintf("latest %v: %s", q, position), func(length int) bool { return latest(length) == position })
}
