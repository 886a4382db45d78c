package tidemark

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"reflect"

	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "tidemark/v1"
)

// DomainEvent is a struct that is stored as the JSON data of one event type:
//
//	type SeatBooked struct {
//		Seat int `json:"seat"`
//	}
//
//	func (SeatBooked) EventType() string { return "SeatBooked" }
//
// It is written and read with encoding/json, with these additions:
//   - A [time.Time] is stored in UTC with nine decimals, so that times sort as strings. For exact decimals use
//     [encoding/json.Number], or any type that is written as a JSON number.
//   - A stored event that lacks a field is a [*DecodeError], unless that field can be nil or has omitempty or omitzero.
//   - The tag formerly:"client,buyer" gives the names under which a field was stored before. It is read from the first
//     of its names that has a value, and [Selection.Where] finds each.
//   - A key that differs from the name of a field only in case is read only if the exact key is absent. Conditions and
//     erasures miss it, so it causes a warning. Add it to the tag formerly, and declare the type. A type with its
//     own UnmarshalJSON gets both keys.
//   - An event that has unexported fields, or that would not be read back as the same value, is refused before it is
//     sent. Fields with the tag json:"-" do not count.
//   - The option embed is for structs. A map with it is neither written nor read.
//
// Values in interface fields, and types with their own JSON methods, are stored as they are written.
type DomainEvent interface {
	// EventType returns the stored type, which must not depend on the value.
	EventType() string
}

// Renamed is a [DomainEvent] that has been stored under other types, which [Select] also finds.
type Renamed interface {
	DomainEvent
	FormerTypes() []string
}

// Upcaster is a [DomainEvent] that reads its old versions.
type Upcaster interface {
	DomainEvent
	// Upcast changes the data of any stored version into the current form. Numbers in it are of the type
	// [encoding/json.Number]. Queries match the data before this, so never change a field that they compare here. To
	// rename one, give it the tag formerly. It gets new events too, and a save is refused if it would change them.
	Upcast(data map[string]any, stored *Event) error
}

// Events returns the events to save for typed data. To schedule one, use it as the Data of a [NewEvent] instead.
func Events(data ...DomainEvent) []NewEvent {
	events := make([]NewEvent, len(data))
	for i, one := range data {
		events[i].Data = one
	}
	return events
}

// encodeTyped refuses what could not be read back, because such an event would stop every decision on it.
func encodeTyped(event DomainEvent) ([]byte, error) {
	data, err := marshalTyped(event)
	if err != nil {
		return nil, err
	}
	object, err := unmarshalObject(data)
	if err != nil {
		return nil, err
	}
	read, err := unmarshalTyped(reflect.TypeOf(event), object, data)
	if err != nil {
		return nil, fmt.Errorf("it could not be read back: %w", err)
	}
	if where, differs := difference(event, read); differs {
		const advice = `check its JSON methods and the names in embedded structs, or tag what is not to be stored with json:"-"`
		return nil, fmt.Errorf("it would be read back with other values%s: %s", where, advice)
	}
	if again, err := marshalTyped(read); err != nil || !bytes.Equal(again, data) {
		return nil, errors.New("it would be read back with other values: check its JSON methods")
	}
	return data, nil
}

// checkUpcast refuses a new event that its upcast takes for an old one, and so would change for every reader.
func checkUpcast(event DomainEvent, message *v1.EventToSave) error {
	t := reflect.TypeOf(event)
	if _, upcasts := prototypeOf(t).(Upcaster); !upcasts {
		return nil
	}
	const problem = "it could not be read back, and its Upcast must leave current events as they are"
	object, err := unmarshalObject(message.Data)
	if err != nil {
		return err
	}
	read, err := decodeTyped(t, object, asIfStored(message), false)
	if err != nil {
		return fmt.Errorf("%s: %w", problem, err)
	}
	where, differs := difference(event, read)
	if again, err := marshalTyped(read); differs || err != nil || !bytes.Equal(again, message.Data) {
		return fmt.Errorf("%s: it would have other values%s", problem, where)
	}
	return nil
}

