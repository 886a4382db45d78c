package tidemark

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	v1 "tidemark/v1"
)

// An erasure reads the whole boundary.
const eraseTimeout = time.Hour

// missingAfter has the methods that remove something. What is missing after a lost attempt was removed by that attempt.
var missingAfter = map[string]v1.Reason{
	v1.Schedules_CancelScheduled_FullMethodName: v1.Reason_NOT_FOUND,
	v1.Boundaries_DeleteBoundary_FullMethodName: v1.Reason_BOUNDARY_UNKNOWN,
	v1.Groups_DeleteGroup_FullMethodName:        v1.Reason_NOT_FOUND,
	v1.Access_DeleteRole_FullMethodName:         v1.Reason_NOT_FOUND,
	v1.Access_DeleteUser_FullMethodName:         v1.Reason_NOT_FOUND,
	v1.Indexes_DropIndex_FullMethodName:         v1.Reason_NOT_FOUND,
	v1.Access_RevokeToken_FullMethodName:        v1.Reason_NOT_FOUND,
}

// Conn returns a connection on which the generated stubs call any unary method, with the retries and errors of the client:
//
//	groups, err := v1.NewGroupsClient(client.Conn()).ListGroups(ctx, &v1.ListGroupsRequest{Boundary: "orders"})
//
// It refuses streaming methods, and SaveEvents, whose retry could write twice.
func (c *Client) Conn() grpc.ClientConnInterface { return retryingConn{c} }

type retryingConn struct{ client *Client }

func (c retryingConn) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	request, isRequest := args.(proto.Message)
	response, isResponse := reply.(proto.Message)
	if !isRequest || !isResponse {
		return invalidf("%s takes protobuf messages, not %T and %T", method, args, reply)
	}
	a := c.client.newAttempts(ctx)
	switch method {
	case v1.EventStore_SaveEvents_FullMethodName:
		return invalidf("a retry of SaveEvents could write twice: use Client.Save")
	case v1.Erasures_Erase_FullMethodName:
		timeout := eraseTimeout
		if deadline, ok := ctx.Deadline(); ok {
			timeout = time.Until(deadline)
		}
		a = c.client.attemptsWithin(ctx, timeout, timeout)
	}
	err := a.unary(ctx, call{method: method, options: options}, request, response)
	if missing, removes := missingAfter[method]; removes && a.mayBeWritten && ReasonOf(err) == missing {
		return nil
	}
	return err
}

func (retryingConn) NewStream(_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, invalidf("%s is not a unary method: use Client.Save, Read, Subscribe or Worker", method)
}
