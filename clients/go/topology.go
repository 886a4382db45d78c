package tidemark

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	v1 "tidemark/v1"
)

const maxNodes = 64

// A topology tracks the members of the cluster, and chooses the node for the next call.
//
// The preferred node is the leader as far as known. Nodes forward, so a wrong guess costs time and never correctness.
type topology struct {
	client    *Client
	discovers bool
	// The seeds stay, in case the members cannot be reached at the addresses that they advertise.
	seeds         []*node
	preferred     atomic.Pointer[node]
	refreshWanted signal

	mu      sync.Mutex
	nodes   []*node
	retired []*node // Former members, whose streams may still be open.
	// neighbours are the seeds that led to another cluster while the pinned one was responding.
	neighbours map[*node]bool
	leader     leadership
}

// A leadership is the latest one that the nodes have named.
type leadership struct {
	address  string
	id, term uint64
}

func newTopology(client *Client, seeds []endpoint) *topology {
	t := &topology{
		client:        client,
		discovers:     !client.options.DisableDiscovery && !client.options.Credentials.isOfOneNode(),
		refreshWanted: newSignal(),
		neighbours:    map[*node]bool{},
	}
	for _, seed := range seeds {
		t.seeds = append(t.seeds, newNode(client, seed))
	}
	t.nodes = slices.Clone(t.seeds)
	t.preferred.Store(t.seeds[0])
	return t
}

func (t *topology) learnFrom(n *node, f *failure) {
	t.learnOfRefusal(n, f.err)
	move := f.rule().move
	if move == stay {
		return
	}
	if t.discovers || f.err.Reason == v1.Reason_OTHER_CLUSTER {
		t.refreshWanted.notify()
	}
	if move == avoidNode {
		n.failed()
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if move == followHint {
		if named := t.nodeAt(f.err.Detail.GetLeaderHint().GetAddress()); named != nil && named != n && !named.isAvoided() {
			t.prefer(named)
			return
		}
	}
	if move == stayAndRefresh || n != t.preferred.Load() {
		return
	}
	index := slices.Index(t.nodes, n)
	if others := slices.Concat(t.nodes[index+1:], t.nodes[:max(index, 0)]); len(others) > 0 {
		usable := slices.IndexFunc(others, func(other *node) bool { return !other.isAvoided() })
		t.prefer(others[max(usable, 0)])
	}
}

func (t *topology) learnOfRefusal(n *node, err *APIError) {
	if err.Reason == v1.Reason_UNAUTHENTICATED {
		t.client.authorizer.expire()
		t.client.tls.expire()
	}
	n.noticeForeign(err)
}

// adopt takes over what the responses say, and reports whether the leader is preferred now. The mutex must be held.
func (t *topology) adopt(responses []probe) bool {
	newest := slices.MaxFunc(responses, func(a, b probe) int { return compareInfos(a.info, b.info) }).info
	// Where a node has responded it can be reached, whatever address it has among the members.
	members := map[uint64]*node{}
	for _, response := range slices.Backward(responses) {
		members[response.info.NodeId] = response.node
	}
	for _, member := range newest.Members {
		if members[member.NodeId] == nil {
			members[member.NodeId] = t.nodeAt(member.ClientAddress)
		}
	}
	var nodes []*node
	for _, id := range slices.Sorted(maps.Keys(members)) {
		nodes = appendNew(nodes, members[id])
	}
	nodes = appendNew(nodes, t.seeds...)
	t.retired = slices.DeleteFunc(append(t.retired, t.nodes...), func(n *node) bool { return slices.Contains(nodes, n) })
	t.nodes = nodes
	for ; len(t.retired) > maxNodes; t.retired = t.retired[1:] {
		t.retired[0].close()
	}

	leader := members[newest.LeaderId]
	if leader != nil {
		t.leader = leadership{leader.address, newest.LeaderId, newest.Term}
	}
	if leader != nil && !leader.isAvoided() {
		t.prefer(leader)
		return true
	}
	if !slices.Contains(nodes, t.preferred.Load()) {
		t.prefer(nodes[0])
	}
	return false
}

func appendNew(nodes []*node, more ...*node) []*node {
	for _, n := range more {
		if n != nil && !slices.Contains(nodes, n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// compareInfos puts the highest term last, and of its responses the leader's own.
func compareInfos(a, b *v1.GetClusterInfoResponse) int {
	leads := func(info *v1.GetClusterInfoResponse) int {
		if info.NodeId == info.LeaderId {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.LeaderId, b.LeaderId), leads(a)-leads(b))
}

// nodeAt returns the known node with this address, a new one if the client may learn it, or nil. The mutex must be held.
func (t *topology) nodeAt(address string) *node {
	if index := slices.IndexFunc(t.nodes, func(n *node) bool { return n.address == address }); index >= 0 {
		return t.nodes[index]
	}
	e, err := t.client.parseEndpoint(address)
	if err != nil || !t.discovers || len(t.nodes) >= maxNodes || t.client.lifetime.Err() != nil {
		return nil
	}
	n := newNode(t.client, e)
	t.nodes = append(t.nodes, n)
	return n
}

func (t *topology) prefer(n *node) {
	if former := t.preferred.Swap(n); former != n {
		t.client.options.Logger.Debug("tidemark: turning to another node", "from", former.address, "to", n.address)
	}
}

func (t *topology) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range slices.Concat(t.nodes, t.retired) {
		n.close()
	}
}
