package main

import (
	"context"
	"errors"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	"tidemark"
	v1 "tidemark/v1"
)

func shownWritten(written *tidemark.Written) object {
	if written == nil {
		return object{}
	}
	handles := []string{}
	for _, handle := range written.Handles {
		handles = append(handles, strconv.FormatUint(handle, 10))
	}
	return object{"position": written.Position, "write_id": written.WriteID, "already_applied": written.AlreadyApplied, "handles": handles}
}

func shownEvent(e *tidemark.Event) object {
	shown := object{
		"type": e.Type, "id": e.ID, "position": e.Position, "write_id": e.WriteID,
		"metadata": string(e.Metadata), "content_type": e.ContentType, "attributes": object{},
	}
	if e.Attributes != nil {
		shown["attributes"] = e.Attributes
	}
	if utf8.Valid(e.Data) {
		shown["data"] = string(e.Data)
	} else {
		shown["data_base64"] = e.Data
	}
	return shown
}

func shownEvents(events []*tidemark.Event) []object {
	shown := make([]object, len(events))
	for i, event := range events {
		shown[i] = shownEvent(event)
	}
	return shown
}

func shownError(err error) object {
	shown := kindOf(err)
	shown["message"] = err.Error()
	return shown
}

func kindOf(err error) object {
	switch {
	case errors.Is(err, context.Canceled):
		return object{"kind": "cancelled"}
	case errors.Is(err, tidemark.ErrClosed):
		return object{"kind": "closed"}
	case errors.Is(err, tidemark.ErrTooManyEvents):
		return object{"kind": "too_many_events"}
	}
	switch err := err.(type) {
	case *tidemark.ConflictError:
		return kindOf(err.APIError)
	case *tidemark.APIError:
		return object{"kind": "api", "reason": err.Reason.String(), "code": int(err.Code), "detail": shownDetail(err.Detail)}
	case *tidemark.OutcomeUnknownError:
		return object{"kind": "outcome_unknown", "key": err.Key}
	case *tidemark.UnavailableError:
		if err.Last == nil {
			return object{"kind": "unavailable"}
		}
		return object{"kind": "unavailable", "last": shownError(err.Last)}
	case *tidemark.ContendedError:
		return object{"kind": "contended", "attempts": err.Attempts}
	case refusal:
		return object{"kind": "refused"}
	default:
		return object{"kind": "unsupported"}
	}
}

// shownDetail has the names of the .proto.
func shownDetail(err *v1.Error) object {
	message := err.ProtoReflect()
	which := message.WhichOneof(message.Descriptor().Oneofs().ByName("detail"))
	if which == nil {
		return nil
	}
	detail, shown := message.Get(which).Message(), object{}
	fields := detail.Descriptor().Fields()
	for i := range fields.Len() {
		shown[string(fields.Get(i).Name())] = shownValue(detail.Get(fields.Get(i)))
	}
	return shown
}

func shownValue(value protoreflect.Value) any {
	switch inner := value.Interface().(type) {
	case uint64, int64:
		return value.String()
	case protoreflect.Message:
		position, _ := inner.Interface().(*v1.Position)
		return tidemark.PositionFromProto(position)
	case protoreflect.List:
		items := []any{}
		for i := range inner.Len() {
			items = append(items, shownValue(inner.Get(i)))
		}
		return items
	default:
		return inner
	}
}
