package tidemark

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	v1 "tidemark/v1"
)

// A checkpoint is stored as "POSITION INCARNATION@CLUSTER POSITION APPLIED QUERY BOUNDARY", in all clients (ADR 038).
// Earlier clients write only the first two parts, and may keep the others as they find them.
type checkpoint struct {
	position             Position
	incarnation, cluster string
	// applied is the last event in the read model.
	applied Position
	// query is a v1.Query in base64. Both are empty if an earlier client has written the checkpoint.
	query, boundary string
}

func parseCheckpoint(text, name string) (c checkpoint, err error) {
	if text == "" {
		return c, nil
	}
	parts := append(strings.SplitN(text, " ", 6), "")
	c.incarnation, c.cluster, _ = strings.Cut(parts[1], "@")
	c.position, err = ParsePosition(parts[0])
	if c.applied = c.position; err == nil && len(parts) > 6 {
		if c.query, c.boundary = parts[4], parts[5]; parts[2] == parts[0] {
			c.applied, err = ParsePosition(parts[3])
		}
	}
	if err != nil || c.cluster == "" {
		return c, fmt.Errorf("%w, or is damaged (%.80q): reset the projection %s", ErrOtherLog, text, name)
	}
	return c, nil
}

func (c checkpoint) String() string {
	return fmt.Sprintf("%s %s@%s %[1]s %[4]s %s %s", c.position, c.incarnation, c.cluster, c.applied, c.query, c.boundary)
}

func (c checkpoint) isEmpty() bool { return c.cluster == "" }

func encodeQuery(query *v1.Query) (string, error) {
	encoded, err := marshalRequest(query)
	return base64.StdEncoding.EncodeToString(encoded), err
}

func decodeQuery(text string) (*v1.Query, error) {
	query := &v1.Query{}
	encoded, err := base64.StdEncoding.DecodeString(text)
	return query, cmp.Or(err, proto.Unmarshal(encoded, query))
}

// A history is the log of a boundary, as the cluster has described it.
type history struct {
	boundary, incarnation, cluster string
	// cut is Nothing unless retention has removed events.
	cut       Position
	ancestors []*v1.Ancestor
}

// isSameCluster allows for an identity that has grown.
func isSameCluster(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }

func (c checkpoint) checkBoundary(boundary, name string) error {
	if c.boundary != "" && c.boundary != boundary {
		return fmt.Errorf("%w, that of the boundary %s and not of %s: give the projection %s another name, or reset it",
			ErrOtherLog, c.boundary, boundary, name)
	}
	return nil
}

// adopt returns the checkpoint from which a projection goes on in this history.
func (h history) adopt(c checkpoint, name string) (checkpoint, error) {
	if err := c.checkBoundary(h.boundary, name); err != nil {
		return c, err
	}
	at := slices.IndexFunc(h.ancestors, func(a *v1.Ancestor) bool { return isSameCluster(a.ClusterIdentity, c.cluster) })
	switch {
	case c.isEmpty():
	case c.incarnation != h.incarnation:
		return c, fmt.Errorf("%w, such as that of a deleted boundary: reset the projection %s", ErrOtherLog, name)
	case isSameCluster(c.cluster, h.cluster):
		h.cluster = max(c.cluster, h.cluster)
	case at < 0:
		return c, fmt.Errorf("%w, that of the cluster %s: connect to that cluster, or reset the projection %s", ErrOtherLog, c.cluster, name)
	default:
		last := Position{int64(h.ancestors[at].ClockMs), int64(h.ancestors[at].LastEventId)}
		hasSurvived := func(p Position) bool { return p.Commit <= last.Commit && p.Prepare <= last.Prepare }
		switch {
		case hasSurvived(c.position):
		case !hasSurvived(c.applied):
			return c, errHistoryLost(name, c.applied, last)
		case c.applied.Compare(h.cut) < 0 && h.cut.Compare(c.position) <= 0 && hasSurvived(h.cut):
			c.position = h.cut
		default:
			c.position = c.applied
		}
	}
	c.boundary, c.incarnation, c.cluster = h.boundary, h.incarnation, h.cluster
	return c, nil
}

// historyLostError is also an [ErrOtherLog], which programs have always got after a restore.
type historyLostError struct{ *APIError }

func (e historyLostError) Unwrap() []error { return []error{e.APIError, ErrOtherLog} }

func errHistoryLost(name string, applied, last Position) error {
	const text = "the projection %s has applied events up to %s, but a restore has lost those after %s: reset it"
	return historyLostError{apiError(&v1.Error{
		Code:    int32(codes.OutOfRange),
		Reason:  v1.Reason_HISTORY_LOST,
		Message: fmt.Sprintf(text, name, applied, last),
		Detail:  &v1.Error_HistoryLost{HistoryLost: &v1.HistoryLost{LastPosition: last.Proto()}},
	})}
}
