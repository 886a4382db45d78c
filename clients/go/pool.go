package tidemark

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/metadata"

	v1 "tidemark/v1"
)

const (
	// As long as a node waits for a TLS handshake.
	handshakeTimeout = 5 * time.Second
	// However many calls fail, a node that is down is dialled at most this often.
	dialPause = 100 * time.Millisecond
	// A second connection without calls is closed within this time.
	spareLifetime = time.Second
)

// A pool has the connections to one node: one, and more while the node or a proxy allows no further streams on it.
type pool struct {
	endpoint
	client *Client
	// uploads counts the attempts that have one.
	uploads atomic.Int64

	mu        sync.Mutex
	links     []*link
	down      *failure
	downUntil time.Time
	sweeper   *time.Timer
	isClosed  bool
}

// linkState is the part of a link that the mutex of its pool guards.
type linkState struct {
	calls      int
	handshake  *handshake
	checkedFor pin // What the node has been found to match.
	isRetired  bool
	isWatched  bool
}

type handshake struct {
	authorization string
	done          chan struct{}
	failure       *failure
}

// A route is how a call reaches a node: over which link, as which caller, and for which cluster.
type route struct {
	link          *link
	authorization string
	pin           pin
}

// outgoing replaces the metadata of ctx, which is meant for the application's other servers.
func (r route) outgoing(ctx context.Context, headers ...string) context.Context {
	md := metadata.Pairs(headers...)
	md.Set("tidemark-link", r.link.name)
	if r.authorization != "" {
		md.Set("authorization", r.authorization)
	}
	if r.pin.text != "" {
		md.Set("tidemark-cluster-identity", r.pin.text)
	}
	return metadata.NewOutgoingContext(ctx, md)
}

// acquire reserves a stream on a link that leads to the pinned cluster. The caller must release the link.
// With isForAnybody the call may work for a caller who is refused the handshake.
func (p *pool) acquire(ctx context.Context, authorization string, isForAnybody bool, patience time.Duration) (route, error) {
	var timeout <-chan time.Time
	var unchecked *link
	for {
		r, shaking, err := p.reserve(authorization, unchecked)
		if shaking == nil {
			return r, err
		}
		if timeout == nil {
			timeout = time.After(patience)
		}
		select {
		case <-shaking.done:
		case <-timeout:
			return route{}, noResponse(notSent)
		case <-ctx.Done():
			return route{}, noResponse(notSent)
		}
		switch f := shaking.failure; {
		case f == nil:
		case isAboutCaller(f.err.Reason) && isForAnybody:
			unchecked = r.link
		case !isAboutCaller(f.err.Reason) || shaking.authorization == authorization:
			return route{}, f
		}
	}
}

// reserve returns a route with a reserved stream, or else the handshake to wait for.
func (p *pool) reserve(authorization string, unchecked *link) (route, *handshake, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.linkWithRoom()
	if err != nil {
		return route{}, nil, err
	}
	r := route{l, authorization, p.client.identity.current()}
	if l.checkedFor == r.pin || l == unchecked {
		l.calls++
		if !l.isWatched {
			l.isWatched = true
			go p.watch(l)
		}
		return r, nil, nil
	}
	if l.handshake == nil {
		l.handshake = &handshake{authorization: authorization, done: make(chan struct{})}
		go p.shakeHands(l, l.handshake)
	}
	return r, l.handshake, nil
}

func (p *pool) release(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.calls--
	if l.isRetired {
		p.prune()
	}
}

// linkWithRoom lets calls share a link that is being made, so a burst of them opens one connection after the other.
func (p *pool) linkWithRoom() (*link, error) {
	if p.isClosed {
		return nil, broken(notSent, "the connection is closed")
	}
	p.prune()
	for _, l := range p.links {
		// One stream stays free for pings.
		if !l.isRetired && (l.calls == 0 || int64(l.calls)+1 < int64(l.maxStreams.Load())) {
			return l, nil
		}
	}
	if time.Now().Before(p.downUntil) {
		return nil, p.down
	}
	l, err := newLink(p.endpoint, p.client.options.MaxMessageBytes)
	if err != nil {
		return nil, broken(notSent, err.Error())
	}
	p.links = append(p.links, l)
	if len(p.links) > 1 && p.sweeper == nil {
		p.sweeper = time.AfterFunc(spareLifetime, p.sweep)
	}
	return l, nil
}

// prune retires the links that can take no further calls, and closes them after their last one.
func (p *pool) prune() {
	config := p.tls.current()
	p.links = slices.DeleteFunc(p.links, func(l *link) bool {
		if l.handshake != nil {
			return false
		}
		l.isRetired = l.isRetired || l.tls != config || !l.isReady()
		if l.isRetired && l.calls == 0 {
			l.drop()
			return true
		}
		return false
	})
}

func (p *pool) sweep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	isSpare := false
	for _, l := range p.links {
		if isSpare && l.calls == 0 && l.handshake == nil {
			l.isRetired = true
		}
		isSpare = isSpare || !l.isRetired
	}
	p.prune()
	if len(p.links) > 1 {
		p.sweeper.Reset(spareLifetime)
	} else {
		p.sweeper = nil
	}
}

// shakeHands pins the cluster, or finds that the node belongs to another one, before anything else is sent.
func (p *pool) shakeHands(l *link, h *handshake) {
	defer close(h.done)
	ctx, cancel := context.WithTimeout(p.client.lifetime, handshakeTimeout)
	defer cancel()
	var info v1.GetServerInfoResponse
	matched, err := p.client.identity.verify(p.endpoint, &info, func(asked pin) error {
		ctx := route{l, h.authorization, asked}.outgoing(ctx)
		return l.invoke(ctx, v1.EventStore_GetServerInfo_FullMethodName, &v1.GetServerInfoRequest{}, &info)
	})

	p.mu.Lock()
	defer p.mu.Unlock()
	l.handshake, l.checkedFor = nil, matched
	if f, failed := asFailure(err); failed {
		h.failure = f.beforeSending()
		l.isRetired = l.isRetired || !isAboutCaller(f.err.Reason)
		if h.failure.outcome == notSent {
			p.down, p.downUntil = h.failure, time.Now().Add(dialPause)
		}
		p.prune()
	}
}

// isUsable reports whether new requests may go over a route that is in use.
func (p *pool) isUsable(r route) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.prune()
	return !r.link.isRetired && r.pin == p.client.identity.current()
}

// isConnected reports whether a connection that has led to the pinned cluster is still open.
func (p *pool) isConnected() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.prune()
	pinned := p.client.identity.current()
	return slices.ContainsFunc(p.links, func(l *link) bool { return !l.isRetired && l.checkedFor == pinned })
}

// retire lets the calls in progress continue, and gives new ones a new connection.
func (p *pool) retire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.links {
		l.isRetired = true
	}
	p.prune()
}

func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isClosed = true
	if p.sweeper != nil {
		p.sweeper.Stop()
	}
	for _, l := range p.links {
		l.isRetired = true
		l.drop()
	}
	p.links = nil
}
