package tidemark

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	v1 "tidemark/v1"
)

// decoderFindings returns a finding for each stored type with events that its Go type cannot decode, and for each key in
// another case. Only the real decoder knows the upcasts and JSON methods.
func (c *Client) decoderFindings(ctx context.Context, boundary string, types map[string]reflect.Type) ([]*v1.QueryFinding, error) {
	if len(types) == 0 {
		return nil, nil
	}
	names := slices.Sorted(maps.Keys(types))
	selection := Selection[DomainEvent]{query: In(Tag("@type"), names...), types: types}
	counts := map[string]uint64{}
	firstErrors := map[string]error{}
	cases := caseCounts{}
	err := c.visitStored(ctx, boundary, selection.query, func(event *Event) {
		cases.add(types[event.Type], event)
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
	return append(findings, cases.findings()...), nil
}

type caseKey struct{ eventType, field, key string }

// caseCounts has the number of events for each key in another case.
type caseCounts map[caseKey]uint64

func (c caseCounts) add(t reflect.Type, event *Event) {
	object, err := unmarshalObject(event.Data)
	if t == nil || err != nil {
		// The decoder reports such an event.
		return
	}
	// A key may occur in several elements of a list.
	distinct := map[caseKey]bool{}
	for _, one := range shapeOf(t).otherCases(object) {
		distinct[caseKey{event.Type, one.field, one.key}] = true
	}
	for key := range distinct {
		c[key]++
	}
}

func (c caseCounts) findings() (findings []*v1.QueryFinding) {
	byNames := func(a, b caseKey) int {
		return cmp.Or(cmp.Compare(a.eventType, b.eventType), cmp.Compare(a.field, b.field), cmp.Compare(a.key, b.key))
	}
	for _, one := range slices.SortedFunc(maps.Keys(c), byNames) {
		verb := "have"
		if c[one] == 1 {
			verb = "has"
		}
		message := fmt.Sprintf("%d %s %s %s under the key %s, which conditions and erasures miss: %s",
			c[one], one.eventType, verb, one.field, one.key, adviceForCase(one.key))
		findings = append(findings, &v1.QueryFinding{EventType: one.eventType, Field: one.field, Events: c[one], Message: message})
	}
	return findings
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
