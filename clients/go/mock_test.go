package tidemark

import (
	"cmp"
	"log/slog"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"tidemark/internal/testkit"
	v1 "tidemark/v1"
)

const saves = "SaveEventsStream"

// A script has what each request of a method gets. Its last entry serves all further requests. An entry is a step or a
// []any of steps. A step is a response, a *v1.Error, a code or a status that ends the call, silent, or more. The
// responses to saves are results.
type script map[string][]any

type control int

const (
	silent control = iota // Until the call is cancelled.
	more                  // The stream stays open for the next request.
)

var (
	paid    = []NewEvent{{Type: "Paid", Data: "{}"}}
	written = &v1.WriteResult{WriteId: "w"}
)

func refusal(reason v1.Reason) *v1.Error { return &v1.Error{Reason: reason, Message: reason.String()} }

// A mockNode is a gRPC server on a loopback port that follows a script.
type mockNode struct {
	address string
	server  *grpc.Server

	mu       sync.Mutex
	script   script
	received map[string][]mockRequest
	ended    map[string]int
}

type mockRequest struct {
	message proto.Message
	headers metadata.MD
	stream  grpc.ServerStream
}

func newMockNode(t *testing.T, given script, options ...grpc.ServerOption) *mockNode {
	listener := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	m := &mockNode{
		address:  listener.Addr().String(),
		script:   script{"Ping": {&v1.PingResponse{}}, "GetServerInfo": {&v1.GetServerInfoResponse{}}},
		received: map[string][]mockRequest{},
		ended:    map[string]int{},
	}
	m.play(given)
	m.server = grpc.NewServer(append(options, grpc.UnknownServiceHandler(m.serve))...)
	go m.server.Serve(listener)
	t.Cleanup(m.server.Stop)
	return m
}

func (m *mockNode) play(given script) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for method, entries := range given {
		m.script[method] = entries
	}
}

// client has no discovery.
func (m *mockNode) client(t *testing.T, options Options) *Client {
	options.Addresses, options.DisableDiscovery = append([]string{m.address}, options.Addresses...), true
	return newTestClient(t, options)
}

func newTestClient(t *testing.T, options Options) *Client {
	options.ConnectTimeout = testkit.Patience
	options.Logger = cmp.Or(options.Logger, slog.New(slog.DiscardHandler))
	client := testkit.Must(NewClient(options))
	t.Cleanup(func() { client.Close() })
	return client
}

func (m *mockNode) requests(method string) []mockRequest {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.received[method])
}

func (m *mockNode) last(method string) mockRequest {
	all := m.requests(method)
	return all[len(all)-1]
}

func (m *mockNode) keys() (keys []string) {
	for _, request := range m.requests(saves) {
		keys = append(keys, request.message.(*v1.SaveEventsStreamRequest).Save.IdempotencyKey)
	}
	return keys
}

func (m *mockNode) waitForRequests(t *testing.T, method string, count int) {
	t.Helper()
	testkit.Eventually(t, "the node has got "+method, func() bool { return len(m.requests(method)) >= count })
}

func (m *mockNode) waitForEnd(t *testing.T, method string) {
	t.Helper()
	testkit.Eventually(t, method+" has ended", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.ended[method] > 0
	})
}

func (m *mockNode) serve(_ any, stream grpc.ServerStream) error {
	fullName, _ := grpc.MethodFromServerStream(stream)
	method := path.Base(fullName)
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.ended[method]++
	}()
	name := protoreflect.FullName(strings.ReplaceAll(fullName[1:], "/", "."))
	input := testkit.Must(protoregistry.GlobalFiles.FindDescriptorByName(name)).(protoreflect.MethodDescriptor).Input()
	headers, _ := metadata.FromIncomingContext(stream.Context())
	_ = stream.SendHeader(metadata.Pairs(incarnationHeader, "7"))
	for {
		request := testkit.Must(protoregistry.GlobalTypes.FindMessageByName(input.FullName())).New().Interface()
		if stream.RecvMsg(request) != nil {
			return nil
		}
		if goesOn, err := respond(stream, request, m.nextSteps(method, mockRequest{request, headers, stream})); !goesOn {
			return err
		}
	}
}

func (m *mockNode) nextSteps(method string, request mockRequest) []any {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.received[method] = append(m.received[method], request)
	entries := m.script[method]
	if len(entries) == 0 {
		return []any{codes.Unimplemented}
	}
	m.script[method] = entries[min(1, len(entries)-1):]
	if steps, ok := entries[0].([]any); ok {
		return steps
	}
	return entries[:1]
}

func respond(stream grpc.ServerStream, request proto.Message, steps []any) (goesOn bool, err error) {
	save, isSave := request.(*v1.SaveEventsStreamRequest)
	for _, step := range steps {
		switch step := step.(type) {
		case control:
			if step == silent {
				<-stream.Context().Done()
			}
			return step == more, nil
		case codes.Code:
			return false, status.Error(step, "")
		case error:
			return false, step
		case *v1.Error:
			if !isSave {
				return false, statusOf(codes.FailedPrecondition, step)
			}
			result := &v1.SaveEventsStreamResponse_Error{Error: step}
			_ = stream.SendMsg(&v1.SaveEventsStreamResponse{RequestId: save.RequestId, Result: result})
		case *v1.WriteResult:
			result := &v1.SaveEventsStreamResponse_Written{Written: step}
			_ = stream.SendMsg(&v1.SaveEventsStreamResponse{RequestId: save.RequestId, Result: result})
		default:
			_ = stream.SendMsg(step)
		}
	}
	return isSave, nil
}

func statusOf(code codes.Code, detail *v1.Error) error {
	return testkit.Must(status.New(code, "").WithDetails(detail)).Err()
}
