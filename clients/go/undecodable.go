package tidemark

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	v1 "tidemark/v1"
)

// undecodable returns a finding for each stored type with events that its Go type cannot decode. Only the real decoder
// knows the upcasts and JSON methods.
func (c *Client) undecodable(ctx context.Context, boundary string, types map[string]reflect.Type) ([]*v1.QueryFinding, error) {
	if len(types) == 0 {
		return nil, nil
	}
	names := slices.Sorted(maps.Keys(types))
	selection := Selection[DomainEvent]{query: In(Tag("@type"), names...), types: types}
	counts := map[string]uint64{}
	firstErrors := map[string]error{}
	err := c.visitStored(ctx, boundary, selection.query, func(event *Event) {
		if _, err := selection.decode(event, c.options.Logger); err != nil {
			if counts[event.Type]++; counts[event.Type] == 1 {
				firstErrors[event.Type] = err
			}
		}
	})
	if err != nil {
		return nil, err
	}
	var findings []*v1.QueryFinding
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		message := fmt.Sprintf("%d %s cannot be decoded. First error: %v", counts[name], name, firstErrors[name])
		findings = append(findings, &v1.QueryFinding{EventType: name, Events: counts[name], Message: message})
	}
	return findings, nil
}

// visitStored begins with the scheduled events, so that none is missed if it happens meanwhile.
func (c *Client) visitStored(ctx context.Context, boundary string, query Query, visit func(*Event)) error {
	message, err := query.Proto()
	if err != nil {
		return err
	}
	request := &v1.ListScheduledRequest{Boundary: boundary, Query: message, Count: 1000}
	for {
		page, err := v1.NewSchedulesClient(c.Conn()).ListScheduled(ctx, request)
		if err != nil {
			return err
		}
		for _, event := range page.Events {
			visit(EventFromProto(event))
		}
		if request.FromPosition = page.NextPosition; page.NextPosition == nil {
			break
		}
	}
	for event, err := range c.Read(ctx, boundary, query) {
		if err != nil {
			return err
		}
		visit(event)
	}
	return nil
}
