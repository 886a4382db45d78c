package tidemark

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var addressPattern = regexp.MustCompile(`^(?:(https?)://)?(([\w.-]+|\[[0-9A-Fa-f:.]+\]):(\d{1,5}))/?$`)

// An endpoint is a valid address, and how to reach it.
type endpoint struct {
	address      string    // host:port
	tls          *tlsFiles // Nil: plain text.
	isPrivate    bool      // It is encrypted, or goes to loopback.
	isConfigured bool      // The application has given it, and not a node.
}

// configuredEndpoints also loads the TLS files, if an address needs them.
func (c *Client) configuredEndpoints() (endpoints []endpoint, err error) {
	var addresses []string
	for _, address := range c.options.Addresses {
		addresses = append(addresses, strings.TrimSpace(address))
	}
	isEncrypted := func(address string) bool {
		return strings.HasPrefix(address, "https://") || c.options.TLS != nil && !strings.HasPrefix(address, "http://")
	}
	if slices.ContainsFunc(addresses, isEncrypted) {
		if c.tls, err = newTLSFiles(*cmp.Or(c.options.TLS, &TLS{}), c.options.Logger); err != nil {
			return nil, err
		}
	}
	for _, address := range addresses {
		e, err := c.parseEndpoint(address)
		if err != nil {
			return nil, err
		}
		e.isConfigured = true
		endpoints = append(endpoints, e)
	}
	return endpoints, nil
}

func (c *Client) parseEndpoint(given string) (endpoint, error) {
	invalid := fmt.Errorf("tidemark: %q is not a valid address: give host:port", given)
	parts := addressPattern.FindStringSubmatch(given)
	if parts == nil {
		return endpoint{}, invalid
	}
	scheme, address, host, port := parts[1], parts[2], parts[3], parts[4]
	ip, _ := netip.ParseAddr(strings.Trim(host, "[]"))
	if _, err := strconv.ParseUint(port, 10, 16); err != nil || host[0] == '[' && !ip.Is6() {
		return endpoint{}, invalid
	}
	e := endpoint{address: address}
	if scheme != "http" {
		e.tls = c.tls
	}
	e.isPrivate = e.tls != nil || host == "localhost" || ip.IsLoopback()
	if c.options.Credentials != nil && !e.isPrivate {
		return endpoint{}, errPlainText(address)
	}
	return e, nil
}

func errPlainText(address string) error {
	return fmt.Errorf("tidemark: credentials would go to %s in plain text: put https:// before its address", address)
}
