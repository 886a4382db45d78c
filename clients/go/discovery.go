package tidemark

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	v1 "tidemark/v1"
)

const (
	probeTimeout = time.Second
	// For the response of a node that waits for an election.
	successorTimeout = 1500 * time.Millisecond
	// However many calls fail, the nodes are asked at most this often.
	refreshPause = 200 * time.Millisecond
)

// A probe is what one node has said about its cluster, or why it has not.
type probe struct {
	node    *node
	info    *v1.GetClusterInfoResponse
	failure *failure
}

func ask(ctx context.Context, n *node) probe {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	info, err := n.clusterInfo(ctx)
	f, isFailure := asFailure(err)
	if err != nil && !isFailure {
		f = broken(notSent, err.Error())
	}
	return probe{n, info, f}
}

// isReplaced reports whether the node at this address has led, and another node names a later leader.
func (t *topology) isReplaced(ctx context.Context, address string) bool {
	t.mu.Lock()
	leader := t.leader
	others := slices.DeleteFunc(slices.Clone(t.nodes), func(n *node) bool { return n.address == address })
	t.mu.Unlock()
	if leader.address != address || len(others) == 0 {
		return false
	}
	witness := others[max(slices.IndexFunc(others, func(n *node) bool { return !n.isAvoided() }), 0)]
	ctx, cancel := context.WithTimeout(ctx, successorTimeout)
	defer cancel()
	question := call{method: v1.Cluster_GetClusterInfo_FullMethodName, headers: []string{"tidemark-silent-leader", strconv.FormatUint(leader.id, 10)}}
	var info v1.GetClusterInfoResponse
	err := witness.unary(ctx, question, &v1.GetClusterInfoRequest{}, &info)
	return err == nil && info.Term > leader.term && info.LeaderId != 0 && info.LeaderId != leader.id
}

// keepFresh runs until the client is closed. Without discovery it only looks for a move to another cluster.
func (t *topology) keepFresh() {
	ctx := t.client.lifetime
	for isSettled := !t.discovers; ; {
		for isSettled && t.staysQuiet() && t.confirm(ctx) {
		}
		if ctx.Err() != nil {
			return
		}
		select {
		case <-t.refreshWanted:
		default:
		}
		began := time.Now()
		isSettled, _ = t.refresh(ctx)
		isSettled = isSettled || !t.discovers
		t.client.sleep(ctx, refreshPause-time.Since(began))
	}
}

func (t *topology) staysQuiet() bool {
	var due <-chan time.Time
	if t.discovers {
		due = time.After(t.client.options.RefreshInterval)
	}
	select {
	case <-due:
		return true
	case <-t.refreshWanted:
	case <-t.client.lifetime.Done():
	}
	return false
}

// confirm is enough while nothing is wrong: it reports whether the preferred node says that it leads.
func (t *topology) confirm(ctx context.Context) bool {
	p := ask(ctx, t.preferred.Load())
	t.mu.Lock()
	defer t.mu.Unlock()
	// If it knows a nonce that the pin lacks, a configured address must be asked.
	return p.failure == nil && p.info.GetClusterIdentity() == t.client.identity.current().text &&
		p.info.LeaderId == p.info.NodeId && t.adopt([]probe{p})
}

// refresh asks all nodes about the cluster. If no node of the pinned cluster responds, it returns why.
func (t *topology) refresh(ctx context.Context) (isSettled bool, why *APIError) {
	for {
		t.mu.Lock()
		nodes, asked := slices.Clone(t.nodes), t.client.identity.current()
		t.mu.Unlock()
		probes := make([]probe, len(nodes))
		var group sync.WaitGroup
		for i, n := range nodes {
			group.Go(func() { probes[i] = ask(ctx, n) })
		}
		group.Wait()

		t.mu.Lock()
		hasMoved := func() bool { return t.client.identity.current().cluster != asked.cluster }
		if !hasMoved() {
			isSettled, why = t.evaluate(probes, ctx.Err() != nil)
		}
		askAgain := hasMoved()
		t.mu.Unlock()
		if !askAgain {
			return isSettled, why
		}
	}
}

// evaluate draws the conclusions from one round of probes. The mutex must be held.
func (t *topology) evaluate(probes []probe, wasCutShort bool) (isSettled bool, why *APIError) {
	var responses, foreignSeeds []probe
	var problems []string
	for _, p := range probes {
		if p.failure == nil {
			p.node.succeeded()
			delete(t.neighbours, p.node)
			responses = append(responses, p)
			continue
		}
		err := p.failure.err
		t.learnOfRefusal(p.node, err)
		// A caller that is refused gains nothing by asking again soon.
		isSettled = isSettled || isAboutCaller(err.Reason)
		isForeign := err.Reason == v1.Reason_OTHER_CLUSTER
		if isForeign && p.node.isConfigured {
			foreignSeeds = append(foreignSeeds, p)
		}
		if isForeign || p.failure.outcome != refused {
			problems = append(problems, p.node.address+": "+err.Message)
			if !wasCutShort {
				p.node.failed()
			}
		}
	}
	if len(responses) > 0 {
		for _, p := range foreignSeeds {
			t.neighbours[p.node] = true
		}
		return t.discovers && t.adopt(responses), nil
	}
	if len(problems) < len(probes) {
		return isSettled, nil
	}
	if t.client.identity.isStrict && len(foreignSeeds) == len(t.seeds) {
		return false, foreignSeeds[0].failure.err
	}
	// Another round may have discovered members meanwhile.
	wasNotAsked := func(n *node) bool { return !slices.ContainsFunc(probes, func(p probe) bool { return p.node == n }) }
	if !wasCutShort && !slices.ContainsFunc(t.nodes, wasNotAsked) {
		t.moveIfReplaced(foreignSeeds)
	}
	return false, &APIError{Code: codes.Unavailable, Message: strings.Join(problems, "; ")}
}

// moveIfReplaced follows a round in which no node of the pinned cluster has responded. The mutex must be held.
func (t *topology) moveIfReplaced(foreignSeeds []probe) {
	// Members that have not applied the nonce yet report less.
	var reported string
	for _, p := range foreignSeeds {
		if one := foreignIdentity(p.failure.err); len(one) > len(reported) {
			reported = one
		}
	}
	objects := func(p probe) bool {
		isNeighbour := t.neighbours[p.node] && len(foreignSeeds) < len(t.seeds)
		return isNeighbour || !strings.HasPrefix(reported, foreignIdentity(p.failure.err))
	}
	pinned := t.client.identity.current().text
	if t.client.identity.isStrict || reported == "" || strings.HasPrefix(reported, pinned) || slices.ContainsFunc(foreignSeeds, objects) {
		return
	}
	// A node that is only slow keeps its connection.
	if slices.ContainsFunc(t.nodes, (*node).isConnected) {
		return
	}

	t.client.options.Logger.Warn("tidemark: the configured addresses now lead to another cluster, and the client continues there",
		"cluster", reported, "former", pinned)
	t.client.identity.move(reported)
	for _, n := range slices.Concat(t.nodes, t.retired) {
		if !n.isConfigured {
			n.close()
		}
	}
	t.nodes, t.retired = slices.Clone(t.seeds), nil
	for _, p := range foreignSeeds {
		p.node.succeeded()
	}
	t.prefer(foreignSeeds[0].node)
}
