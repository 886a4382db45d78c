package tidemark

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	v1 "tidemark/v1"
)

const (
	byteOrderMark = "\ufeff"
	// A session lasts 12 hours.
	sessionUsedFor = 11 * time.Hour
	// After wrong passwords, a node allows one attempt in this time.
	wrongPasswordPause = 10 * time.Second
)

// Credentials are a token, a file that holds one, or a password. Printing them shows no secret.
type Credentials struct {
	kind credentialsKind
	user string
	// A function, so that no formatter can reach the value.
	secret func() (string, error)
}

type credentialsKind int

const (
	fixedToken credentialsKind = iota
	tokenInFile
	userPassword
)

// Token returns credentials for a token of the cluster, the content of a node's admin.token, or a JWT.
func Token(token string) *Credentials {
	return &Credentials{kind: fixedToken, secret: func() (string, error) { return cleanToken(token) }}
}

// TokenFile returns credentials for a token in a file, which may be replaced while the client runs.
func TokenFile(path string) *Credentials {
	path = absolute(path)
	return &Credentials{kind: tokenInFile, secret: func() (string, error) {
		content, err := os.ReadFile(path)
		if err != nil {
			return "", unusableToken(fmt.Sprintf("cannot read the token file: %v", err))
		}
		return cleanToken(string(content))
	}}
}

// Password returns credentials with which the client logs in, and does so again when its session expires.
func Password(user, password string) *Credentials {
	return &Credentials{kind: userPassword, user: user, secret: func() (string, error) { return password, nil }}
}

func cleanToken(text string) (string, error) {
	token := strings.TrimSpace(strings.TrimPrefix(text, byteOrderMark))
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r < '!' || r > '~' }) {
		return "", unusableToken("the token is empty, or is not one word of ASCII")
	}
	return token, nil
}

func unusableToken(why string) error {
	return &failure{refused, &APIError{Code: codes.Unauthenticated, Reason: v1.Reason_UNAUTHENTICATED, Message: why}}
}

// isOfOneNode reports whether they are an admin.token, which other members do not accept.
func (c *Credentials) isOfOneNode() bool {
	if c == nil || c.kind == userPassword {
		return false
	}
	token, _ := c.secret()
	return strings.HasPrefix(token, "tma_")
}

// An authorizer supplies the authorization header for all calls of one client.
type authorizer struct {
	credentials *Credentials // Nil: there is no header.

	mu            sync.Mutex
	header        string
	wrongPassword error
	knownSince    time.Time
	goodUntil     time.Time
	login         *login
}

// A login is shared by all calls that wait for it.
type login struct {
	node *node
	done chan struct{}
	err  error
}

func (a *authorizer) canChange() bool {
	return a.credentials != nil && a.credentials.kind != fixedToken
}

// latest never waits, and may return an expired header.
func (a *authorizer) latest() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.header
}

// expire is called when a node has not accepted the header.
func (a *authorizer) expire() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.credentials == nil || a.wrongPassword != nil {
		return
	}
	a.goodUntil = a.knownSince
	if a.credentials.kind == userPassword {
		// Calls that were refused together share one login.
		a.goodUntil = a.knownSince.Add(time.Second)
	}
}

// current returns the header, and logs in at n if that is necessary.
func (a *authorizer) current(ctx context.Context, n *node) (string, error) {
	if a.credentials == nil {
		return "", nil
	}
	for {
		header, pending, err := a.renew(n)
		if pending == nil {
			return header, err
		}
		select {
		case <-pending.done:
		case <-ctx.Done():
			return "", noResponse(notSent)
		}
		// Why another node has failed says nothing about this one, which may be the only one of the right cluster.
		if pending.err != nil && pending.node == n {
			return "", pending.err
		}
	}
}

// renew returns a header that has not expired, or else the login to wait for.
func (a *authorizer) renew(n *node) (string, *login, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Now().Before(a.goodUntil) {
		return a.header, nil, a.wrongPassword
	}
	secret, err := a.credentials.secret()
	if err != nil {
		return "", nil, err
	}
	if a.credentials.kind != userPassword {
		a.accept(secret, rereadAfter)
		return a.header, nil, nil
	}
	if a.login == nil {
		a.login = &login{node: n, done: make(chan struct{})}
		go a.logIn(a.login, secret)
	}
	return "", a.login, nil
}

func (a *authorizer) logIn(l *login, password string) {
	defer close(l.done)
	ctx, cancel := context.WithTimeout(l.node.client.lifetime, l.node.client.options.AttemptTimeout)
	defer cancel()
	var response v1.LogInResponse
	request, err := encode(&v1.LogInRequest{User: a.credentials.user, Password: password})
	if err == nil {
		err = l.node.unary(ctx, call{method: v1.Access_LogIn_FullMethodName}, request, &response)
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.login = nil
	switch f, isFailure := asFailure(err); {
	case err == nil:
		a.accept(response.Secret, sessionUsedFor)
	case !isFailure:
		l.err = err
	case f.err.Code == codes.Unauthenticated:
		a.wrongPassword, a.goodUntil = f, time.Now().Add(wrongPasswordPause)
	default:
		l.err = f.beforeSending()
	}
}

func (a *authorizer) accept(token string, usedFor time.Duration) {
	a.header, a.wrongPassword, a.knownSince = "Bearer "+token, nil, time.Now()
	a.goodUntil = a.knownSince.Add(usedFor)
}
