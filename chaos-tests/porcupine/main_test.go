package main

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The events a and b are about the seat 4A, and c is about another seat.
const threeEvents = `{"round":1,"kind":"log","log":[
	{"position":"1/1","id":"a","type":"Booked","fields":{"seat":"4A"}},
	{"position":"1/2","id":"b","type":"Freed","fields":{"seat":"4A"}},
	{"position":"1/3","id":"c","type":"Booked","fields":{"seat":"9C"}}]}`

const seat = `[[["seat","4A"]]]`

func line(kind string, began, ended int, rest string) string {
	return fmt.Sprintf(`{"round":1,"kind":%q,"began_us":%d,"ended_us":%d,%s}`, kind, began, ended, rest)
}

func save(began, ended int, ids, rest string) string {
	return line("append", began, ended, `"boundary":"decided","events":["`+strings.ReplaceAll(ids, " ", `","`)+`"],`+rest)
}

func at(position string) string { return fmt.Sprintf(`"outcome":"acknowledged","detail":%q`, position) }

func observed(position string) string {
	return fmt.Sprintf(`"observations":[{"query":%s,"position":%q}],`, seat, position)
}

func conflictWith(position string) string {
	return fmt.Sprintf(`"outcome":"conflict","conflict":{"observation":0,"actual":%q}`, position)
}

func lookup(began, ended int, query, position string) string {
	return line("lookup", began, ended, fmt.Sprintf(`"level":"Linearizable","query":%s,"position":%q`, query, position))
}

func read(began, ended int, level, seen string) string {
	checksum := crc32.Checksum([]byte(seen), crc32.MakeTable(crc32.Castagnoli))
	return line("read", began, ended, fmt.Sprintf(`"level":%q,"events":%d,"checksum":%d`, level, strings.Count(seen, "\n"), checksum))
}

func verdict(t *testing.T, timeout time.Duration, lines ...string) error {
	t.Helper()
	directory := t.TempDir()
	path := filepath.Join(directory, "history.ndjson")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	err := check(path, timeout, io.Discard)
	if _, missing := os.Stat(filepath.Join(directory, "porcupine-1.html")); (missing == nil) != errors.Is(err, errNotLinearizable) {
		t.Errorf("the verdict is %v, but the visualisation: %v", err, missing)
	}
	return err
}

func TestHistories(t *testing.T) {
	const keyed, unknown, rejected = `"key":"k",`, `"outcome":"unknown"`, `"outcome":"rejected"`
	a, b, c := save(0, 10, "a", observed(noMatch)+at("1/1")), save(20, 30, "b", observed("1/1")+at("1/2")), save(40, 50, "c", at("1/3"))
	for want, histories := range map[error]map[string][]string{
		nil: {
			"saves in turn":            {a, b, c},
			"a batch":                  {a, save(20, 30, "b c", at("1/3"))},
			"both views during a save": {a, b, c, lookup(21, 22, seat, "1/1"), lookup(23, 24, seat, "1/2")},
			"all tags of any criterion": {
				a, b, c, lookup(60, 61, `[[["seat","1A"]],[["__eventType","Booked"],["seat","4A"]]]`, "1/1"),
			},
			"a current read":          {a, b, c, read(31, 32, "Linearizable", "1/1 a\n1/2 b\n")},
			"an old local read":       {a, b, c, read(31, 32, "Local", "")},
			"the loser of a race":     {a, b, c, save(0, 10, "x", observed(noMatch)+conflictWith("1/1"))},
			"a late unknown save":     {a, b, save(0, 1, "c", unknown)},
			"a lost unknown save":     {a, b, c, save(0, 1, "x", unknown)},
			"repeats under their key": {a, b, c, save(60, 70, "a", keyed+observed(noMatch)+at("1/1")), save(60, 70, "a", keyed+unknown)},
		},
		errNotLinearizable: {
			"a stale lookup":                {a, b, c, lookup(31, 32, seat, "1/1")},
			"a view that goes back":         {a, b, c, lookup(21, 22, seat, "1/2"), lookup(23, 24, seat, "1/1")},
			"a stale read":                  {a, b, c, read(31, 32, "Linearizable", "1/1 a\n")},
			"a read of other events":        {a, b, c, read(31, 32, "Linearizable", "1/1 a\n1/2 x\n")},
			"two winners":                   {a, save(0, 10, "b", observed(noMatch)+at("1/2")), c},
			"an unknown second winner":      {a, save(0, 10, "b", observed(noMatch)+unknown), c},
			"a conflict without a cause":    {a, b, c, save(11, 12, "x", observed("1/1")+conflictWith("1/1"))},
			"a conflict with the future":    {a, b, c, save(11, 12, "x", observed("1/1")+conflictWith("1/2"))},
			"a conflict with itself":        {a, b, c, save(11, 12, "a", keyed+observed(noMatch)+conflictWith("1/1"))},
			"a lost save":                   {a, b, c, save(60, 70, "x", at("1/4"))},
			"half a batch":                  {a, b, save(40, 50, "c x", unknown)},
			"a wrong position":              {a, b, save(40, 50, "c", at("1/4"))},
			"a rejected save that is there": {a, b, save(40, 50, "c", rejected)},
			"an order against time":         {a, b, save(11, 12, "c", at("1/3"))},
			"a repeat without a key":        {a, b, c, save(60, 70, "c", at("1/3"))},
		},
	} {
		for name, lines := range histories {
			t.Run(name, func(t *testing.T) {
				if got := verdict(t, time.Minute, append(lines, threeEvents)...); !errors.Is(got, want) {
					t.Errorf("got %v, want %v", got, want)
				}
			})
		}
	}
}

func TestWhatProvesNothingIsNoPass(t *testing.T) {
	// A refutation must try each subset of these lookups.
	endless := strings.Repeat(lookup(0, 10, seat, noMatch), 64)
	for message, history := range map[string]string{
		"is empty":         "",
		"line 2":           threeEvents + "{",
		"log is missing":   save(0, 10, "a", at("1/1")),
		"no saves":         threeEvents,
		"the outcome":      threeEvents + save(0, 10, "a", `"outcome":"new"`),
		"no observation 0": threeEvents + save(0, 10, "a", conflictWith("1/1")),
		"no result within": threeEvents + endless,
	} {
		if err := verdict(t, 50*time.Millisecond, history); err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("got %v, want %q", err, message)
		}
	}
}
