// Driver runs the commands of the conformance suite with the client's public functions.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"sync/atomic"

	"tidemark"
)

type object = map[string]any

// A line is a command or a reply. Each has some of the fields.
type line struct {
	command
	reply
	Events []writtenEvent
}

type reply struct {
	Reply              int
	Refuse, Fail, Park *string
	RetryAfterMs       *int `json:"retry_after_ms"`
}

// A registry has values by the id of their command or call.
type registry[T any] struct{ values sync.Map }

func (r *registry[T]) get(id int) (T, bool) {
	value, _ := r.values.Load(id)
	typed, ok := value.(T)
	return typed, ok
}

func (r *registry[T]) must(id int) T {
	value, ok := r.get(id)
	if !ok {
		log.Fatalf("no %T has the id %d", value, id)
	}
	return value
}

type driver struct {
	clients       registry[*tidemark.Client]
	subscriptions registry[*tidemark.Subscription]
	unknown       registry[*tidemark.OutcomeUnknownError]
	running       registry[context.CancelFunc]
	replies       registry[chan line]
	warnings      warnings
	lastCall      atomic.Int64
	output        sync.Mutex
}

func main() {
	var d driver
	d.say(object{"ready": object{"client": "go " + tidemark.Version, "protocol": 1}})
	for input := json.NewDecoder(os.Stdin); ; {
		var l line
		if err := input.Decode(&l); err == io.EOF {
			break
		} else if err != nil {
			log.Fatal(err)
		}
		if l.Do != "" {
			ctx, cancel := context.WithCancel(context.Background())
			d.running.values.Store(l.ID, cancel)
			go d.answer(ctx, l)
		} else if waiting, ok := d.replies.get(l.Reply); ok {
			waiting <- l
		}
	}
	for _, client := range d.clients.values.Range {
		client.(*tidemark.Client).Close()
	}
}

func (d *driver) say(message object) {
	d.output.Lock()
	defer d.output.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(message); err != nil {
		log.Fatal(err)
	}
}

func (d *driver) answer(ctx context.Context, l line) {
	defer d.running.values.Delete(l.ID)
	result, err := d.run(ctx, l)
	if unknown, ok := err.(*tidemark.OutcomeUnknownError); ok {
		d.unknown.values.Store(l.ID, unknown)
	}
	switch {
	case err != nil:
		d.say(object{"id": l.ID, "error": shownError(err)})
	case result == nil:
		d.say(object{"id": l.ID, "ok": object{}})
	default:
		d.say(object{"id": l.ID, "ok": result})
	}
}

// ask stands in for a function of the user.
func (d *driver) ask(ctx context.Context, of int, question object) (line, error) {
	call := int(d.lastCall.Add(1))
	answer := make(chan line, 1)
	d.replies.values.Store(call, answer)
	defer d.replies.values.Delete(call)
	question["call"], question["of"] = call, of
	d.say(question)
	select {
	case l := <-answer:
		return l, nil
	case <-ctx.Done():
		d.say(object{"cancelled": call})
		return line{}, fmt.Errorf("no reply: %w", ctx.Err())
	}
}
