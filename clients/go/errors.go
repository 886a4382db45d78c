package tidemark

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	v1 "tidemark/v1"
)

var (
	// ErrConflict matches every [*ConflictError].
	ErrConflict = errors.New("tidemark: a condition no longer holds")
	// ErrClosed means that the client or the subscription was closed.
	ErrClosed = errors.New("tidemark: the client or the subscription is closed")
	// ErrTooManyEvents means that more events match the facts of a decision than it may read. Nothing was written.
	ErrTooManyEvents = errors.New("tidemark: too many events match")
	// ErrOtherLog means that the checkpoint of a projection belongs to another cluster or to another boundary.
	ErrOtherLog = errors.New("tidemark: the checkpoint belongs to another log")
	// ErrSelectionChanged means that a read model was built with a selection that has other events up to its checkpoint.
	ErrSelectionChanged = errors.New("tidemark: the checkpoint belongs to another selection")
	// ErrPartialRebuild means that a reset was refused, because retention has removed events. Nothing was changed.
	ErrPartialRebuild = errors.New("tidemark: a rebuild would lack the events that retention has removed")
)

// APIError means that a node has refused the request, or that the client has found it invalid. A save was not written.
type APIError struct {
	// Code is the status code of gRPC.
	Code codes.Code
	// Reason is unspecified if the error comes from the transport.
	Reason  v1.Reason
	Message string
	// Detail has the message that belongs to the reason, for example Detail.GetLimitExceeded(). It may be nil.
	Detail *v1.Error
}

func (e *APIError) Error() string { return "tidemark: " + e.Message }

// GRPCStatus lets [status.Code] and [status.FromError] read the error.
func (e *APIError) GRPCStatus() *status.Status { return status.New(e.Code, e.Message) }

// ReasonOf returns the reason of the [*APIError] in the chain of err. Without one, the reason is unspecified.
func ReasonOf(err error) v1.Reason {
	if refusal, ok := errors.AsType[*APIError](err); ok {
		return refusal.Reason
	}
	return v1.Reason_REASON_UNSPECIFIED
}

// ConflictError means that a fact of the save has changed. Read and decide again, or let [Client.Decide] do that.
type ConflictError struct {
	*APIError
	// Observation is the index of the observation that no longer holds.
	Observation int
	// Expected is the position that was observed, and Actual that of the latest match.
	Expected, Actual Position
}

// Unwrap returns the [*APIError].
func (e *ConflictError) Unwrap() error { return e.APIError }

// Is matches [ErrConflict].
func (e *ConflictError) Is(target error) bool { return target == ErrConflict }

// UnavailableError means that no node could serve the call in time. A save was not written.
type UnavailableError struct {
	// Last is why the last attempt failed, or nil if there was no time for one.
	Last *APIError
}

func (e *UnavailableError) Error() string {
	if e.Last == nil {
		return "tidemark: the time ran out before a node was asked: check the deadline of the context, and what has used it up"
	}
	return "tidemark: no node could serve the call in time: " + e.Last.Message
}

// Is matches [context.DeadlineExceeded].
func (e *UnavailableError) Is(target error) bool { return target == context.DeadlineExceeded }

// OutcomeUnknownError means that a save may or may not have been written. [OutcomeUnknownError.Retry] finds out.
type OutcomeUnknownError struct {
	// Key is the idempotency key of the save.
	Key string
	// Cause is what ended the attempts. It is not in the error's chain, where it would claim that nothing was written.
	Cause error

	client *Client
	save   *preparedSave
}

func (e *OutcomeUnknownError) Error() string {
	return fmt.Sprintf("tidemark: the outcome of the save with the key %q is unknown; Retry of this error repeats it safely (%v)",
		e.Key, e.Cause)
}

// Is matches [context.Canceled] or [context.DeadlineExceeded] if that is the cause.
func (e *OutcomeUnknownError) Is(target error) bool {
	return (target == context.Canceled || target == context.DeadlineExceeded) && errors.Is(e.Cause, target)
}

// Retry sends the same events, conditions and key again. That returns the first result, or writes the events if their
// conditions still hold. Its errors are those of [Client.Save], and the reason OTHER_CLUSTER if the client has moved to
// another cluster. In that case the outcome in the former cluster stays unknown.
func (e *OutcomeUnknownError) Retry(ctx context.Context) (Written, error) {
	return e.RetryWith(ctx, e.client)
}

// RetryWith is like Retry, but uses another client of the same cluster.
func (e *OutcomeUnknownError) RetryWith(ctx context.Context, client *Client) (Written, error) {
	if e.save == nil {
		return Written{}, errors.New("tidemark: no client has made this error, so it has no save to repeat")
	}
	return client.retrySave(ctx, *e.save)
}

// ContendedError means that other saves changed the facts during every attempt of a decision. Nothing was written.
type ContendedError struct {
	Attempts int
	// Last is the last conflict.
	Last *ConflictError

	hasTimedOut bool
}

// Is matches [context.DeadlineExceeded] if the deadline of the context has ended the attempts.
func (e *ContendedError) Is(target error) bool {
	return e.hasTimedOut && target == context.DeadlineExceeded
}

func (e *ContendedError) Error() string {
	return fmt.Sprintf("tidemark: a condition failed in each of %d attempts: %s", e.Attempts, e.Last.Message)
}

// DecodeError means that a stored event does not fit its Go type.
type DecodeError struct {
	Position Position
	// Type is the stored type of the event.
	Type string
	Err  error
}

func (e *DecodeError) Error() string {
	return fmt.Sprintf("tidemark: cannot decode the %s at %s: %v; change its Go type, or upcast it", e.Type, e.Position, e.Err)
}

// Unwrap returns Err.
func (e *DecodeError) Unwrap() error { return e.Err }

func apiError(message *v1.Error) *APIError {
	return &APIError{Code: codes.Code(message.Code), Reason: message.Reason, Message: message.Message, Detail: message}
}

// invalidf refuses a request before it is sent, as a node would.
func invalidf(format string, args ...any) error {
	return &APIError{Code: codes.InvalidArgument, Reason: v1.Reason_INVALID_REQUEST, Message: fmt.Sprintf(format, args...)}
}

// specific returns the most specific error type for the reason.
func (e *APIError) specific() error {
	if e.Reason != v1.Reason_CONTEXT_CONFLICT {
		return e
	}
	conflict := e.Detail.GetContextConflict()
	return &ConflictError{
		APIError:    e,
		Observation: int(conflict.GetObservationIndex()),
		Expected:    PositionFromProto(conflict.GetExpected()),
		Actual:      PositionFromProto(conflict.GetActual()),
	}
}

func isAboutCaller(reason v1.Reason) bool {
	return reason == v1.Reason_UNAUTHENTICATED || reason == v1.Reason_PERMISSION_DENIED
}