// asIfStored returns the event as a reader would get it: appended now, and after all others.
func asIfStored(message *v1.EventToSave) *Event {
	now := timestamppb.Now()
	return EventFromProto(&v1.Event{
		EventType:    message.EventType,
		Data:         message.Data,
		Position:     &v1.Position{CommitPosition: math.MaxInt64, PreparePosition: math.MaxInt64},
		EventId:      message.EventId,
		Metadata:     message.Metadata,
		Attributes:   message.Attributes,
		DateCreated:  now,
		DateAppended: now,
	})
}

// marshalTyped sorts the keys of all objects.
func marshalTyped(event any) ([]byte, error) {
	pointer := pointerTo(reflect.ValueOf(event))
	data, err := marshalJSON(pointer.Interface())
	if err != nil {
		return nil, err
	}
	object, err := unmarshalObject(data)
	if err != nil {
		return nil, err
	}
	if _, err := shapeOf(pointer.Type()).walk(object, storedForm); err != nil {
		return nil, err
	}
	return marshalJSON(object)
}

// pointerTo returns a pointer to a copy, through which encoding/json also calls methods with a pointer receiver.
func pointerTo(value reflect.Value) reflect.Value {
	pointer := reflect.New(value.Type())
	pointer.Elem().Set(value)
	return pointer
}

// unmarshalTyped may change the object, whose JSON the data is.
func unmarshalTyped(t reflect.Type, object map[string]any, data []byte) (any, error) {
	s := shapeOf(t)
	hasChanged, err := s.moveFormerFields(object)
	if err != nil {
		return nil, err
	}
	if _, err := s.walk(object, checkRequired); err != nil {
		return nil, err
	}
	if hasChanged {
		if data, err = marshalJSON(object); err != nil {
			return nil, err
		}
	}
	target := reflect.New(t)
	if err = unmarshalJSON(data, target.Interface()); err != nil {
		err = withField(err, s, object)
	}
	return target.Elem().Interface(), err
}

// withField names the field whose own decoder has failed. encoding/json names a field only in its own errors.
func withField(failure error, s *shape, object map[string]any) error {
	_, named := s.walk(object, func(inner *shape, value any) (any, error) {
		if inner == s || inner.elem != nil || len(inner.fields) > 0 {
			return value, nil
		}
		data, err := marshalJSON(value)
		if err == nil {
			err = unmarshalJSON(data, reflect.New(inner.goType).Interface())
		}
		if err != nil && err.Error() == failure.Error() {
			return nil, failure
		}
		return value, nil
	})
	return cmp.Or(named, failure)
}

func unmarshalObject(data []byte) (map[string]any, error) {
	var value any
	if err := unmarshalJSON(data, &value); err != nil {
		return nil, err
	}
	object, ok := value.(map[string]any)
	if !ok {
		return nil, errors.New("the data is not a JSON object")
	}
	return object, nil
}

// decodeTyped may change the object, which is the data of the stored event.
func decodeTyped(t reflect.Type, object map[string]any, stored *Event, hasOtherCase bool) (any, error) {
	object, data, err := applyUpcast(t, object, stored)
	// This follows the upcast, which must get the data as it is stored.
	if err == nil && hasOtherCase {
		data, err = withoutOverruledKeys(shapeOf(t), object, data)
	}
	if err != nil {
		return nil, err
	}
	return unmarshalTyped(t, object, data)
}

// applyUpcast returns the current form of the stored object, and its JSON.
func applyUpcast(t reflect.Type, object map[string]any, stored *Event) (map[string]any, []byte, error) {
	upcaster, ok := prototypeOf(t).(Upcaster)
	if !ok {
		return object, stored.Data, nil
	}
	if err := upcaster.Upcast(object, stored); err != nil {
		return nil, nil, err
	}
	// The upcast may have put values of any Go type into it.
	data, err := marshalJSON(object)
	if err == nil {
		object, err = unmarshalObject(data)
	}
	return object, data, err
}

// prototypeOf returns a pointer to a zero value, which has the methods of both kinds of receiver.
func prototypeOf(t reflect.Type) DomainEvent {
	return reflect.New(withoutPointers(t)).Interface().(DomainEvent)
}
