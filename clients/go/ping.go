package tidemark

import (
	"context"
	"sync/atomic"
	"time"

	v1 "tidemark/v1"
)

const (
	// A node that has been silent for this long is pinged. A ping of HTTP/2 would not show that the node itself works.
	maxSilence  = 250 * time.Millisecond
	pingTimeout = 1750 * time.Millisecond
	// When a ping is unanswered for this long, another node is asked who leads.
	suspicion = 200 * time.Millisecond
	// A leader that has been replaced is probably gone, so its probe gets less time than a handshake.
	replacedProbeTimeout = time.Second
	// A larger request is an upload: on a slow link it may hold pings up, and outlast the timeout of an attempt.
	minUploadBytes = 64 << 10
	// Fewer bytes may be only the frames with which HTTP/2 manages itself.
	minDownloadBytes = 1 << 10
	// A timeout that is late by this much shows that the process was busy, and may not have read the response.
	maxLateness = 250 * time.Millisecond
	// How often the silence is measured.
	watchInterval = 50 * time.Millisecond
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
		received := l.received.Load()
		isReplaced := p.pingUnlessReplaced(l)
		isHeard := func() bool { return l.heard.Load() != heard || l.received.Load()-received >= minDownloadBytes }
		switch {
		case isHeard():
		case time.Since(askedAt) > pingTimeout+maxLateness && !isSecondTry:
			isSecondTry = true
		case p.isUploading(l, isReplaced) || isHeard():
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

// pingUnlessReplaced ends the ping early, and returns true, if the node has led and another node names a later leader.
func (p *pool) pingUnlessReplaced(silent *link) bool {
	ctx, cancel := context.WithTimeout(p.client.lifetime, pingTimeout)
	defer cancel()
	var isReplaced atomic.Bool
	question := time.AfterFunc(suspicion, func() {
		if p.client.topology.isReplaced(ctx, p.address) {
			isReplaced.Store(true)
			cancel()
		}
	})
	defer question.Stop()
	p.ping(ctx, silent)
	return isReplaced.Load()
}

// uploading counts a request as an upload until done is called, if it is that large.
func (p *pool) uploading(bytes int) (done func()) {
	if bytes <= minUploadBytes {
		return func() {}
	}
	p.uploads.Add(1)
	return func() { p.uploads.Add(-1) }
}

// isUploading asks the node over a new connection whether an upload is arriving on the silent one.
func (p *pool) isUploading(silent *link, isReplaced bool) bool {
	if p.uploads.Load() == 0 {
		return false
	}
	timeout := handshakeTimeout
	if isReplaced {
		timeout = replacedProbeTimeout
	}
	ctx, cancel := context.WithTimeout(p.client.lifetime, timeout)
	defer cancel()
	second, err := newLink(p.endpoint, p.client.options.MaxMessageBytes)
	if err != nil {
		return false
	}
	defer second.drop()
	ctx = route{second, p.client.authorizer.latest(), p.client.identity.current()}.outgoing(ctx, "tidemark-probe", silent.name)
	var response v1.PingResponse
	err = second.invoke(ctx, v1.EventStore_Ping_FullMethodName, &v1.PingRequest{}, &response)
	return err == nil && string(response.Payload) == "moving"
}

// ping counts any response of the node as heard on the silent link.
func (p *pool) ping(ctx context.Context, silent *link) {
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
