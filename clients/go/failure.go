package tidemark

import (
	"cmp"
	"errors"
	"io"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	v1 "tidemark/v1"
)

// A failure is why one attempt at one node gave no response. It never leaves the client. Any other error of an attempt
// is final.
type failure struct {
	outcome outcome
	err     *APIError
}

type outcome int

const (
	notSent outcome = iota
	lost            // The request went out, and no response came back.
	refused
)

func (f *failure) Error() string { return f.err.Error() }

func asFailure(err error) (*failure, bool) { return errors.AsType[*failure](err) }

func noResponse(outcome outcome) *failure {
	return &failure{outcome, &APIError{Code: codes.DeadlineExceeded, Message: "the node did not respond in time"}}
}

func broken(outcome outcome, why string) *failure {
	return &failure{outcome, &APIError{Code: codes.Unavailable, Message: why}}
}

// grpcFailure classifies the error of a gRPC call.
func grpcFailure(err error) *failure {
	if err == io.EOF {
		// The streams of the API end only after a message that says so, or with an error.
		return broken(lost, "the node has ended the call without a reason")
	}
	s := status.Convert(err)
	for _, detail := range s.Details() {
		if typed, ok := detail.(*v1.Error); ok {
			return failureOf(apiError(typed))
		}
	}
	if s.Code() == codes.ResourceExhausted && strings.Contains(s.Message(), "received message larger than max") {
		// Another attempt would get the same response.
		advice := "; to receive larger responses, raise MaxMessageBytes in the options of the client"
		return &failure{refused, &APIError{Code: codes.OutOfRange, Message: s.Message() + advice}}
	}
	return failureOf(&APIError{Code: s.Code(), Message: cmp.Or(s.Message(), s.Code().String())})
}

func failureOf(err *APIError) *failure {
	// For a reason that only a newer node knows, the code decides.
	if _, isKnown := v1.Reason_name[int32(err.Reason)]; !isKnown || err.Reason == v1.Reason_REASON_UNSPECIFIED {
		switch err.Code {
		case codes.Canceled, codes.Unknown, codes.DeadlineExceeded, codes.ResourceExhausted, codes.Aborted,
			codes.Internal, codes.Unavailable:
			return &failure{lost, err}
		}
	}
	return &failure{refused, err}
}

// beforeSending is what the failure of a preparatory call, such as a login, means for the call that waited for it.
func (f *failure) beforeSending() *failure {
	if f.outcome == lost {
		return &failure{notSent, f.err}
	}
	return f
}

// A rule says what follows from a failure. clients/conformance/attempts.json has the whole table.
type rule struct {
	again        again
	move         move
	mayBeWritten bool
}

type again int

const (
	never again = iota
	atOnce
	afterPause
	ifMaybeWritten // Waiting frees no space, but only another attempt can show what became of an earlier one.
)

type move int

const (
	stay move = iota
	stayAndRefresh
	followHint
	nextNode
	avoidNode
)

func (f *failure) rule() rule {
	switch {
	case f.outcome == notSent:
		return rule{again: atOnce, move: avoidNode}
	case f.outcome == refused:
		return ruleOfRefusal(f.err)
	case f.err.Code == codes.ResourceExhausted:
		return rule{again: afterPause, mayBeWritten: true}
	default:
		return rule{again: atOnce, move: avoidNode, mayBeWritten: true}
	}
}

func ruleOfRefusal(err *APIError) rule {
	switch err.Reason {
	case v1.Reason_NOT_LEADER:
		return rule{again: atOnce, move: followHint}
	case v1.Reason_STOPPING, v1.Reason_OTHER_CLUSTER:
		return rule{again: atOnce, move: avoidNode}
	case v1.Reason_RECOVERING:
		return rule{again: afterPause, move: avoidNode}
	case v1.Reason_NO_QUORUM, v1.Reason_NOT_CAUGHT_UP, v1.Reason_BOUNDARY_NOT_INSTALLED:
		return rule{again: afterPause, move: nextNode}
	case v1.Reason_BOUNDARY_PROVISIONING, v1.Reason_DEADLINE_EXCEEDED:
		return rule{again: afterPause}
	case v1.Reason_OUTCOME_UNKNOWN:
		if err.Detail.GetOutcomeUnknown().GetCause() == v1.UnknownCause_UNKNOWN_CAUSE_STOPPING {
			return rule{again: atOnce, move: avoidNode, mayBeWritten: true}
		}
		// This node responds and forwards. The next one may be the leader that it has lost.
		return rule{again: atOnce, move: stayAndRefresh, mayBeWritten: true}
	}
	if exceeded := err.Detail.GetLimitExceeded(); exceeded.GetKind() == v1.LimitKind_LIMIT_KIND_QUEUE {
		switch exceeded.Limit {
		case "min_free_bytes", "quota.stored_bytes":
			return rule{again: ifMaybeWritten}
		case "connections":
			return rule{again: afterPause, move: avoidNode}
		}
		return rule{again: afterPause}
	}
	if outdated := err.Detail.GetMemberOutdated(); outdated != nil && outdated.FeatureLevel == 0 {
		return rule{again: afterPause}
	}
	return rule{again: never}
}
