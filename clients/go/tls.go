package tidemark

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// TLS has the paths of PEM files. They may be replaced while the client runs: new calls use them within a second.
type TLS struct {
	// CA is the authority that has signed the certificates of the nodes. By default the system's authorities are trusted.
	CA string
	// Certificate and Key identify the client. Set both or neither.
	Certificate, Key string
}

// rereadAfter is how long the content of a token file or a TLS file is used before the file is read again.
const rereadAfter = time.Second

type tlsFiles struct {
	paths  [3]string // CA, certificate and key.
	logger *slog.Logger

	mu        sync.Mutex
	contents  [3]string
	config    *tls.Config
	goodUntil time.Time
}

func newTLSFiles(given TLS, logger *slog.Logger) (*tlsFiles, error) {
	if (given.Certificate == "") != (given.Key == "") {
		return nil, errors.New("tidemark: a client certificate and its key must be set together")
	}
	f := &tlsFiles{logger: logger}
	for i, path := range []string{given.CA, given.Certificate, given.Key} {
		if strings.Contains(path, "-----BEGIN ") {
			return nil, errors.New("tidemark: TLS takes the paths of files, not their content")
		}
		f.paths[i] = absolute(path)
	}
	if err := f.load(); err != nil {
		return nil, fmt.Errorf("tidemark: cannot use the TLS files: %w", err)
	}
	return f, nil
}

// absolute keeps a path valid if the process changes its directory.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil && path != "" {
		return abs
	}
	return path
}

func (f *tlsFiles) hasCertificate() bool { return f != nil && f.paths[1] != "" }

// current returns the same pointer until the files change, and nil for plain text.
func (f *tlsFiles) current() *tls.Config {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Now().After(f.goodUntil) {
		if err := f.load(); err != nil {
			f.logger.Debug("tidemark: the former TLS files stay in use", "error", err)
		}
	}
	return f.config
}

// expire makes the next call read the files.
func (f *tlsFiles) expire() {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.goodUntil = time.Time{}
}

func (f *tlsFiles) load() error {
	f.goodUntil = time.Now().Add(rereadAfter)
	var contents [3]string
	for i, path := range f.paths {
		if path == "" {
			continue
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		contents[i] = strings.TrimPrefix(string(content), byteOrderMark)
	}
	if f.config != nil && contents == f.contents {
		return nil
	}
	config := &tls.Config{}
	if f.paths[0] != "" {
		var err error
		if config.RootCAs, err = parseAuthorities([]byte(contents[0])); err != nil {
			return fmt.Errorf("%s: %w", f.paths[0], err)
		}
	}
	if f.hasCertificate() {
		pair, err := tls.X509KeyPair([]byte(contents[1]), []byte(contents[2]))
		if err != nil {
			return fmt.Errorf("%s with %s: %w", f.paths[1], f.paths[2], err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	f.contents, f.config = contents, config
	return nil
}

// parseAuthorities refuses a file that is only partly written, which AppendCertsFromPEM would accept.
func parseAuthorities(content []byte) (*x509.CertPool, error) {
	pool, found := x509.NewCertPool(), 0
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		pool.AddCert(certificate)
		found++
	}
	if found == 0 || found != bytes.Count(content, []byte("-----BEGIN CERTIFICATE-----")) {
		return nil, errors.New("the file must contain complete certificates in PEM")
	}
	return pool, nil
}
