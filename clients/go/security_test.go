package tidemark_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"tidemark"
	"tidemark/internal/testkit"
	v1 "tidemark/v1"
)

// A secureNode is that of scripts/check/with-test-nodes.py.
type secureNode struct{ address, secrets string }

func newSecureNode(t *testing.T) secureNode {
	node := secureNode{os.Getenv("TEST_SECURE_ADDRESS"), os.Getenv("TEST_SECRETS")}
	if node.address == "" {
		t.Fatal("there is no node with TLS: run the tests through scripts/check/with-test-nodes.py")
	}
	return node
}

func (n secureNode) file(name string) string { return filepath.Join(n.secrets, name) }

func (n secureNode) secret(name string) string {
	return string(testkit.Must(os.ReadFile(n.file(name))))
}

func (n secureNode) options(credentials *tidemark.Credentials) tidemark.Options {
	return tidemark.Options{TLS: &tidemark.TLS{CA: n.file("ca.pem")}, Credentials: credentials}
}

func saveInShop(t *testing.T, client *tidemark.Client) (tidemark.Written, error) {
	return client.Save(t.Context(), "shop", tidemark.Events(counted{1}))
}

func TestEachKindOfCredentialsServesCallsAndStreams(t *testing.T) {
	t.Parallel()
	node := newSecureNode(t)
	for name, options := range map[string]tidemark.Options{
		"token":       node.options(tidemark.Token(node.secret("anna.token"))),
		"token file":  node.options(tidemark.TokenFile(node.file("anna.token"))),
		"admin token": node.options(tidemark.TokenFile(node.file("admin.token"))),
		"password":    node.options(tidemark.Password("anna", node.secret("anna.password"))),
		"certificate": {TLS: &tidemark.TLS{CA: node.file("ca.pem"), Certificate: node.file("client-anna.pem"), Key: node.file("client-anna.key")}},
	} {
		t.Run(name, func(t *testing.T) {
			client := connect(t, options, node.address)
			written := testkit.Must(saveInShop(t, client))
			own := tidemark.WriteID(written.WriteID)
			testkit.Equal(t, testkit.Must(client.Count(t.Context(), "shop", own)), 1)
			item := testkit.Must(client.Subscribe("shop", tidemark.SubscribeOptions{Query: own}).Receive(t.Context()))
			testkit.Equal(t, item.Event.Position, written.Position)
		})
	}
}

func TestWrongCredentialsAreFinalAndSayWhy(t *testing.T) {
	t.Parallel()
	node := newSecureNode(t)
	for credentials, said := range map[*tidemark.Credentials]string{
		nil:                                      "credentials",
		tidemark.Token("tmk_wrong"):              "not valid",
		tidemark.Password("nobody", "wrong"):     "not valid",
		tidemark.Token("two words"):              "one word of ASCII",
		tidemark.TokenFile(node.file("missing")): "cannot read the token file",
	} {
		_, err := saveInShop(t, connect(t, node.options(credentials), node.address))
		testkit.ErrorSays(t, err, said)
		testkit.Equal(t, tidemark.ReasonOf(err), v1.Reason_UNAUTHENTICATED)
	}
	_, err := connect(t, node.options(tidemark.TokenFile(node.file("anna.token"))), node.address).CreateBoundary(t.Context(), "other")
	testkit.Equal(t, tidemark.ReasonOf(err), v1.Reason_PERMISSION_DENIED)
}

func TestSavesContinueWhileTheirTokenIsReplacedAndRevoked(t *testing.T) {
	t.Parallel()
	node, file := newSecureNode(t), filepath.Join(t.TempDir(), "token")
	access := v1.NewAccessClient(connect(t, node.options(tidemark.TokenFile(node.file("admin.token"))), node.address).Conn())
	former := testkit.Must(access.IssueToken(t.Context(), &v1.IssueTokenRequest{User: "anna"}))
	testkit.NoError(t, os.WriteFile(file, []byte(former.Secret), 0o600))
	client := connect(t, node.options(tidemark.TokenFile(file)), node.address)
	testkit.Must(saveInShop(t, client))
	testkit.NoError(t, os.WriteFile(file, []byte(node.secret("anna.token")), 0o600))
	testkit.Must(access.RevokeToken(t.Context(), &v1.RevokeTokenRequest{Id: former.Token.Id}))
	testkit.Must(saveInShop(t, client))
}

func TestANodeOfAnotherAuthorityIsNotTrusted(t *testing.T) {
	t.Parallel()
	node := newSecureNode(t)
	_, err := tidemark.Connect(t.Context(), tidemark.Options{
		Addresses: []string{node.address}, TLS: &tidemark.TLS{CA: node.file("clients-ca.pem")},
		RequestTimeout: 3 * time.Second, ConnectTimeout: testkit.Patience,
	})
	testkit.ErrorSays(t, testkit.ErrorAs[*tidemark.UnavailableError](t, err), "unknown authority")
}
