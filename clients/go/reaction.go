package tidemark

import (
	"context"
	"crypto/sha256"
	"fmt"
	"sync"
)

// workerKey finds the *handling in the context of a handler.
type workerKey struct{}

// A handling is one call of a handler.
type handling struct {
	*Worker
	// reactions are those whose key has a result, by boundary and step. Another one would pass for a repeat.
	reactions sync.Map
}

// Key returns an idempotency key that is the same for every delivery of the event to its group. A handler that appends
// several times names each step; otherwise step may be empty.
//
// The context must derive from that of the handler. Otherwise the key is empty, which [IdempotencyKey] refuses.
func (w Work) Key(ctx context.Context, step string) string {
	worker, ok := ctx.Value(workerKey{}).(*handling)
	if !ok {
		return ""
	}
	hash := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%s\x00%s", worker.boundary, worker.group, w.Event.Position, step))
	return fmt.Sprintf("reaction:%x", hash[:16])
}

// Reaction returns a handler that executes the command for each event in this boundary, with [Work.Key] and within
// [CausedBy]. For the zero Command it does nothing. Errors of react and of the command are those of the handler.
//
// An event that is delivered again takes effect once, as long as the boundary keeps the key: 24 hours by default.
func (c *Client) Reaction(boundary string, react func(ctx context.Context, event *Event) (Command, error)) Handler {
	return c.ReactionStep(boundary, "", react)
}

// ReactionStep is [Client.Reaction] for a handler that runs several reactions to one event in one boundary. Each needs its own
// step, or else the second fails.
func (c *Client) ReactionStep(boundary, step string, react func(ctx context.Context, event *Event) (Command, error)) Handler {
	return func(ctx context.Context, work Work) error {
		worker, ok := ctx.Value(workerKey{}).(*handling)
		if !ok {
			return invalidf("a reaction needs the context that a worker gives its handler: pass the reaction to Worker.Run")
		}
		ctx = WithRequestContext(ctx, CausedBy(worker.boundary, work.Event))
		command, err := react(ctx, work.Event)
		if err != nil || command.state == nil {
			return err
		}
		decided, err := c.Execute(ctx, boundary, command, IdempotencyKey(work.Key(ctx, step)))
		if err != nil || decided.Written == nil {
			return err
		}
		if owner, _ := worker.reactions.LoadOrStore([2]string{boundary, step}, &react); owner != &react {
			return invalidf("two reactions to one event have the step %q in %s: give the second its own with ReactionStep", step, boundary)
		}
		return nil
	}
}

// handlerContext hides the request context in which the worker was started.
func (w *Worker) handlerContext(ctx context.Context, event *Event) context.Context {
	var rc RequestContext
	if w.options.PassContext {
		rc = CausedBy(w.boundary, event)
	}
	return context.WithValue(context.WithValue(ctx, workerKey{}, &handling{Worker: w}), requestContextKey{}, rc)
}
