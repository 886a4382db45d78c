package tidemark

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	v1 "tidemark/v1"
)

const connectPause = 100 * time.Millisecond

// Client is a client of one cluster. It is safe for concurrent use, and one is enough for a whole process.
type Client struct {
	options    Options
	tls        *tlsFiles
	authorizer authorizer
	identity   *identity
	topology   *topology
	tracer     trace.Tracer
	inFlight   chan struct{} // Has one element for each save in progress.
	turns      turns
	states     states
	explained  explainedShapes

	uploadBytes atomic.Int64 // The size of all uploads that have not ended.

	lifetime context.Context
	end      context.CancelFunc
	firstUse sync.Once
}

// NewClient returns a client that connects with its first call. It fails only if the options are not valid.
func NewClient(options Options) (*Client, error) {
	options, err := options.withDefaults()
	if err != nil {
		return nil, err
	}
	c := &Client{
		options:    options,
		authorizer: authorizer{credentials: options.Credentials},
		tracer:     options.TracerProvider.Tracer("tidemark-client", trace.WithInstrumentationVersion(Version)),
		inFlight:   make(chan struct{}, options.MaxInFlight),
	}
	if c.identity, err = newIdentity(options.ClusterIdentity); err != nil {
		return nil, err
	}
	seeds, err := c.configuredEndpoints()
	if err != nil {
		return nil, err
	}
	c.topology = newTopology(c, seeds)
	c.lifetime, c.end = context.WithCancel(context.Background())
	return c, nil
}

// Connect returns a client once a node has responded. The context bounds only this call.
//
// It fails with an [*UnavailableError] after the request timeout, and at once with the reason OTHER_CLUSTER if all
// addresses lead to another cluster than that of [Options].ClusterIdentity.
func Connect(ctx context.Context, options Options) (*Client, error) {
	c, err := NewClient(options)
	if err != nil {
		return nil, err
	}
	if err := c.waitForNode(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (c *Client) waitForNode(ctx context.Context) error {
	a := c.newAttempts(ctx)
	ctx, cancel := context.WithDeadline(ctx, a.deadline)
	defer cancel()
	for {
		if _, err := a.nextDeadline(ctx); err != nil {
			return err
		}
		_, why := c.topology.refresh(ctx)
		switch {
		case why == nil:
			return nil
		case why.Reason == v1.Reason_OTHER_CLUSTER:
			return why
		case ctx.Err() == nil || a.last == nil:
			a.last = why
		}
		c.sleep(ctx, connectPause)
	}
}

// Close ends all calls, subscriptions, workers and connections at once. It may be called twice, and always returns nil.
func (c *Client) Close() error {
	c.end()
	c.topology.close()
	return nil
}

// CurrentAddress returns the host:port of the node that the next call goes to: the leader, as far as known.
func (c *Client) CurrentAddress() string { return c.topology.preferred.Load().address }

// ClusterIdentity returns the identity of the client's cluster, for the option of this name. Without that option it is
// empty until a node has responded.
func (c *Client) ClusterIdentity() string { return c.identity.current().text }

// CreateBoundary creates a boundary with the default settings, unless it exists with them, and waits until it is active
// or has failed. For other settings, call Boundaries.CreateBoundary through [Client.Conn].
func (c *Client) CreateBoundary(ctx context.Context, name string) (*v1.Boundary, error) {
	request := &v1.CreateBoundaryRequest{Definition: &v1.BoundaryDefinition{Name: name}}
	response, err := v1.NewBoundariesClient(c.Conn()).CreateBoundary(ctx, request)
	return response.GetBoundary(), err
}

// enter begins each attempt.
func (c *Client) enter() error {
	if c.lifetime.Err() != nil {
		return ErrClosed
	}
	c.firstUse.Do(func() { go c.topology.keepFresh() })
	return nil
}
