package tidemark

import (
	"context"
	"time"

	v1 "tidemark/v1"
)

const (
	// A node that has been silent for this long is pinged. A ping of HTTP/2 would not show that the node itself works.
	maxSilence  = 500 * time.Millisecond
	pingTimeout = 1500 * time.Millisecond
	// A timeout that is late by this much shows that the process was busy, and may not have read the response.
	maxLateness = 500 * time.Millisecond
	// How often the silence is measured.
	watchInterval = 100 * time.Millisecond
)

// watch drops a link whose node has fallen silent. It runs while the link has calls.
func (p *pool) watch(l *link) {
	lifetime := p.client.lifetime
	heard, heardAt := l.heard.Load(), time.Now()
	for isSecondTry := false; ; {
		p.client.sleep(lifetime, watchInterval)
		if !p.keepsWatching(l) {
			return
		}
		if now := l.heard.Load(); now != heard {
			heard, heardAt, isSecondTry = now, time.Now(), false
		}
		if time.Since(heardAt) < maxSilence {
			continue
		}
		askedAt := time.Now()
		p.ping(l)
		switch {
		case l.heard.Load() != heard:
		case time.Since(askedAt) > pingTimeout+maxLateness && !isSecondTry:
			isSecondTry = true
		default:
			p.client.options.Logger.Debug("tidemark: closing the connection to a silent node", "node", p.address)
			l.drop()
			return
		}
	}
}

func (p *pool) keepsWatching(l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.isWatched = l.calls > 0 && !p.isClosed
	return l.isWatched
}

func (p *pool) canPing(l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return l.isReady() && int64(l.calls) < int64(l.maxStreams.Load())
}

// ping counts any response of the node as heard on the silent link.
func (p *pool) ping(silent *link) {
	ctx, cancel := context.WithTimeout(p.client.lifetime, pingTimeout)
	defer cancel()
	send := func(r route) error {
		return r.link.invoke(r.outgoing(ctx), v1.EventStore_Ping_FullMethodName, &v1.PingRequest{}, &v1.PingResponse{})
	}
	authorization := p.client.authorizer.latest()
	if p.canPing(silent) && (send(route{silent, authorization, p.client.identity.current()}) == nil || p.canPing(silent)) {
		return
	}
	// A link that is full, or that the peer drains, cannot carry a ping. That says nothing about its node.
	other, err := p.acquire(ctx, authorization, false, pingTimeout)
	if err == nil {
		err = send(other)
		p.release(other.link)
	}
	if f, failed := asFailure(err); !failed || f.outcome == refused {
		silent.heard.Add(1)
	}
}
