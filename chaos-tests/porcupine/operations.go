package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"
)

// operations turns the records of a round into the input of Porcupine. It leaves out the saves that wrote nothing and observed
// nothing: if the log has their events after all, no operation explains the last read.
func operations(records []record) ([]porcupine.Operation, error) {
	at := slices.IndexFunc(records, func(r record) bool { return r.Kind == "log" })
	if at < 0 {
		return nil, errors.New("its final log is missing: the file is cut off, or from an older chaos run")
	}
	log := newFinalLog(records[at].Log)
	end := 1 + slices.MaxFunc(records, func(a, b record) int { return cmp.Compare(a.Ended, b.Ended) }).Ended
	var all []porcupine.Operation
	add := func(r record, o operation) {
		all = append(all, porcupine.Operation{Input: o, Call: r.Began, Return: r.Ended})
	}
	for _, r := range records {
		switch {
		case r.Kind == "append" && r.Boundary == "decided":
			var ids []string
			if err := json.Unmarshal(r.Events, &ids); err != nil || len(ids) == 0 {
				return nil, fmt.Errorf("the append at %d µs has no list of events", r.Began)
			}
			switch r.Outcome {
			case "acknowledged":
				add(r, log.save(r, ids))
			case "unknown":
				if _, written := log.indexOf[ids[0]]; written {
					r.Ended = end
					add(r, log.save(r, ids))
				}
			case "conflict":
				if index := r.Conflict.Observation; index < 0 || index >= len(r.Observations) {
					return nil, fmt.Errorf("the append at %d µs has no observation %d", r.Began, index)
				}
				add(r, log.conflict(r, ids))
			case "rejected":
			default:
				return nil, fmt.Errorf("the append at %d µs has the outcome %q", r.Began, r.Outcome)
			}
		case r.Kind == "read" && r.Level == "Linearizable":
			var count int
			if err := json.Unmarshal(r.Events, &count); err != nil {
				return nil, fmt.Errorf("the read at %d µs has no number of events", r.Began)
			}
			add(r, log.read(count, r.Checksum))
		case r.Kind == "lookup" && r.Level == "Linearizable":
			add(r, log.lookup(r.Query, r.Position))
		}
	}
	if len(all) == 0 {
		return nil, errors.New("it has no saves and no linearizable reads: run the workload decisions, ledger or registration")
	}
	add(record{Began: end + 1, Ended: end + 2}, log.read(len(log.events), log.checksums[len(log.events)]))
	assignRows(all)
	return all, nil
}

// assignRows keeps operations that overlap in different rows of the visualisation. One client can have several at once.
func assignRows(all []porcupine.Operation) {
	slices.SortStableFunc(all, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	var busyUntil []int64
	for i := range all {
		row := slices.IndexFunc(busyUntil, func(until int64) bool { return until < all[i].Call })
		if row < 0 {
			row, busyUntil = len(busyUntil), append(busyUntil, 0)
		}
		all[i].ClientId, busyUntil[row] = row, all[i].Return
	}
}
