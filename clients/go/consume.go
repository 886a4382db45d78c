package tidemark

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	v1 "tidemark/v1"
)

const (
	// Three heartbeats of a node.
	maxConsumeSilence = 30 * time.Second
	maxExtendInterval = time.Hour
)

// A consumer keeps a Consume stream open for the run of a worker.
type consumer struct {
	*workerRun
	attempts   *attempts // Nil while nothing is wrong.
	hasStarted bool
	warnings   []string // Those that were logged.
}

// consume returns when a node refuses the worker, or ctx ends.
func (c *consumer) consume(ctx context.Context) error {
	for {
		deadline, err := cmp.Or(c.attempts, c.client.newAttempts(ctx)).nextDeadline(ctx)
		if _, isUnavailable := errors.AsType[*UnavailableError](err); isUnavailable && c.hasStarted {
			c.logger.Warn("tidemark: a worker waits for its cluster", "error", err)
			c.attempts = nil
			continue
		}
		if err != nil {
			return err
		}
		n := c.client.topology.preferred.Load()
		err = c.serve(ctx, n, deadline)
		// A lease is lost with its leader, and the next leader has another.
		if f, ok := asFailure(err); ok && f.err.Reason == v1.Reason_LEASE_LOST {
			err = &failure{lost, f.err}
		}
		c.attempts = cmp.Or(c.attempts, c.client.newAttempts(ctx))
		if err := c.attempts.failed(ctx, n, err); err != nil {
			return err
		}
	}
}

// serve receives from one node until that fails.
func (c *consumer) serve(ctx context.Context, n *node, deadline time.Time) error {
	open := &v1.ConsumeOpen{Boundary: c.boundary, Group: c.group, ConsumerName: c.options.Name, WorkerId: c.id}
	c.locked(func() { open.Credit = uint32(c.wanted()) })
	// If the group is gone after a start, somebody has deleted it, and it must stay so.
	if c.definition != nil && !c.hasStarted {
		open.Create, open.AfterPosition = c.definition, optionalPosition(c.options.Create.After)
		open.ChangeQuery = c.options.ChangeQuery
	}
	request := &v1.ConsumeRequest{Item: &v1.ConsumeRequest_Open{Open: open}}
	stream, err := n.openStream(ctx, deadline, bidirectional, call{method: v1.Groups_Consume_FullMethodName}, request)
	if err != nil {
		return err
	}
	defer stream.close()
	var response v1.ConsumeResponse
	if err := stream.receive(&response, time.Until(deadline)); err != nil {
		return err
	}
	group := response.GetStarted().GetGroup()
	if group == nil {
		return broken(lost, "the node has named no group")
	}
	n.succeeded()
	c.hasStarted = true
	c.warnOfDifference(response.GetStarted())
	startedAt := time.Now()

	s := newSession(group, int(open.Credit))
	c.locked(func() { c.session = s })
	defer c.locked(s.end)
	go c.send(stream, s)
	for {
		if err := stream.receive(&response, maxConsumeSilence); err != nil {
			if hasWorked(startedAt) {
				c.attempts = nil
			}
			return err
		}
		c.attempts = nil
		c.locked(func() {
			if settled := response.GetSettled(); settled != nil {
				s.answer(settled.RequestId, settled.Results)
			}
			for _, delivery := range response.GetDeliveries().GetDeliveries() {
				c.take(s, delivery)
			}
		})
	}
}

func (c *consumer) warnOfDifference(started *v1.ConsumeStarted) {
	warning := started.GetDifference()
	if warning != "" && !slices.Contains(c.warnings, warning) {
		c.warnings = append(c.warnings, warning)
		c.logger.Warn("tidemark: " + warning)
	}
}

// send has a goroutine of its own, because flow control may block it.
func (c *consumer) send(stream *stream, s *session) {
	quarterMs := min(max(s.group.GetDefinition().GetAckTimeoutMs()/4, 1), milliseconds(maxExtendInterval))
	quarter := time.Duration(quarterMs) * time.Millisecond
	ticker := time.NewTicker(quarter)
	defer ticker.Stop()
	for {
		select {
		case <-stream.ctx.Done():
			return
		case <-ticker.C:
			c.locked(func() { c.extend(s, quarter) })
		case <-s.hasWork:
			var requests []*v1.ConsumeRequest
			c.locked(func() { requests = s.takeRequests() })
			for _, request := range requests {
				if stream.SendMsg(request) != nil {
					return // serve learns why.
				}
			}
		}
	}
}
