package tidemark

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"time"
)

const snapshotEvents = 1000

// Cached names a model for [FoldCached].
type Cached struct {
	Name string
	// Version must change whenever the same events would give another state.
	Version int
	// Snapshots are optional; see [SnapshotsIn].
	Snapshots *Snapshots
	// Key stands for the arguments that the fold uses and the selection lacks, such as a currency.
	Key string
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
// A state belongs to the name, the version, the key, the boundary and the selection, so evolve must depend on nothing else.
func FoldCached[S any, E DomainEvent](cached Cached, events Selection[E], evolve func(state S, event Decoded[E]) S) Model[S] {
	newFold := func(client *Client, boundary string) fold {
		// A query that is not valid fails when it is read.
		query, _ := events.Query().Proto()
		encoded, _ := marshalRequest(query)
		if cached.Key != "" {
			encoded = fmt.Appendf(encoded, "\x00%s", cached.Key)
		}
		hash := sha256.Sum256(fmt.Appendf(nil, "go %s %s", boundary, encoded))
		former := fmt.Sprintf("model:%s:%x", cached.Name, hash[:16])
		row := fmt.Sprintf("%s:v%d", former, cached.Version)
		return &folding[S, E]{Cached: cached, client: client, row: row, formerRow: former, events: events, evolve: evolve}
	}
	return Model[S]{[]fact{{query: events.Query(), types: events.types, newFold: newFold}}, func(read []*factHistory, _ *slog.Logger) (S, error) {
		return read[0].fold.(*folding[S, E]).record.State, nil
	}}
}

// CacheDifference is for tests, and package tidemarktest calls it for each command. It describes how the state of a cached
// part of the model differs from that of a plain fold, and is empty if none does.
func (m Model[S]) CacheDifference(ctx context.Context, client *Client, boundary string) (string, error) {
	for _, f := range m.facts {
		if f.newFold == nil {
			continue
		}
		reader := client.newFactReader(boundary, []fact{f, {query: f.query}}, decideSettingsOf(nil).maxEvents)
		found, err := reader.read(ctx)
		if err != nil {
			return "", err
		}
		if difference, err := reader.histories[0].fold.difference(found[1].Events); difference != "" || err != nil {
			return difference, err
		}
	}
	return "", nil
}

// A fold is that of one command. Each attempt begins with the record, because rules may change the state that they get.
type fold interface {
	// resume comes before the first read of an attempt, so that the state is not ahead of that read.
	resume(context.Context) (mark, error)
	// shared is for a long read: one command makes it, and the others go on from its result.
	shared(ctx context.Context, at *mark, read func() error) error
	clear()
	take([]*Event) error
	keep(context.Context, mark) error
	difference(all []*Event) (string, error)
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
	client         *Client
	row, formerRow string
	events         Selection[E]
	evolve         func(S, Decoded[E]) S

	record          stateRecord[S]
	text            string // The record that was last read or kept.
	isDue, wasStale bool
}

func (f *folding[S, E]) resume(ctx context.Context) (at mark, err error) {
	if f.text, f.isDue, f.wasStale = f.client.states.get(f.row), false, false; f.text == "" {
		f.text, err = f.useStore(ctx, func(ctx context.Context) (string, error) {
			_, text, err := f.find(ctx)
			return text, err
		})
	}
	f.adopt(f.text, &at)
	return at, err
}

func (f *folding[S, E]) adopt(text string, at *mark) {
	var record stateRecord[S]
	if unmarshalJSON([]byte(text), &record) == nil {
		f.record, f.text, f.wasStale, *at = record, text, false, record.Mark
	}
}

func (f *folding[S, E]) shared(ctx context.Context, at *mark, read func() error) error {
	states, own := &f.client.states, make(chan struct{})
	defer close(own)
	defer states.longReads.CompareAndDelete(f.row, own)
	if leading, follows := states.longReads.LoadOrStore(f.row, own); follows {
		select {
		case <-leading.(chan struct{}):
		case <-ctx.Done():
		}
	}
	if text := states.get(f.row); text != f.text {
		f.adopt(text, at)
	}
	err := read()
	if err == nil && at.Origin != "" {
		// The end of the attempt logs a failure.
		_ = f.remember(*at)
	}
	return err
}

func (f *folding[S, E]) clear() {
	f.record, f.wasStale = stateRecord[S]{Version: f.Version}, f.text != ""
}

func (f *folding[S, E]) take(events []*Event) error {
	decoded, err := f.events.decodeAll(events, f.client.options.Logger)
	for _, event := range decoded {
		f.record.State = f.evolve(f.record.State, event)
	}
	f.record.Unsaved += len(events)
	return err
}

func (f *folding[S, E]) remember(read mark) error {
	if f.record.Mark = read; f.record.Unsaved >= snapshotEvents {
		f.record.Unsaved, f.isDue = 0, true
	}
	_, text, err := copyState(f.record)
	if err == nil {
		f.text = text
		f.client.states.put(f.row, text)
	}
	return err
}

func (f *folding[S, E]) keep(ctx context.Context, read mark) error {
	if err := f.remember(read); err != nil || !f.isDue && !f.wasStale {
		return err
	}
	text, isDue := f.text, f.isDue
	_, err := f.useStore(ctx, func(ctx context.Context) (string, error) {
		row, stored, err := f.find(ctx)
		// A stale snapshot may hold erased data.
		if err == nil && (isDue || stored != "") {
			err = f.Snapshots.store(ctx, row, text)
		}
		return "", err
	})
	return err
}

// find also tries the row that earlier releases had for all versions. The version that is in it keeps it.
func (f *folding[S, E]) find(ctx context.Context) (row, text string, err error) {
	for _, row := range []string{f.row, f.formerRow} {
		if text, err = f.Snapshots.load(ctx, row); err != nil || strings.HasPrefix(text, fmt.Sprintf(`{"Version":%d,`, f.Version)) {
			return row, text, err
		}
	}
	return f.row, "", nil
}

// useStore does not wait long, because snapshots are optional (ADR 054). Some drivers ignore their context.
func (f *folding[S, E]) useStore(ctx context.Context, use func(context.Context) (string, error)) (string, error) {
	paused, timeout := &f.client.states.pausedUntil, f.client.options.RequestTimeout
	if until, ok := paused.Load(f.Name); f.Snapshots == nil || ok && time.Now().Before(until.(time.Time)) {
		return "", nil
	}
	patience := timeout / 5
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var text string
	var err error
	go func() { text, err = use(limited); cancel() }()
	if <-limited.Done(); ctx.Err() != nil {
		return "", nil
	} else if errors.Is(limited.Err(), context.Canceled) {
		return text, err
	}
	paused.Store(f.Name, time.Now().Add(timeout))
	return "", errors.New("its store has not responded in time")
}

func (f *folding[S, E]) difference(all []*Event) (string, error) {
	plain, copied := *f, *f
	plain.clear()
	copied.clear()
	for i := range all {
		copied.record, _, _ = copyState(copied.record)
		if err := errors.Join(plain.take(all[i:i+1]), copied.take(all[i:i+1])); err != nil {
			return "", err
		}
	}
	// A state that cannot be kept may not be comparable either.
	want, _, err := copyState(plain.record.State)
	for _, got := range []S{f.record.State, copied.record.State} {
		if err == nil && !reflect.DeepEqual(got, want) {
			return fmt.Sprintf("the cached model %s gives %+v, but a plain fold %+v", f.Name, got, want), nil
		}
	}
	return "", nil
}

func (f *folding[S, E]) warn(err error) {
	if err != nil {
		f.client.options.Logger.Warn("tidemark: cannot load or keep the state of a model, so commands may read all its events", "model", f.row, "error", err)
	}
}
