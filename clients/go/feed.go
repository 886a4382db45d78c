package tidemark

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	v1 "tidemark/v1"
)

const (
	incarnationHeader   = "tidemark-incarnation"
	previousEpochHeader = "tidemark-previous-epoch"
	heartbeatInterval   = 5 * time.Second
)

// A feed receives the messages of a subscription, over as many streams as that takes.
type feed struct {
	client   *Client
	boundary string
	options  SubscribeOptions
	// reportsPosition lets the lag count from the committed position.
	reportsPosition bool

	mu     sync.Mutex
	stream *stream
	// position is where the next stream resumes. The subscription asks for an update only when it has used up the last.
	position  *Position
	lastEvent Position  // The last event that has arrived, or else the start.
	attempts  *attempts // Nil while nothing is wrong: a healthy subscription has no time limit.
	startedAt time.Time // Of the open stream.
	origin    origin    // Of the latest stream that has started.
	epoch     uint64
}

// An origin names the log that a subscription follows.
type origin struct {
	// incarnation ends the subscription if the boundary is deleted and created again during a break.
	incarnation string
	pin         pin
}

func (o origin) headers() []string {
	if o.incarnation == "" {
		return nil
	}
	return []string{incarnationHeader, o.incarnation}
}

// An update is one message of a node, or the error that has ended the attempts.
type update struct {
	events     []*Event
	hasMore    bool // As in [v1.EventBatch].
	isCaughtUp bool
	position   *Position // After this message. Nil if none is known yet.
	origin     origin
	err        error
}

func newFeed(client *Client, boundary string, options SubscribeOptions) *feed {
	if options.After != nil {
		options.After = new(*options.After)
	}
	return &feed{client: client, boundary: boundary, options: options}
}

func (f *feed) next(ctx context.Context) update {
	f.mu.Lock()
	defer f.mu.Unlock()
	for {
		n := f.client.topology.preferred.Load()
		if f.stream != nil {
			n = f.stream.node
		}
		var response v1.CatchUpSubscribeToEventsResponse
		err := f.receive(ctx, n, &response)
		if err == nil {
			n.succeeded()
			return f.take(&response)
		}
		f.closeStream()
		if f.hasLostNoEvent(err) {
			f.position = new(f.lastEvent)
			continue
		}
		if f.attempts == nil || hasWorked(f.startedAt) {
			f.attempts = f.client.newAttempts(ctx)
		}
		f.startedAt = time.Time{}
		// After a break, the name is free when the lease of the former node has ended.
		if refusal, ok := asFailure(err); ok && f.hasStarted() && isNameTaken(refusal.err.Reason) {
			err = &failure{lost, refusal.err}
		}
		if err := f.attempts.failed(ctx, n, err); err != nil {
			f.attempts = nil
			return update{err: err}
		}
	}
}

// hasLostNoEvent reports whether a restore has lost only what heartbeats have passed.
func (f *feed) hasLostNoEvent(err error) bool {
	refusal, ok := asFailure(err)
	if !ok || f.position == nil || *f.position == f.lastEvent {
		return false
	}
	survived := refusal.err.Detail.GetHistoryLost().GetLastPosition()
	return survived != nil && f.lastEvent.Compare(PositionFromProto(survived)) <= 0
}

func (f *feed) hasStarted() bool { return f.origin.pin.cluster != nil }

func isNameTaken(reason v1.Reason) bool {
	return reason == v1.Reason_SUBSCRIBER_BUSY || reason == v1.Reason_LEASE_LOST
}

func (f *feed) receive(ctx context.Context, n *node, response *v1.CatchUpSubscribeToEventsResponse) error {
	if f.stream != nil {
		return f.stream.receive(response, 3*heartbeatInterval)
	}
	query, err := f.options.Query.optionalProto()
	if err != nil {
		return err
	}
	deadline, err := cmp.Or(f.attempts, f.client.newAttempts(ctx)).nextDeadline(ctx)
	if err != nil {
		return err
	}
	request := &v1.CatchUpSubscribeToEventsRequest{
		Boundary:        f.boundary,
		Query:           query,
		AfterPosition:   optionalPosition(cmp.Or(f.position, f.options.After)),
		SubscriberName:  f.options.Name,
		Resume:          f.options.Resume && f.position == nil,
		Consistency:     f.options.Consistency.proto(),
		HeartbeatMs:     uint32(milliseconds(heartbeatInterval)),
		ReportsPosition: f.reportsPosition,
	}
	c := call{method: v1.Subscriptions_CatchUpSubscribeToEvents_FullMethodName, headers: f.origin.headers()}
	// In another cluster, that epoch may be another subscriber's.
	if f.origin.pin.cluster == f.client.identity.current().cluster {
		c.headers = append(c.headers, previousEpochHeader, strconv.FormatUint(f.epoch, 10))
	}
	if f.stream, err = n.openStream(ctx, deadline, serverStreaming, c, request); err != nil {
		return err
	}
	return f.stream.receive(response, time.Until(deadline))
}

func (f *feed) take(response *v1.CatchUpSubscribeToEventsResponse) (u update) {
	var position *v1.Position
	switch item := response.Item.(type) {
	case *v1.CatchUpSubscribeToEventsResponse_Started:
		headers, _ := f.stream.Header()
		f.origin = origin{cmp.Or(f.origin.incarnation, strings.Join(headers.Get(incarnationHeader), "")), f.stream.pin}
		f.epoch, f.startedAt = item.Started.Epoch, time.Now()
		// The start holds, even if the stored position or the latest event changes before a break.
		if f.position == nil && item.Started.AfterPosition != nil {
			position = item.Started.AfterPosition
			f.lastEvent = PositionFromProto(position)
		}
	case *v1.CatchUpSubscribeToEventsResponse_Events:
		u.events, u.hasMore = eventsFromProto(item.Events.Events), item.Events.GetHasMore()
		if count := len(u.events); count > 0 {
			position = item.Events.Events[count-1].Position
			f.lastEvent = PositionFromProto(position)
		}
	case *v1.CatchUpSubscribeToEventsResponse_CaughtUp:
		position = item.CaughtUp.Position
		u.isCaughtUp = position != nil
	case *v1.CatchUpSubscribeToEventsResponse_Heartbeat:
		position = item.Heartbeat.Position
	}
	if response.GetStarted() == nil {
		f.attempts = nil
	}
	if position != nil {
		f.position = new(PositionFromProto(position))
	}
	u.position, u.origin = f.position, f.origin
	return u
}

// close waits for a call of next, whose context must have ended.
func (f *feed) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closeStream()
}

func (f *feed) closeStream() {
	if f.stream != nil {
		f.stream.close()
		f.stream = nil
	}
}
