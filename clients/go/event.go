package tidemark

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "tidemark/v1"
)

// NewEvent is an event to save.
type NewEvent struct {
	// Type may be empty if Data is a [DomainEvent].
	Type string
	// Data is written with encoding/json, except that any type of string or byte slice is stored as it is. It
	// must be a JSON object, unless ContentType names something else.
	Data any
	// ID is a label of at most 128 bytes. By default the node makes one.
	ID string
	// Metadata is a JSON object that queries do not search. It is written like Data.
	Metadata any
	// ContentType is the kind of data if it is not JSON. Queries find such an event by its type and attributes only.
	ContentType string
	// Attributes are values to find the event by, beside the fields of its data. Each is a string, an integer, or a
	// slice of them.
	Attributes map[string]any

	// Delay lets the event happen this long after it was saved.
	Delay time.Duration
	// DeliverAt lets the event happen at this time. It excludes Delay.
	DeliverAt time.Time
	// TTL is how long the event is visible after it has happened. Zero means forever.
	TTL time.Duration
	// FireIf lets a scheduled event happen only if these observations hold when it is due.
	FireIf []Observation
}

// Event is a stored event.
type Event struct {
	Type string
	// Data is as it was saved. [Event.Unmarshal] decodes it.
	Data        []byte
	Position    Position
	ID          string
	Metadata    []byte
	ContentType string
	// Attributes have values of the types string and int64.
	Attributes map[string][]any
	// WriteID names the save that has written the event.
	WriteID string
	// CreatedAt is when the event happened, by the leader's clock.
	CreatedAt time.Time
	// AppendedAt is when it was saved, which is before CreatedAt if it was scheduled.
	AppendedAt time.Time
	// ExpiresAt is zero if it never expires.
	ExpiresAt time.Time
	// Erasure is the id of the latest erasure that has removed fields from it.
	Erasure string
	// TraceParent and TraceState name the span that saved it, as in W3C Trace Context. They are empty unless that span
	// was sampled.
	TraceParent, TraceState string
}

// Unmarshal decodes the data like [encoding/json.Unmarshal], except that a number in an interface value becomes an
// [encoding/json.Number]. Its error is a [*DecodeError].
func (e *Event) Unmarshal(target any) error {
	if err := unmarshalJSON(e.Data, target); err != nil {
		return &DecodeError{e.Position, e.Type, err}
	}
	return nil
}

// EventFromProto converts a message of the API. It returns nil for nil.
func EventFromProto(message *v1.Event) *Event {
	if message == nil {
		return nil
	}
	e := &Event{
		Type:        message.EventType,
		Data:        message.Data,
		Position:    PositionFromProto(message.Position),
		ID:          message.EventId,
		Metadata:    message.Metadata,
		ContentType: message.ContentType,
		WriteID:     message.WriteId,
		CreatedAt:   timeOf(message.DateCreated),
		AppendedAt:  timeOf(message.DateAppended),
		ExpiresAt:   timeOf(message.ExpiresAt),
		Erasure:     message.Erasure,
		TraceParent: message.Traceparent,
		TraceState:  message.Tracestate,
	}
	if len(message.Attributes) > 0 {
		e.Attributes = map[string][]any{}
	}
	for _, attribute := range message.Attributes {
		e.Attributes[attribute.Key] = append(e.Attributes[attribute.Key], attributeValue(attribute))
	}
	return e
}

func attributeValue(attribute *v1.Attribute) any {
	if integer, ok := attribute.Value.(*v1.Attribute_Integer); ok {
		return integer.Integer
	}
	return attribute.GetText()
}

func eventsFromProto(messages []*v1.Event) []*Event {
	events := make([]*Event, len(messages))
	for i, message := range messages {
		events[i] = EventFromProto(message)
	}
	return events
}

func timeOf(timestamp *timestamppb.Timestamp) time.Time {
	if timestamp == nil {
		return time.Time{}
	}
	return timestamp.AsTime()
}

