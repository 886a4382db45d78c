package tidemark

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"
)

const defaultAttemptTimeout = 10 * time.Second

// Options say how a client reaches its cluster. A zero field means its default.
type Options struct {
	// Addresses are the host:port of one or more members. The default is 127.0.0.1:7400.
	//
	// The prefix https:// encrypts, and http:// does not. Without a scheme, an address is encrypted if TLS is set, or if
	// another address has https://.
	Addresses []string
	TLS       *TLS
	// Credentials are sent in plain text to loopback addresses only.
	Credentials *Credentials
	// ClusterIdentity restricts the client to the cluster with this [Client.ClusterIdentity]. By default the client pins
	// the cluster that it finds at Addresses, and moves with a warning if another one replaces it there, as after a restore.
	ClusterIdentity string
	// DisableDiscovery keeps the client from learning the other members and following the leader.
	DisableDiscovery bool

	// RequestTimeout bounds one call with all its attempts. The default is 30 s.
	RequestTimeout time.Duration
	// AttemptTimeout bounds one attempt at one node. The default is 10 s, and all the time of the call for a request
	// above 64 KiB.
	AttemptTimeout time.Duration
	// ConnectTimeout is how long a call waits for a connection before it turns to another node. The default is 500 ms.
	ConnectTimeout time.Duration
	// RefreshInterval is how often the client asks for the members while nothing fails. The default is 5 s.
	RefreshInterval time.Duration
	// MaxInFlight limits concurrent saves. Further ones wait, within their timeout. The default is 4,096.
	MaxInFlight int
	// MaxMessageBytes is the size of the largest response that the client accepts. The default is 32 MiB.
	MaxMessageBytes int

	// Logger gets warnings, and changes of the node at the debug level. The default is [slog.Default].
	Logger *slog.Logger
	// TracerProvider makes the spans of saves and handlers. The default is the global one of OpenTelemetry.
	TracerProvider trace.TracerProvider
}

// FromEnvironment returns the options that the variables of the tidemark command give: TIDEMARK_URL, TIDEMARK_CA,
// TIDEMARK_CLIENT_CERTIFICATE, TIDEMARK_CLIENT_KEY, TIDEMARK_CLUSTER_IDENTITY, and TIDEMARK_TOKEN or else
// TIDEMARK_TOKEN_FILE. An empty variable counts as unset.
func FromEnvironment() Options {
	options := Options{ClusterIdentity: os.Getenv("TIDEMARK_CLUSTER_IDENTITY")}
	if url := os.Getenv("TIDEMARK_URL"); url != "" {
		options.Addresses = strings.Split(url, ",")
	}
	files := TLS{
		CA:          os.Getenv("TIDEMARK_CA"),
		Certificate: os.Getenv("TIDEMARK_CLIENT_CERTIFICATE"),
		Key:         os.Getenv("TIDEMARK_CLIENT_KEY"),
	}
	if files != (TLS{}) {
		options.TLS = &files
	}
	if token := os.Getenv("TIDEMARK_TOKEN"); token != "" {
		options.Credentials = Token(token)
	} else if file := os.Getenv("TIDEMARK_TOKEN_FILE"); file != "" {
		options.Credentials = TokenFile(file)
	}
	return options
}

func (o Options) withDefaults() (Options, error) {
	if len(o.Addresses) == 0 {
		o.Addresses = []string{"127.0.0.1:7400"}
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.TracerProvider == nil {
		o.TracerProvider = otel.GetTracerProvider()
	}
	err := cmp.Or(
		setDefault("RequestTimeout", &o.RequestTimeout, 30*time.Second),
		setDefault("AttemptTimeout", &o.AttemptTimeout, defaultAttemptTimeout),
		setDefault("ConnectTimeout", &o.ConnectTimeout, 500*time.Millisecond),
		setDefault("RefreshInterval", &o.RefreshInterval, 5*time.Second),
		setDefault("MaxInFlight", &o.MaxInFlight, 4096),
		setDefault("MaxMessageBytes", &o.MaxMessageBytes, 32<<20),
	)
	return o, err
}

func setDefault[T ~int | ~int64](name string, value *T, fallback T) error {
	if *value < 0 {
		return fmt.Errorf("tidemark: %s is %v, but must not be negative", name, *value)
	}
	*value = cmp.Or(*value, fallback)
	return nil
}
