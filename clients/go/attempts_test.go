package tidemark

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"tidemark/internal/testkit"
	v1 "tidemark/v1"
)

type attemptRow struct {
	Name, Again  string
	Code         *codes.Code
	Error        []byte
	GoesTo       string `json:"goes_to"`
	IsAvoided    bool   `json:"is_avoided"`
	MayBeWritten bool   `json:"may_be_written"`
}

func (row attemptRow) failure(t *testing.T) *failure {
	if row.Code == nil {
		return noResponse(notSent)
	}
	if row.Error == nil {
		return grpcFailure(status.Error(*row.Code, ""))
	}
	var detail v1.Error
	testkit.NoError(t, proto.Unmarshal(row.Error, &detail))
	return grpcFailure(statusOf(*row.Code, &detail))
}

// These clients make no call, so they never connect.
func TestFailuresHaveTheSameConsequencesAsInRust(t *testing.T) {
	table := testkit.Vectors[struct {
		Nodes    []string
		Attempts []attemptRow
	}](t, "attempts.json")
	if len(table.Attempts) == 0 {
		t.Fatal("the table is empty")
	}
	for _, row := range table.Attempts {
		t.Run(row.Name, func(t *testing.T) {
			client := newTestClient(t, Options{Addresses: table.Nodes, DisableDiscovery: true})
			a, asked := client.newAttempts(t.Context()), client.topology.preferred.Load()
			client.topology.learnFrom(asked, row.failure(t))
			got := row
			switch pause, err := a.nextPause(row.failure(t)); {
			case err != nil:
				got.Again = "no"
			case pause > 0:
				got.Again = "after a pause"
			default:
				got.Again = "at once"
			}
			got.GoesTo, got.IsAvoided, got.MayBeWritten = client.CurrentAddress(), !asked.avoidedUntil.IsZero(), a.mayBeWritten
			testkit.Equal(t, got, row)
		})
	}
}

func TestPausesDoubleUpToAQuarterOfASecond(t *testing.T) {
	a := newMockNode(t, nil).client(t, Options{}).newAttempts(t.Context())
	for _, longest := range []time.Duration{0, 20, 40, 80, 160, 250, 250} {
		longest *= time.Millisecond
		if pause := testkit.Must(a.nextPause(broken(lost, ""))); pause < longest/2 || pause > longest {
			t.Errorf("a pause lasts %v, want up to %v", pause, longest)
		}
	}
}

func TestWhatIsMissingAfterALostRemovalCountsAsRemoved(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{"DeleteGroup": {codes.Unavailable, refusal(v1.Reason_NOT_FOUND)}})
	groups := v1.NewGroupsClient(node.client(t, Options{}).Conn())
	testkit.Must(groups.DeleteGroup(t.Context(), &v1.DeleteGroupRequest{}))
	_, err := groups.DeleteGroup(t.Context(), &v1.DeleteGroupRequest{})
	testkit.Equal(t, ReasonOf(err), v1.Reason_NOT_FOUND)
}

func TestConnRefusesWhatItCannotRetry(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, nil)
	store := v1.NewEventStoreClient(node.client(t, Options{}).Conn())
	testkit.ErrorSays(t, testkit.ErrorOf(store.SaveEvents(t.Context(), &v1.SaveEventsRequest{})), "could write twice")
	testkit.ErrorSays(t, testkit.ErrorOf(store.ReadEvents(t.Context(), &v1.ReadEventsRequest{})), "not a unary method")
	testkit.ErrorSays(t, testkit.ErrorOf(store.GetEvents(t.Context(), &v1.GetEventsRequest{Boundary: "\xff"})), "cannot encode")
	testkit.Equal(t, len(node.requests("GetServerInfo")), 0)
}

func TestAnErasureHasNoTimeoutPerAttempt(t *testing.T) {
	t.Parallel()
	node := newMockNode(t, script{"Erase": {&v1.EraseResponse{}}})
	testkit.Must(node.client(t, Options{}).PlanErasure(t.Context(), "b", EveryEvent(), EraseOptions{}))
	if deadline, _ := node.last("Erase").stream.Context().Deadline(); time.Until(deadline) < eraseTimeout/2 {
		t.Errorf("the node had time until %v", deadline)
	}
}

func TestAnUploadGetsTheTimeOfThoseThatAreOpenBesideIt(t *testing.T) {
	client := newTestClient(t, Options{Addresses: []string{"127.0.0.1:1"}, DisableDiscovery: true})
	first, second := client.newAttempts(t.Context()), client.newAttempts(t.Context())
	first.beginUpload(320 << 10)
	second.beginUpload(96 << 10)
	for _, want := range []time.Duration{23 * time.Second, 13 * time.Second} {
		deadline, err := second.nextDeadline(t.Context())
		testkit.NoError(t, err)
		if got := time.Until(deadline); got > want || got < want-5*time.Second {
			t.Errorf("the attempt has %v, want %v", got, want)
		}
		first.endUpload()
	}
}
