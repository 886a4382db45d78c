package tidemark

import (
	"context"

	v1 "tidemark/v1"
)

// EraseOptions say what an erasure removes. Names are those of query texts, NAME^=PREFIX, @id, @metadata or @data.
type EraseOptions struct {
	// Fields are removed.
	Fields []string
	// AllExcept stay, and everything else is removed.
	AllExcept []string
	// Release may be removed although conditions or groups use them.
	Release []string
	// Reference is for the audit, such as a ticket number.
	Reference string
}

// PlanErasure is the dry run of an erasure: it reports which fields the matching events would lose, and changes nothing.
//
// The node reads the whole boundary, so the call lasts until the deadline of ctx, or else for up to an hour.
func (c *Client) PlanErasure(ctx context.Context, boundary string, query Query, options EraseOptions) (*v1.EraseResponse, error) {
	return c.erase(ctx, boundary, query, options, "")
}

// Erase removes fields from the matching events. It takes the arguments of [Client.PlanErasure], and the Erasure.Id of
// its response. After an error the erasure may be incomplete: repeat the call with the same id.
func (c *Client) Erase(ctx context.Context, boundary string, query Query, options EraseOptions, id string) (*v1.EraseResponse, error) {
	if id == "" {
		return nil, invalidf("an erasure needs the id of its dry run: call PlanErasure first")
	}
	return c.erase(ctx, boundary, query, options, id)
}

func (c *Client) erase(ctx context.Context, boundary string, query Query, options EraseOptions, id string) (*v1.EraseResponse, error) {
	message, err := query.Proto()
	if err != nil {
		return nil, err
	}
	return v1.NewErasuresClient(c.Conn()).Erase(ctx, &v1.EraseRequest{
		Boundary:  boundary,
		Query:     message,
		Fields:    options.Fields,
		AllExcept: options.AllExcept,
		Release:   options.Release,
		Reference: options.Reference,
		Id:        id,
		Confirm:   id != "",
	})
}
