// Package tidemarktest gives each test an empty boundary on a real node, and checks commands with given, when and then.
package tidemarktest

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"tidemark"
	v1 "tidemark/v1"
)

const eventsPerSave = 100

// Fixture is a boundary for one test.
type Fixture struct {
	// Client is closed after the test.
	Client   *tidemark.Client
	Boundary string
	// Address is that of the node, for further clients.
	Address string

	t testing.TB
}

// New creates an empty boundary. The first call in a process starts the program tidemark from the PATH, with the
// in-memory engine and on a free loopback port. That node ends with the process. It needs /bin/sh.
func New(t testing.TB) *Fixture {
	t.Helper()
	server, err := sharedServer()
	if err != nil {
		t.Fatalf("cannot start the server for tests: %v", err)
	}
	f := &Fixture{Boundary: "test_" + rand.Text(), Address: server.address, t: t}
	if f.Client, err = tidemark.NewClient(tidemark.Options{Addresses: []string{f.Address}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Client.Close() })
	if _, err := f.Client.CreateBoundary(t.Context(), f.Boundary); err != nil {
		t.Fatalf("cannot create the boundary for the test: %v", err)
	}
	return f
}

// Strict declares the types of these values and makes the boundary strict, so that a misspelt condition fails the test.
func (f *Fixture) Strict(events ...tidemark.DomainEvent) *Fixture {
	f.t.Helper()
	_, err := f.Client.Declare(f.t.Context(), f.Boundary, events...)
	request := &v1.SetSchemaModeRequest{Boundary: f.Boundary, Mode: v1.SchemaMode_SCHEMA_MODE_STRICT.Enum()}
	var response *v1.SetSchemaModeResponse
	for err == nil && !response.GetComplete() {
		response, err = v1.NewEventTypesClient(f.Client.Conn()).SetSchemaMode(f.t.Context(), request)
	}
	if err != nil {
		f.t.Fatalf("cannot make the boundary strict: %v", err)
	}
	return f
}

// Given saves the history of a scenario. Each event is a [tidemark.DomainEvent] or a [tidemark.NewEvent].
func (f *Fixture) Given(events ...any) *Fixture {
	f.t.Helper()
	for chunk := range slices.Chunk(newEvents(f.t, events), eventsPerSave) {
		if _, err := f.Client.Save(f.t.Context(), f.Boundary, chunk); err != nil {
			f.t.Fatalf("cannot save the given events: %v", err)
		}
	}
	return f
}

// When executes a command. The test fails unless its outcome is checked, and each cached model gives the state of a
// plain fold.
func (f *Fixture) When(command tidemark.Command) *Outcome {
	f.t.Helper()
	// After an error the command fails too.
	if difference, _ := command.CacheDifference(f.t.Context(), f.Client, f.Boundary); difference != "" {
		f.t.Fatalf("%s: give it a key for the arguments of its fold, and let the fold depend on nothing else", difference)
	}
	o := &Outcome{t: f.t}
	recording := tidemark.Map(command, func(events []tidemark.NewEvent) ([]tidemark.NewEvent, error) {
		o.saved = events
		return events, nil
	})
	_, o.err = f.Client.Execute(f.t.Context(), f.Boundary, recording)
	f.t.Cleanup(func() {
		if !o.isChecked {
			f.t.Error("the outcome of a command was not checked: call ThenSaves or ThenFails")
		}
	})
	return o
}

// Outcome is the result of a command.
type Outcome struct {
	t         testing.TB
	saved     []tidemark.NewEvent
	err       error
	isChecked bool
}

// ThenSaves checks that the command has saved exactly these events, which are given as for [Fixture.Given]. Their
// schedules and attributes are compared, and their ids and metadata are not.
func (o *Outcome) ThenSaves(events ...any) {
	o.t.Helper()
	if o.isChecked = true; o.err != nil {
		o.t.Fatalf("the command has failed: %v", o.err)
	}
	got, want := o.normalized(o.saved), o.normalized(newEvents(o.t, events))
	if !slices.EqualFunc(got, want, func(a, b *v1.EventToSave) bool { return proto.Equal(a, b) }) {
		o.t.Fatalf("the command has saved:%s\nwant:%s", lines(got), lines(want))
	}
}

// ThenFails checks that the command has returned an error that matches target, as in [errors.Is].
func (o *Outcome) ThenFails(target error) {
	o.t.Helper()
	if o.isChecked = true; o.err == nil || !errors.Is(o.err, target) {
		o.t.Fatalf("the command has returned the error %v, want %v", o.err, target)
	}
}

func (o *Outcome) normalized(events []tidemark.NewEvent) (messages []*v1.EventToSave) {
	o.t.Helper()
	for _, event := range events {
		message, err := event.Proto()
		if err != nil {
			o.t.Fatal(err)
		}
		// Only now, because an upcast may need them to tell that the event is new.
		message.EventId, message.Metadata = "", nil
		// The order of keys and the spacing do not count.
		var data any
		decoder := json.NewDecoder(bytes.NewReader(message.Data))
		decoder.UseNumber()
		if event.ContentType == "" && decoder.Decode(&data) == nil {
			message.Data, _ = json.Marshal(data)
		}
		messages = append(messages, message)
	}
	return messages
}

func lines(events []*v1.EventToSave) string {
	if len(events) == 0 {
		return " nothing"
	}
	var text strings.Builder
	for _, event := range events {
		text.WriteString("\n\t" + event.String())
	}
	return text.String()
}

func newEvents(t testing.TB, given []any) (events []tidemark.NewEvent) {
	t.Helper()
	for _, one := range given {
		switch one := one.(type) {
		case tidemark.NewEvent:
			events = append(events, one)
		case tidemark.DomainEvent:
			events = append(events, tidemark.NewEvent{Data: one})
		default:
			t.Fatalf("a %T is not an event: give a tidemark.DomainEvent or a tidemark.NewEvent", one)
		}
	}
	return events
}
