package tidemark

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
)

const snapshotEvents = 1000

// Cached names a model for [FoldCached].
type Cached struct {
	Name string
	// Version must change whenever the same events would give another state.
	Version int
	// Snapshots are optional; see [SnapshotsIn].
	Snapshots *Snapshots
}

// Snapshots is a place for the states of cached models in the application's database.
type Snapshots struct {
	load  func(ctx context.Context, name string) (string, error)
	store func(ctx context.Context, name, record string) error
}

// SnapshotsIn keeps snapshots among the checkpoints of a store. A failure of the store is only logged.
func SnapshotsIn[Tx any](store Store[Tx]) *Snapshots {
	return &Snapshots{store.Checkpoint, func(ctx context.Context, name, record string) error {
		return store.Update(ctx, name, func(Tx, string) (string, error) { return record, nil })
	}}
}

// FoldCached is like [Fold], but the client keeps the state as JSON, and a command reads only the events that are new.
// A state belongs to the name, the version, the boundary and the selection, so evolve must depend on nothing else.
func FoldCached[S any, E DomainEvent](cached Cached, events Selection[E], evolve func(state S, event Decoded[E]) S) Model[S] {
	newFold := func(client *Client, boundary string) fold {
		// A query that is not valid fails when it is read.
		query, _ := events.Query().Proto()
		encoded, _ := marshalRequest(query)
		hash := sha256.Sum256(fmt.Appendf(nil, "go %s %s", boundary, encoded))
		return &folding[S, E]{Cached: cached, client: client, key: fmt.Sprintf("model:%s:%x", cached.Name, hash[:16]), events: events, evolve: evolve}
	}
	return Model[S]{[]fact{{query: events.Query(), types: events.types, newFold: newFold}}, func(read []*factHistory, _ *slog.Logger) (S, error) {
		return read[0].fold.(*folding[S, E]).record.State, nil
	}}
}

// A fold is that of one command. Each attempt begins with the record, because rules may change the state that they get.
type fold interface {
	// resume comes before the first read of an attempt, so that the state is not ahead of that read.
	resume(context.Context) (mark, error)
	clear()
	take([]*Event) error
	keep(context.Context, mark) error
	warn(error)
}

type stateRecord[S any] struct {
	Version int
	Mark    mark
	Unsaved int // Events since the last snapshot.
	State   S
}

type folding[S any, E DomainEvent] struct {
	Cached
	client *Client
	key    string
	events Selection[E]
	evolve func(S, Decoded[E]) S

	record              stateRecord[S]
	hadRecord, wasStale bool
}

func (f *folding[S, E]) resume(ctx context.Context) (_ mark, err error) {
	text := f.client.states.get(f.key)
	if text == "" && f.Snapshots != nil {
		text, err = f.Snapshots.load(ctx, f.key)
	}
	f.record, f.hadRecord, f.wasStale = stateRecord[S]{}, text != "", false
	if unmarshalJSON([]byte(text), &f.record) != nil || f.record.Version != f.Version {
		return mark{}, err
	}
	return f.record.Mark, err
}

func (f *folding[S, E]) clear() {
	f.record, f.wasStale = stateRecord[S]{Version: f.Version}, f.hadRecord
}

func (f *folding[S, E]) take(events []*Event) error {
	decoded, err := f.events.decodeAll(events, f.client.options.Logger)
	for _, event := range decoded {
		f.record.State = f.evolve(f.record.State, event)
	}
	f.record.Unsaved += len(events)
	return err
}

func (f *folding[S, E]) keep(ctx context.Context, read mark) error {
	isDue := f.record.Unsaved >= snapshotEvents
	if f.record.Mark = read; isDue {
		f.record.Unsaved = 0
	}
	encoded, err := marshalJSON(&f.record)
	if err != nil {
		return err
	}
	var again stateRecord[S]
	if unmarshalJSON(encoded, &again) != nil || !reflect.DeepEqual(again, f.record) {
		return errors.New("it would be read back with another value: export all its fields, and use no interfaces")
	}
	if f.client.states.put(f.key, string(encoded)); f.Snapshots == nil || !isDue && !f.wasStale {
		return nil
	}
	// A stale snapshot may hold erased data.
	if stored, err := f.Snapshots.load(ctx, f.key); err != nil || !isDue && stored == "" {
		return err
	}
	return f.Snapshots.store(ctx, f.key, string(encoded))
}

func (f *folding[S, E]) warn(err error) {
	if err != nil {
		f.client.options.Logger.Warn("tidemark: cannot load or keep the state of a model, so commands may read all its events", "model", f.key, "error", err)
	}
}
