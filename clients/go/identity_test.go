package tidemark

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"tidemark/internal/testkit"
	v1 "tidemark/v1"
)

var (
	clusterID = strings.Repeat("a", 32)
	original  = clusterID + "-" + strings.Repeat("1", 16)
	restored  = clusterID + "-" + strings.Repeat("2", 16)
)

// member is the script of node 1 of a cluster. If there is an address, node 2 leads there.
func member(identity string, leaderAddress ...string) script {
	info := &v1.GetClusterInfoResponse{ClusterIdentity: identity, NodeId: 1, LeaderId: 1}
	for _, address := range leaderAddress {
		info.LeaderId, info.Members = 2, []*v1.MemberInfo{{NodeId: 2, ClientAddress: address}}
	}
	return script{"GetServerInfo": {&v1.GetServerInfoResponse{ClusterIdentity: identity}}, "GetClusterInfo": {info}, saves: {written}}
}

func TestAnAdvertisedAddressOfAnotherClusterGetsNoSave(t *testing.T) {
	t.Parallel()
	var log testkit.Log
	stranger := newMockNode(t, member(restored))
	seed := newMockNode(t, member(original, stranger.address))
	client := newTestClient(t, Options{Addresses: []string{seed.address}, Logger: log.Logger()})
	testkit.NoError(t, client.waitForNode(t.Context()))
	testkit.Must(client.Save(t.Context(), "b", paid))
	testkit.Equal(t, len(stranger.keys()), 0)
	testkit.Equal(t, seed.last(saves).headers.Get("tidemark-cluster-identity"), []string{original})
	testkit.Eventually(t, "the client has warned once", func() bool { return log.Count("belongs to another cluster") == 1 })
}

func TestWithoutDiscoveryAClientFollowsARestoreButItsUnknownSaveDoesNot(t *testing.T) {
	t.Parallel()
	// The save goes out before the cluster has its nonce.
	node := newMockNode(t, member(clusterID))
	node.play(script{saves: {codes.Unavailable, refusal(v1.Reason_PERMISSION_DENIED)}})
	client := node.client(t, Options{})
	unknown := testkit.ErrorAs[*OutcomeUnknownError](t, testkit.ErrorOf(client.Save(t.Context(), "b", paid)))
	node.play(member(original))
	testkit.NoError(t, client.waitForNode(t.Context()))
	testkit.Equal(t, client.ClusterIdentity(), original)

	node.play(member(restored))
	client.topology.preferred.Load().retire()
	testkit.Must(client.Save(t.Context(), "b", paid))
	testkit.Equal(t, client.ClusterIdentity(), restored)
	testkit.Equal(t, ReasonOf(testkit.ErrorOf(unknown.Retry(t.Context()))), v1.Reason_OTHER_CLUSTER)
	testkit.Equal(t, len(node.keys()), 3)

	sameCluster := newMockNode(t, member(original))
	testkit.Must(unknown.RetryWith(t.Context(), sameCluster.client(t, Options{})))
	testkit.Equal(t, sameCluster.keys(), []string{unknown.Key})
}

func TestAKnownNeighbourDoesNotReplaceAClusterThatIsDown(t *testing.T) {
	t.Parallel()
	home, neighbour := newMockNode(t, member(original)), newMockNode(t, member(restored))
	client := home.client(t, Options{Addresses: []string{neighbour.address}})
	testkit.Must(client.Save(t.Context(), "b", paid))
	testkit.NoError(t, client.waitForNode(t.Context()))

	home.play(script{"GetServerInfo": {codes.Unavailable}})
	client.topology.seeds[0].retire()
	_, why := client.topology.refresh(t.Context())
	testkit.Equal(t, why != nil, true)
	testkit.Equal(t, client.ClusterIdentity(), original)
}
