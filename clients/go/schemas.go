package tidemark

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	v1 "tidemark/v1"
)

// Attributed is a [DomainEvent] that names its attributes, so that a strict boundary accepts conditions on them.
type Attributed interface {
	DomainEvent
	AttributeNames() []string
}

// Declare declares a schema for the type of each value. Call it at every start: it needs the permission MANAGE only if
// a schema is new. A field with its own MarshalJSON may have any value.
func (c *Client) Declare(ctx context.Context, boundary string, events ...DomainEvent) ([]*v1.DeclaredSchema, error) {
	return c.declare(ctx, boundary, events, false)
}

// DeclareConfirmed is like [Client.Declare], and accepts that consumer groups miss a renamed type or field. Otherwise a
// strict boundary refuses the rename.
func (c *Client) DeclareConfirmed(ctx context.Context, boundary string, events ...DomainEvent) ([]*v1.DeclaredSchema, error) {
	return c.declare(ctx, boundary, events, true)
}

func (c *Client) declare(ctx context.Context, boundary string, events []DomainEvent, confirm bool) ([]*v1.DeclaredSchema, error) {
	if slices.Contains(events, nil) {
		return nil, invalidf("Declare takes a value of each event type, not nil")
	}
	// The schemas that are new among unpinned are sent as earlier releases of the client have derived them.
	send := func(dryRun bool, unpinned []*v1.DeclaredSchema) (*v1.DeclareSchemasResponse, error) {
		request := &v1.DeclareSchemasRequest{Boundary: boundary, DryRun: dryRun, Confirm: confirm}
		for i, event := range events {
			request.Schemas = append(request.Schemas, schemaOf(reflect.TypeOf(event), i >= len(unpinned) || !unpinned[i].IsNew))
		}
		return v1.NewEventTypesClient(c.Conn()).DeclareSchemas(ctx, request)
	}
	response, err := send(true, nil)
	if tried := response.GetSchemas(); slices.ContainsFunc(tried, (*v1.DeclaredSchema).GetIsNew) {
		if response, err = send(false, nil); ReasonOf(err) == v1.Reason_PERMISSION_DENIED {
			denied := err
			if response, err = send(true, tried); err != nil || slices.ContainsFunc(response.Schemas, (*v1.DeclaredSchema).GetIsNew) {
				return nil, cmp.Or(err, denied)
			}
			c.options.Logger.Warn("tidemark: the schemas of " + boundary + " do not check the stored form of values yet: declare them once with MANAGE")
		}
	}
	for _, warning := range response.GetWarnings() {
		c.options.Logger.Warn("tidemark: " + warning)
	}
	return response.GetSchemas(), err
}

// Check reports the stored events that lack a field which the model compares, or have it in another JSON type, those
// that cannot be decoded, and those with a key that differs from the name of a field only in case. It reads all events of
// the model's types, so call it before a deployment and not at every start.
func (m Model[S]) Check(ctx context.Context, client *Client, boundary string) ([]*v1.QueryFinding, error) {
	query, err := m.Query().Proto()
	if err != nil {
		return nil, err
	}
	request, types := &v1.CheckQueryRequest{Boundary: boundary, Query: query}, map[string]reflect.Type{}
	for _, f := range m.facts {
		maps.Copy(types, f.types)
	}
	for _, t := range types {
		request.Schemas = append(request.Schemas, schemaOf(t, false))
	}
	for {
		response, err := v1.NewEventTypesClient(client.Conn()).CheckQuery(ctx, request)
		if err != nil {
			return nil, err
		}
		if response.Complete {
			more, err := client.decoderFindings(ctx, boundary, types)
			return append(response.Findings, more...), err
		}
		request.UntilPosition = response.UntilPosition
	}
}

type jsonSchema struct {
	Type       []string               `json:"type,omitempty"`
	Properties map[string]*jsonSchema `json:"properties,omitzero"`
	Required   []string               `json:"required,omitempty"`
	Additional *jsonSchema            `json:"additionalProperties,omitempty"`
	Items      *jsonSchema            `json:"items,omitempty"`
	Formerly   []string               `json:"x-formerly,omitempty"`
	Attributes []string               `json:"x-attributes,omitempty"`
	StoredAs   keywords               `json:"x-stored-as,omitempty"`
}

func schemaOf(t reflect.Type, isPinned bool) *v1.EventTypeSchema {
	prototype, schema := prototypeOf(t), storedSchema(withoutPointers(t), false, isPinned, nil)
	if renamed, ok := prototype.(Renamed); ok {
		schema.Formerly = renamed.FormerTypes()
	}
	if attributed, ok := prototype.(Attributed); ok {
		schema.Attributes = slices.Sorted(slices.Values(attributed.AttributeNames()))
	}
	text, _ := marshalJSON(schema) // It has only strings and finite numbers.
	return &v1.EventTypeSchema{EventType: prototype.EventType(), Schema: string(text)}
}

// storedSchema allows any value where a type contains itself.
func storedSchema(declared reflect.Type, isQuoted, isPinned bool, parents []reflect.Type) *jsonSchema {
	t, schema := withoutPointers(declared), &jsonSchema{}
	name := storedType(t, isQuoted)
	if isPinned {
		schema.StoredAs = pinOf(t, name, parents)
	}
	if name == "" || slices.Contains(parents, t) {
		return schema
	}
	if schema.Type = []string{name}; mayBeNil(declared) {
		schema.Type = append(schema.Type, "null")
	}
	parents = append(slices.Clip(parents), t)
	switch {
	case name == "array":
		schema.Items = storedSchema(t.Elem(), false, isPinned, parents)
	case name == "object" && t.Kind() == reflect.Map:
		schema.Additional = storedSchema(t.Elem(), false, isPinned, parents)
	case name == "object":
		s := shapeOf(t)
		fields := s.fields
		if s.plain != nil {
			fields = s.plain.fields
		}
		schema.Properties = map[string]*jsonSchema{}
		for _, field := range fields {
			property := storedSchema(t.FieldByIndex(field.index).Type, field.isQuoted, isPinned, parents)
			property.Formerly, schema.Properties[field.name] = field.formerNames, property
			// An UnmarshalJSON may set defaults.
			if field.isRequired && s.plain == nil {
				schema.Required = append(schema.Required, field.name)
			}
		}
	}
	return schema
}

// storedType returns the JSON type that encoding/json writes, or nothing if that is up to the value.
func storedType(t reflect.Type, isQuoted bool) string {
	switch kind := t.Kind(); {
	case t == timeType:
		return "string"
	case kind == reflect.Interface || hasMethod(t, jsonEncoders):
		return ""
	case hasMethod(t, textEncoders):
		return "string"
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8 && !hasMethod(t.Elem(), encoders):
		return "string"
	case kind == reflect.Slice || kind == reflect.Array:
		return "array"
	case kind == reflect.Map || kind == reflect.Struct:
		return "object"
	case isQuoted:
		return "string"
	case t == reflect.TypeFor[json.Number]() || kind == reflect.Float32 || kind == reflect.Float64:
		return "number"
	case kind == reflect.String:
		return "string"
	case kind == reflect.Bool:
		return "boolean"
	default:
		return "integer"
	}
}