// Proto returns the event as it is sent to a node, or the error with which a save would refuse it.
func (e NewEvent) Proto() (message *v1.EventToSave, err error) {
	message = &v1.EventToSave{EventType: e.Type, EventId: e.ID, ContentType: e.ContentType}
	if typed, ok := e.Data.(DomainEvent); ok {
		if message.Data, err = encodeTyped(typed); err != nil {
			return nil, invalidf("cannot save this %T: %v", typed, err)
		}
		if message.EventType = typed.EventType(); e.Type != "" && e.Type != message.EventType {
			return nil, invalidf("an event of the type %s has the data of a %s: leave its Type empty", e.Type, message.EventType)
		}
	} else if message.Data, err = payloadBytes(e.Data); err != nil {
		return nil, invalidf("cannot encode the data of a %s: %v", e.Type, err)
	}
	if message.Metadata, err = payloadBytes(e.Metadata); err != nil {
		return nil, invalidf("cannot encode the metadata of a %s: %v", message.EventType, err)
	}
	// Sorted, because a save that is repeated with its key must have the same bytes.
	for _, key := range slices.Sorted(maps.Keys(e.Attributes)) {
		if message.Attributes, err = appendAttribute(message.Attributes, key, reflect.ValueOf(e.Attributes[key])); err != nil {
			return nil, invalidf("the attribute %s of a %s %v", key, message.EventType, err)
		}
	}
	if typed, ok := e.Data.(DomainEvent); ok {
		if err := checkUpcast(typed, message); err != nil {
			return nil, invalidf("cannot save this %T: %v", typed, err)
		}
	}
	if message.FireIf, err = observationMessages(e.FireIf); err != nil {
		return nil, err
	}

	switch {
	case e.Delay < 0 || e.TTL < 0:
		return nil, invalidf("a %s has the Delay %v and the TTL %v, but neither may be negative", message.EventType, e.Delay, e.TTL)
	case e.Delay > 0 && !e.DeliverAt.IsZero():
		return nil, invalidf("a %s has both Delay and DeliverAt: set one of them", message.EventType)
	case !e.DeliverAt.IsZero():
		message.Delivery = &v1.EventToSave_DeliverAtMs{DeliverAtMs: e.DeliverAt.UnixMilli()}
	case e.Delay > 0:
		message.Delivery = &v1.EventToSave_DelayMs{DelayMs: milliseconds(e.Delay)}
	}
	if e.TTL > 0 {
		message.TtlMs = new(milliseconds(e.TTL))
	}
	return message, nil
}

func payloadBytes(payload any) ([]byte, error) {
	switch value := reflect.ValueOf(payload); {
	case payload == nil:
		return nil, nil
	case value.Kind() == reflect.String:
		return []byte(value.String()), nil
	case isByteSlice(value):
		return value.Bytes(), nil
	}
	if s := shapeOf(reflect.TypeOf(payload)); s.unexported != "" && len(s.fields) == 0 {
		return nil, fmt.Errorf("a %T would be stored as {}: export its fields", payload)
	}
	return marshalJSON(payload)
}

func isByteSlice(value reflect.Value) bool {
	return value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8
}

func appendAttribute(all []*v1.Attribute, key string, value reflect.Value) (_ []*v1.Attribute, err error) {
	integer := func(n int64) []*v1.Attribute {
		return append(all, &v1.Attribute{Key: key, Value: &v1.Attribute_Integer{Integer: n}})
	}
	switch kind := value.Kind(); {
	case kind == reflect.Interface:
		return appendAttribute(all, key, value.Elem())
	case kind == reflect.String:
		return append(all, &v1.Attribute{Key: key, Value: &v1.Attribute_Text{Text: value.String()}}), nil
	case value.CanInt():
		return integer(value.Int()), nil
	case value.CanUint() && int64(value.Uint()) >= 0:
		return integer(int64(value.Uint())), nil
	case kind == reflect.Slice && !isByteSlice(value):
		for i := 0; i < value.Len() && err == nil; i++ {
			all, err = appendAttribute(all, key, value.Index(i))
		}
		return all, err
	default:
		return nil, fmt.Errorf("must have strings or signed 64-bit integers, but has a value of the kind %s", kind)
	}
}
