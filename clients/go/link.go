package tidemark

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"math"
	"net"
	"sync/atomic"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"
)

// With the default window of HTTP/2, a page would wait after every 64 KiB.
const windowBytes = 1 << 20

// A link is one connection to a node. It never reconnects, so what its handshake has shown stays true.
type link struct {
	// name stands for the link in a probe.
	name       string
	conn       *grpc.ClientConn
	tls        *tls.Config
	hasDialed  atomic.Bool
	socket     atomic.Pointer[net.Conn]
	maxStreams atomic.Uint32
	// heard counts the messages that the node has sent.
	heard atomic.Uint64
	// received counts its bytes.
	received atomic.Int64

	linkState
}

func newLink(e endpoint, maxMessageBytes int) (*link, error) {
	l := &link{name: rand.Text(), tls: e.tls.current()}
	l.maxStreams.Store(math.MaxUint32)
	security := insecure.NewCredentials()
	if l.tls != nil {
		security = credentials.NewTLS(l.tls)
	}
	var err error
	l.conn, err = grpc.NewClient("passthrough:///"+e.address,
		grpc.WithContextDialer(l.dialOnce),
		grpc.WithTransportCredentials(settingsReader{security, l}),
		grpc.WithUserAgent("tidemark-go/"+Version),
		grpc.WithDisableRetry(),
		grpc.WithIdleTimeout(0),
		grpc.WithStaticStreamWindowSize(windowBytes),
		grpc.WithStaticConnWindowSize(windowBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessageBytes)),
	)
	return l, err
}

func (l *link) dialOnce(ctx context.Context, address string) (net.Conn, error) {
	if l.hasDialed.Swap(true) {
		return nil, errors.New("the connection has ended")
	}
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err == nil {
		l.socket.Store(&socket)
	}
	return socket, err
}

// isReady is false before the connection is made, after it has ended, and while the peer drains it.
func (l *link) isReady() bool { return l.conn.GetState() == connectivity.Ready }

// drop ends all calls at once.
func (l *link) drop() {
	// First, because gRPC would wait for a socket that is clogged.
	if socket := l.socket.Load(); socket != nil {
		(*socket).Close()
	}
	l.conn.Close()
}

// invoke makes a unary call. Its error is a failure.
func (l *link) invoke(ctx context.Context, method string, request, response proto.Message, options ...grpc.CallOption) error {
	var reached peer.Peer
	err := l.conn.Invoke(ctx, method, request, response, append([]grpc.CallOption{grpc.Peer(&reached)}, options...)...)
	if err == nil {
		l.heard.Add(1)
		return nil
	}
	f := grpcFailure(err)
	if f.outcome == refused {
		l.heard.Add(1)
	}
	if reached.Addr == nil {
		return f.beforeSending()
	}
	return f
}

// A settingsReader learns how many streams the peer allows. gRPC hides that, and lets further calls wait unnoticed.
type settingsReader struct {
	credentials.TransportCredentials
	link *link
}

func (r settingsReader) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := r.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}
	return &settingsConn{Conn: conn, link: r.link}, info, nil
}

func (r settingsReader) Clone() credentials.TransportCredentials {
	return settingsReader{r.TransportCredentials.Clone(), r.link}
}

// A settingsConn looks at the first frame of HTTP/2, which has the peer's settings, and passes everything on.
type settingsConn struct {
	net.Conn
	link   *link
	reader io.Reader
}

func (c *settingsConn) Read(p []byte) (int, error) {
	if c.reader == nil {
		var first bytes.Buffer
		framer := http2.NewFramer(nil, io.TeeReader(c.Conn, &first))
		framer.SetMaxReadFrameSize(16 << 10)
		frame, err := framer.ReadFrame()
		if err != nil {
			return 0, err
		}
		if settings, ok := frame.(*http2.SettingsFrame); ok {
			if limit, ok := settings.Value(http2.SettingMaxConcurrentStreams); ok {
				c.link.maxStreams.Store(limit)
			}
		}
		c.reader = io.MultiReader(&first, c.Conn)
	}
	n, err := c.reader.Read(p)
	c.link.received.Add(int64(n))
	return n, err
}
