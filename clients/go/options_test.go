package tidemark

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tidemark/internal/testkit"
)

// The clients in this file make no call, so they never connect.

func TestTheVersionIsThatOfTheWorkspace(t *testing.T) {
	for file, want := range map[string]string{"../../Cargo.toml": "\nversion = \"" + Version + "\"\n", "README.md": "tidemark@v" + Version} {
		if !strings.Contains(string(testkit.Must(os.ReadFile(file))), want) {
			t.Errorf("%s lacks %q", file, want)
		}
	}
}

func TestAddressesAreParsed(t *testing.T) {
	options := Options{Addresses: []string{" db1.invalid:1 ", "https://[::1]:2/", "http://localhost:3"}}
	var got []string
	for _, n := range newTestClient(t, options).topology.seeds {
		got = append(got, fmt.Sprint(n.address, " ", n.tls != nil))
	}
	testkit.Equal(t, got, []string{"db1.invalid:1 true", "[::1]:2 true", "localhost:3 false"})
	for _, address := range []string{"", "db", "db:65536", "grpc://db:1", "db:1/path", "[1.2.3.4]:1", "a:1,b:2"} {
		testkit.ErrorSays(t, testkit.ErrorOf(NewClient(Options{Addresses: []string{address}})), "not a valid address")
	}
}

func TestInvalidOptionsAreNamed(t *testing.T) {
	partial := filepath.Join(t.TempDir(), "ca.pem")
	testkit.NoError(t, os.WriteFile(partial, []byte("-----BEGIN CERTIFICATE-----\nMIIB"), 0o600))
	for said, options := range map[string]Options{
		"RequestTimeout is -1ns":     {RequestTimeout: -1},
		"MaxInFlight is -1":          {MaxInFlight: -1},
		"32 hexadecimal digits":      {ClusterIdentity: "prod"},
		"db.invalid:1 in plain text": {Addresses: []string{"db.invalid:1"}, Credentials: Token("t")},
		"must be set together":       {TLS: &TLS{Certificate: partial}},
		"paths of files":             {TLS: &TLS{CA: "-----BEGIN CERTIFICATE-----"}},
		"complete certificates":      {TLS: &TLS{CA: partial}},
	} {
		testkit.ErrorSays(t, testkit.ErrorOf(NewClient(options)), said)
	}
}

func TestOptionsComeFromTheVariablesOfTheCommand(t *testing.T) {
	for name, value := range map[string]string{
		"URL": "a:1,b:2", "CA": "ca", "CLIENT_CERTIFICATE": "pem", "CLIENT_KEY": "key", "CLUSTER_IDENTITY": "id", "TOKEN": "tma_1", "TOKEN_FILE": "f",
	} {
		t.Setenv("TIDEMARK_"+name, value)
	}
	options := FromEnvironment()
	testkit.Equal(t, options.Credentials.isOfOneNode(), true)
	options.Credentials = nil
	testkit.Equal(t, options, Options{Addresses: []string{"a:1", "b:2"}, TLS: &TLS{"ca", "pem", "key"}, ClusterIdentity: "id"})
	t.Setenv("TIDEMARK_TOKEN", "")
	testkit.Equal(t, FromEnvironment().Credentials.kind, tokenInFile)
}

func TestCredentialsAreNeverPrinted(t *testing.T) {
	for _, credentials := range []*Credentials{Token("hunter2"), Password("anna", "hunter2")} {
		if text := fmt.Sprintf("%v %+[1]v %#[1]v", credentials); strings.Contains(text, "hunter2") {
			t.Error(text)
		}
	}
}
