package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"tidemark"
)

type command struct {
	Do             string
	ID, Of, Client int
	Boundary       string
	Addresses      []string
	Options        writtenOptions
	Observe        []writtenObservation
	Tracking       *struct {
		Source   string
		Position uint64 `json:",string"`
	}
	Key         *string
	Fingerprint *string
	Containing  string
	ChangeQuery bool `json:"change_query"`
	TimeoutMs   int  `json:"timeout_ms"`
	Query       writtenQuery
	From, After *tidemark.Position
	Count       int
	Descending  bool
	Consistency writtenConsistency
	PauseMs     int `json:"pause_ms"`
	Facts       []struct {
		Query  writtenQuery
		Latest bool
	}
	AttemptsMax *int `json:"attempts_max"`
	EventsMax   *int `json:"events_max"`
	Name, Group string
	Resume      bool
	Optimistic  bool
	Create      *writtenGroup
	Concurrency int
	GraceMs     int `json:"grace_ms"`
}

// A refusal is the error of a deciding function.
type refusal string

func (r refusal) Error() string { return string(r) }

func (d *driver) run(ctx context.Context, l line) (object, error) {
	switch l.Do {
	case "connect":
		options := l.Options.options(l.Addresses)
		options.Logger = d.warnings.logger()
		client, err := tidemark.Connect(ctx, options)
		if err == nil {
			d.clients.values.Store(l.ID, client)
		}
		return nil, err
	case "node":
		client := d.clients.must(l.Client)
		return object{"address": client.CurrentAddress(), "cluster_identity": client.ClusterIdentity()}, nil
	case "close":
		return nil, d.clients.must(l.Client).Close()
	case "save":
		return d.save(ctx, l)
	case "retry":
		written, err := d.unknown.must(l.Of).Retry(ctx)
		return shownWritten(&written), err
	case "read":
		return d.read(ctx, l)
	case "decide":
		return d.decide(ctx, l)
	case "subscribe":
		options := tidemark.SubscribeOptions{Query: l.Query.Query, After: l.After, Name: l.Name, Resume: l.Resume}
		d.subscriptions.values.Store(l.ID, d.clients.must(l.Client).Subscribe(l.Boundary, options))
		return nil, nil
	case "next":
		return d.next(ctx, l)
	case "commit":
		subscription := d.subscriptions.must(l.Of)
		return object{"position": subscription.Position()}, subscription.Commit(ctx)
	case "work":
		return d.work(ctx, l)
	case "warnings":
		return object{"count": d.warnings.count(l.Containing)}, nil
	case "stop", "cancel":
		if subscription, ok := d.subscriptions.get(l.Of); ok && l.Do == "stop" {
			return nil, subscription.Close()
		}
		if cancel, ok := d.running.get(l.Of); ok {
			cancel()
		}
		return nil, nil
	default:
		return nil, fmt.Errorf("there is no command %s", l.Do)
	}
}

func (d *driver) save(ctx context.Context, l line) (object, error) {
	var options []tidemark.SaveOption
	for _, written := range l.Observe {
		options = append(options, tidemark.Observe(written.observation()))
	}
	if l.Tracking != nil {
		options = append(options, tidemark.Tracking(l.Tracking.Source, l.Tracking.Position))
	}
	if l.Key != nil {
		options = append(options, tidemark.IdempotencyKey(*l.Key))
	}
	if l.TimeoutMs > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, ms(l.TimeoutMs))
		defer cancel()
	}
	written, err := d.clients.must(l.Client).Save(ctx, l.Boundary, newEvents(l.Events), options...)
	return shownWritten(&written), err
}

