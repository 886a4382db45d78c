package tidemark

import (
	"context"
	"encoding"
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
	request := &v1.DeclareSchemasRequest{Boundary: boundary, DryRun: true}
	for _, event := range events {
		if event == nil {
			return nil, invalidf("Declare takes a value of each event type, not nil")
		}
		request.Schemas = append(request.Schemas, schemaOf(reflect.TypeOf(event)))
	}
	types := v1.NewEventTypesClient(c.Conn())
	response, err := types.DeclareSchemas(ctx, request)
	if slices.ContainsFunc(response.GetSchemas(), (*v1.DeclaredSchema).GetIsNew) {
		response, err = types.DeclareSchemas(ctx, &v1.DeclareSchemasRequest{Boundary: boundary, Schemas: request.Schemas})
	}
	for _, warning := range response.GetWarnings() {
		c.options.Logger.Warn("tidemark: " + warning)
	}
	return response.GetSchemas(), err
}

// Check reports the stored events that lack a field which the model compares, or have it in another JSON type. The node
// may have to read the whole boundary, so call it before a deployment and not at every start.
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
		request.Schemas = append(request.Schemas, schemaOf(t))
	}
	for {
		if response, err := v1.NewEventTypesClient(client.Conn()).CheckQuery(ctx, request); err != nil || response.Complete {
			return response.GetFindings(), err
		}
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
}

func schemaOf(t reflect.Type) *v1.EventTypeSchema {
	prototype, schema := prototypeOf(t), storedSchema(withoutPointers(t), false, nil)
	if renamed, ok := prototype.(Renamed); ok {
		schema.Formerly = renamed.FormerTypes()
	}
	if attributed, ok := prototype.(Attributed); ok {
		schema.Attributes = slices.Sorted(slices.Values(attributed.AttributeNames()))
	}
	text, _ := marshalJSON(schema) // It has only strings.
	return &v1.EventTypeSchema{EventType: prototype.EventType(), Schema: string(text)}
}

// storedSchema allows any value where a type contains itself.
func storedSchema(declared reflect.Type, isQuoted bool, parents []reflect.Type) *jsonSchema {
	t, schema := withoutPointers(declared), &jsonSchema{}
	name := storedType(t, isQuoted)
	if name == "" || slices.Contains(parents, t) {
		return schema
	}
	if schema.Type = []string{name}; mayBeNil(declared) {
		schema.Type = append(schema.Type, "null")
	}
	parents = append(slices.Clip(parents), t)
	switch {
	case name == "array":
		schema.Items = storedSchema(t.Elem(), false, parents)
	case name == "object" && t.Kind() == reflect.Map:
		schema.Additional = storedSchema(t.Elem(), false, parents)
	case name == "object":
		s := shapeOf(t)
		fields := s.fields
		if s.plain != nil {
			fields = s.plain.fields
		}
		schema.Properties = map[string]*jsonSchema{}
		for _, field := range fields {
			property := storedSchema(t.FieldByIndex(field.index).Type, field.isQuoted, parents)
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
	case kind == reflect.Interface || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()):
		return ""
	case reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextMarshaler]()):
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
