package tidemark

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"

	v1 "tidemark/v1"
)

var identityPattern = regexp.MustCompile(`^[0-9a-f]{32}(-[0-9a-f]{16})?$`)

// identity knows which cluster a client talks to. docs/adr/029-cluster-identity.md has the rules.
type identity struct {
	isStrict bool

	mu  sync.Mutex
	pin pin
}

// A pin is the identity of a cluster as known at one moment. Its text is empty at first, and grows.
type pin struct {
	text string
	// cluster has the latest text. All pins share it until the client moves to another cluster.
	cluster *atomic.Pointer[string]
}

func newPin(text string) pin {
	p := pin{text, new(atomic.Pointer[string])}
	p.cluster.Store(&text)
	return p
}

// latestText is the longest text that the cluster of this pin has had.
func (p pin) latestText() string {
	if p.cluster == nil {
		return ""
	}
	return *p.cluster.Load()
}

func newIdentity(given string) (*identity, error) {
	text := strings.ToLower(strings.TrimSpace(given))
	if given != "" && !identityPattern.MatchString(text) {
		return nil, fmt.Errorf("tidemark: ClusterIdentity is %q, but must be 32 hexadecimal digits, optionally with - and 16 more", given)
	}
	return &identity{isStrict: given != "", pin: newPin(text)}, nil
}

func (i *identity) current() pin {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.pin
}

func (i *identity) move(text string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.pin = newPin(text)
}

// An identityReport is a response that names the cluster of its node.
type identityReport interface {
	GetClusterIdentity() string
}

// verify calls ask, which fills the report, and returns the pin that the node matches.
func (i *identity) verify(e endpoint, report identityReport, ask func(pin) error) (pin, error) {
	for {
		asked := i.current()
		err := ask(asked)
		if err == nil {
			var matched pin
			if matched, err = i.match(e, report.GetClusterIdentity()); err == nil {
				return matched, nil
			}
		}
		// A node that lacks the nonce catches up only if the question names it.
		if f, ok := asFailure(err); !ok || foreignIdentity(f.err) == "" || asked == i.current() {
			return pin{}, err
		}
	}
}

func (i *identity) match(e endpoint, reported string) (pin, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if reported != "" && !strings.HasPrefix(reported, i.pin.text) {
		return pin{}, &failure{refused, otherCluster(e.address+" belongs to", reported, i.pin.text)}
	}
	if reported != "" && e.isConfigured {
		i.pin.text = reported
		i.pin.cluster.Store(&reported)
	}
	return i.pin, nil
}

// A bond keeps the calls of one save, read or decision at one cluster. A nil bond keeps nothing.
type bond struct {
	pin     pin  // Of the latest call.
	isFixed bool // Further calls may only go where the latest one went.
}

// check comes right before each call is sent. Its error is final.
func (b *bond) check(p pin) error {
	switch {
	case b == nil:
	case !b.isFixed || b.pin.cluster == nil:
		b.pin = p
	case p.cluster != b.pin.cluster && !strings.HasPrefix(p.text, b.pin.latestText()):
		return otherCluster("this cannot continue, because the client now talks to", p.text, b.pin.latestText())
	}
	return nil
}

// foreignIdentity is what a node of another cluster has reported, or else empty.
func foreignIdentity(err *APIError) string {
	if err.Reason != v1.Reason_OTHER_CLUSTER {
		return ""
	}
	return err.Detail.GetSubject().GetWhat()
}

func otherCluster(prefix, found, wanted string) *APIError {
	return apiError(&v1.Error{
		Code:    int32(codes.FailedPrecondition),
		Message: fmt.Sprintf("%s the cluster %s, not to %s", prefix, found, wanted),
		Reason:  v1.Reason_OTHER_CLUSTER,
		Detail:  &v1.Error_Subject{Subject: &v1.Subject{What: found}},
	})
}