func (d *driver) read(ctx context.Context, l line) (object, error) {
	var position tidemark.Position
	var nodeID uint64
	options := []tidemark.ReadOption{l.Consistency.Consistency, tidemark.ContextPosition(&position), tidemark.NodeID(&nodeID)}
	if l.From != nil {
		options = append(options, tidemark.From(*l.From))
	}
	if l.Count > 0 {
		options = append(options, tidemark.Limit(l.Count))
	}
	if l.Descending {
		options = append(options, tidemark.Descending())
	}
	var events []*tidemark.Event
	for event, err := range d.clients.must(l.Client).Read(ctx, l.Boundary, l.Query.Query, options...) {
		if err != nil {
			return nil, err
		}
		if events = append(events, event); len(events) == 1 {
			select {
			case <-time.After(ms(l.PauseMs)):
			case <-ctx.Done():
			}
		}
	}
	return object{"events": shownEvents(events), "context_position": position, "node_id": strconv.FormatUint(nodeID, 10)}, nil
}

func (d *driver) decide(ctx context.Context, l line) (object, error) {
	var facts tidemark.FactList
	for _, one := range l.Facts {
		if one.Latest {
			facts = append(facts, tidemark.Latest(one.Query.Query))
		} else {
			facts = append(facts, one.Query.Query)
		}
	}
	var options []tidemark.DecideOption
	if l.Key != nil {
		options = append(options, tidemark.IdempotencyKey(*l.Key))
	}
	if l.Fingerprint != nil {
		options = append(options, tidemark.Fingerprint(*l.Fingerprint))
	}
	if l.AttemptsMax != nil {
		options = append(options, tidemark.MaxAttempts(*l.AttemptsMax))
	}
	if l.Optimistic {
		options = append(options, tidemark.Optimistic())
	}
	if l.EventsMax != nil {
		options = append(options, tidemark.MaxEvents(*l.EventsMax))
	}
	decide := func(seen *tidemark.DecisionContext) ([]tidemark.NewEvent, error) {
		if l.Events != nil {
			return newEvents(l.Events), nil
		}
		var found [][]object
		for _, one := range seen.Found {
			found = append(found, shownEvents(one.Events))
		}
		answer, err := d.ask(ctx, l.ID, object{"attempt": seen.Attempt, "seen": found, "events": shownEvents(seen.Events)})
		if answer.Refuse != nil {
			err = refusal(*answer.Refuse)
		}
		return newEvents(answer.Events), err
	}
	decided, err := d.clients.must(l.Client).Decide(ctx, l.Boundary, facts, decide, options...)
	result := shownWritten(decided.Written)
	result["attempts"] = decided.Attempts
	return result, err
}

func (d *driver) next(ctx context.Context, l line) (object, error) {
	ctx, cancel := context.WithTimeout(ctx, ms(l.TimeoutMs))
	defer cancel()
	items := []object{}
	for len(items) < l.Count {
		switch item, err := d.subscriptions.must(l.Of).Receive(ctx); {
		case err == context.DeadlineExceeded:
			return object{"items": items}, nil
		case err != nil:
			return nil, err
		case item.Event == nil:
			items = append(items, object{"caught_up": item.Position})
		default:
			items = append(items, object{"event": shownEvent(item.Event)})
		}
	}
	return object{"items": items}, nil
}

func (d *driver) work(ctx context.Context, l line) (object, error) {
	options := tidemark.WorkerOptions{Create: l.Create.group(), ChangeQuery: l.ChangeQuery, Concurrency: l.Concurrency, Grace: ms(l.GraceMs)}
	s, err := d.clients.must(l.Client).Worker(l.Boundary, l.Group, options).Run(ctx, func(ctx context.Context, work tidemark.Work) error {
		answer, err := d.ask(ctx, l.ID, object{"attempt": work.Attempt, "event": shownEvent(work.Event)})
		if answer.Fail != nil {
			err = errors.New(*answer.Fail)
		}
		switch {
		case answer.Park != nil:
			return tidemark.Park(errors.New(*answer.Park))
		case answer.RetryAfterMs != nil:
			return tidemark.RetryAfter(ms(*answer.RetryAfterMs), err)
		default:
			return err
		}
	})
	return object{"acked": s.Acked, "failed": s.Failed, "parked": s.Parked, "given_back": s.GivenBack, "unconfirmed": s.Unconfirmed}, err
}
