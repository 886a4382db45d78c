package tidemark

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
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
//   - An event that has unexported fields, or that its own type could not read back, is refused before it is sent.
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
	// [encoding/json.Number]. Queries match the stored data, so never rename a field that they compare.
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
	read, err := unmarshalTyped(reflect.TypeOf(event), data)
	if err != nil {
		return nil, fmt.Errorf("it could not be read back: %w", err)
	}
	if again, err := marshalTyped(read); err != nil || !bytes.Equal(again, data) {
		return nil, errors.New("it would be read back with other values: check its JSON methods")
	}
	return data, nil
}

// marshalTyped sorts the keys of all objects.
func marshalTyped(event any) ([]byte, error) {
	// Through a pointer, so that JSON methods with a pointer receiver are called.
	pointer := reflect.New(reflect.TypeOf(event))
	pointer.Elem().Set(reflect.ValueOf(event))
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

func unmarshalTyped(t reflect.Type, data []byte) (any, error) {
	object, err := unmarshalObject(data)
	if err != nil {
		return nil, err
	}
	if _, err := shapeOf(t).walk(object, checkRequired); err != nil {
		return nil, err
	}
	target := reflect.New(t)
	err = unmarshalJSON(data, target.Interface())
	return target.Elem().Interface(), err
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

func decodeTyped(t reflect.Type, stored *Event) (any, error) {
	upcaster, ok := prototypeOf(t).(Upcaster)
	if !ok {
		return unmarshalTyped(t, stored.Data)
	}
	object, err := unmarshalObject(stored.Data)
	if err != nil {
		return nil, err
	}
	if err := upcaster.Upcast(object, stored); err != nil {
		return nil, err
	}
	data, err := marshalJSON(object)
	if err != nil {
		return nil, err
	}
	return unmarshalTyped(t, data)
}

// prototypeOf returns a pointer to a zero value, which has the methods of both kinds of receiver.
func prototypeOf(t reflect.Type) DomainEvent {
	return reflect.New(withoutPointers(t)).Interface().(DomainEvent)
}
