// The exchanger is the program that scripts/check/exchange/exchangers.py describes.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"reflect"

	"tidemark"
)

type command struct {
	Do, Kind, Boundary string
	Serial             int
	Value              any
	Comparisons        []string
}

type (
	answer map[string]any
	kind   func(context.Context, *tidemark.Client, command) (answer, error)
)

var comparisons = map[string]func(tidemark.Key, any) tidemark.Query{
	"eq":  tidemark.Key.Eq,
	"ne":  tidemark.Key.Ne,
	"gt":  tidemark.Key.Gt,
	"gte": tidemark.Key.Gte,
	"lte": tidemark.Key.Lte,
}

// kindOf takes a struct whose first field is the serial. The second one has this stored name, unless that is empty.
func kindOf[E tidemark.DomainEvent, T any](name string, n notation[T]) kind {
	return func(ctx context.Context, client *tidemark.Client, c command) (answer, error) {
		var event E
		switch c.Do {
		case "declare":
			_, err := client.Declare(ctx, c.Boundary, event)
			return answer{}, err
		case "write":
			fields := reflect.ValueOf(&event).Elem()
			fields.Field(0).SetInt(int64(c.Serial))
			if c.Value != nil {
				fields.Field(1).Set(reflect.ValueOf(n.parse(c.Value)))
			}
			_, err := client.Save(ctx, c.Boundary, tidemark.Events(event))
			return answer{}, err
		case "check":
			findings, err := tidemark.Select(event).Latest().Check(ctx, client, c.Boundary)
			var undecodable uint64
			for _, finding := range findings {
				if finding.Field == "" {
					undecodable += finding.Events
				}
			}
			return answer{"undecodable": undecodable}, err
		default:
			return read(ctx, client, c, tidemark.Select(event).Where("serial", c.Serial), name, n)
		}
	}
}

func read[E tidemark.DomainEvent, T any](ctx context.Context, client *tidemark.Client, c command, own tidemark.Selection[E], name string, n notation[T]) (answer, error) {
	event, err := own.Latest().State(ctx, client, c.Boundary)
	if err != nil {
		return nil, err
	}
	if event == nil {
		return nil, errors.New("the event is missing")
	}
	var value, shown any
	if name != "" {
		if field := reflect.ValueOf(event.Data).Field(1); !isNil(field) {
			value = field.Interface()
			shown = n.show(value.(T))
		}
	}
	matches := map[string]any{}
	for _, comparison := range c.Comparisons {
		selection := own.Compare(name, comparisons[comparison], value)
		if _, refusal := selection.Query().Proto(); refusal != nil {
			matches[comparison] = nil
			continue
		}
		found, err := selection.Latest().State(ctx, client, c.Boundary)
		if err != nil {
			return nil, err
		}
		matches[comparison] = found != nil
	}
	return answer{"value": shown, "matches": matches}, nil
}

func isNil(value reflect.Value) bool {
	kind := value.Kind()
	return (kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map) && value.IsNil()
}

func main() {
	ctx := context.Background()
	client := must(tidemark.Connect(ctx, tidemark.FromEnvironment()))
	defer client.Close()
	input := json.NewDecoder(os.Stdin)
	output := json.NewEncoder(os.Stdout)
	for {
		var c command
		if input.Decode(&c) != nil {
			return
		}
		result, err := kinds[c.Kind](ctx, client, c)
		if err != nil {
			result = answer{"error": err.Error()}
		}
		if output.Encode(result) != nil {
			return
		}
	}
}
