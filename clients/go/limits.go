package tidemark

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	v1 "tidemark/v1"
)

// Up to this size, a node's refusal costs no more than asking for its limits.
const maxUncheckedBytes = 16 << 10

// saveSizes are the figures of a save that nodes limit.
type saveSizes struct {
	events, largestEvent, allEvents, observations, criteria, tags, message int
}

func sizesOf(save *v1.SaveEventsRequest, messageBytes int) *saveSizes {
	s := &saveSizes{events: len(save.Events), message: messageBytes}
	observations := slices.Clone(save.Consistency)
	for _, event := range save.Events {
		bytes := len(event.Data) + len(event.Metadata) + proto.Size(&v1.EventToSave{Attributes: event.Attributes})
		s.largestEvent = max(s.largestEvent, bytes)
		s.allEvents += bytes
		observations = append(observations, event.FireIf...)
	}
	s.observations = len(observations)
	for _, observation := range observations {
		for _, criterion := range observation.Query.Criteria {
			s.criteria++
			s.tags += len(criterion.Tags)
		}
	}
	return s
}

// exceeded never refuses what the node would accept. A limit of 0 is one that the node has not reported.
func (s *saveSizes) exceeded(limits *v1.Limits) *v1.LimitExceeded {
	// A node merges equal observations, so only the events count for certain, unless it would not read the message.
	saveBytes := s.allEvents
	if uint64(s.message) > limits.GetMaxSaveBytes()+limits.GetMaxEventBytes() {
		saveBytes = s.message
	}
	for _, size := range []*v1.LimitExceeded{
		{Limit: "max_events_per_save", Maximum: limits.GetMaxEventsPerSave(), Actual: uint64(s.events)},
		{Limit: "max_event_bytes", Maximum: limits.GetMaxEventBytes(), Actual: uint64(s.largestEvent)},
		{Limit: "max_observations", Maximum: limits.GetMaxObservations(), Actual: uint64(s.observations)},
		{Limit: "max_criteria", Maximum: limits.GetMaxCriteria(), Actual: uint64(s.criteria)},
		{Limit: "max_tags", Maximum: limits.GetMaxTags(), Actual: uint64(s.tags)},
		{Limit: "max_save_bytes", Maximum: limits.GetMaxSaveBytes(), Actual: uint64(saveBytes)},
	} {
		if size.Maximum > 0 && size.Actual > size.Maximum {
			size.Kind = v1.LimitKind_LIMIT_KIND_SIZE
			return size
		}
	}
	return nil
}

// checkLimits refuses an oversized save before it delays or ends the stream that other saves share. It first asks the
// node again, which may have been restarted with other limits.
func (n *node) checkLimits(ctx context.Context, save *preparedSave) error {
	if limits := n.limits.Load(); limits != nil && save.sizes.exceeded(limits) == nil {
		return nil
	}
	var info v1.GetServerInfoResponse
	err := n.unary(ctx, call{method: v1.EventStore_GetServerInfo_FullMethodName, bond: &save.bond}, &v1.GetServerInfoRequest{}, &info)
	switch f, isFailure := asFailure(err); {
	case isFailure && f.outcome == refused:
		return nil
	case isFailure:
		return f.beforeSending()
	case err != nil:
		return err
	}
	n.limits.Store(info.Limits)
	size := save.sizes.exceeded(info.Limits)
	if size == nil {
		return nil
	}
	return apiError(&v1.Error{
		Code:    int32(codes.InvalidArgument),
		Message: fmt.Sprintf("%s is %d, but the request has %d", size.Limit, size.Maximum, size.Actual),
		Reason:  v1.Reason_LIMIT_EXCEEDED,
		Detail:  &v1.Error_LimitExceeded{LimitExceeded: size},
	})
}
