package acme

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	rfc8555 "github.com/mholt/acmez/v3/acme"

	"pen/internal/base/textfmt"
	"pen/proxy"
	"pen/state"
)

const (
	requestTimeout = 30 * time.Second
	maxResponse    = 1 << 20 // bytes
	pollInterval   = 500 * time.Millisecond
)

// client talks to the CA for one job. It is not safe for concurrent use.
type client struct {
	*rfc8555.Client
	transport  *http.Transport
	retryAfter time.Duration // that the CA has asked for with its last response, if that was a refusal
}

// connect returns a client, which the caller closes.
func (m *Manager) connect(s state.ACME) (*client, error) {
	roots, err := m.LoadRoots(s.CAFile)
	if err != nil {
		return nil, err
	}
	c := &client{transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: roots}}}
	c.Client = &rfc8555.Client{
		Directory: s.Directory(), UserAgent: m.UserAgent, PollInterval: pollInterval,
		HTTPClient: &http.Client{Transport: c, Timeout: requestTimeout},
	}
	return c, nil
}

func (c *client) close() { c.transport.CloseIdleConnections() }

// RoundTrip adds what the library lacks: a bound on responses, and the Retry-After of a refusal.
func (c *client) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := c.transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	resp.Body, c.retryAfter = http.MaxBytesReader(nil, resp.Body, maxResponse), 0
	if resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable {
		c.retryAfter = parseRetryAfter(resp.Header.Get("Retry-After"))
	}
	return resp, nil
}

func parseRetryAfter(text string) time.Duration {
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return time.Until(at)
	}
	return 0
}

// LoadRoots reads acme_ca_file; for the empty name it returns nil, which stands for the system's
// CAs. If the file can not be read any more it returns what was read before, so call it once ahead
// of chroot and the change of user.
func (m *Manager) LoadRoots(file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	roots, err := ReadRoots(file)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.caFile, m.roots = file, roots
	} else if m.caFile != file {
		return nil, err
	}
	return m.roots, nil
}

// ReadRoots reads the certificates of acme_ca_file.
func ReadRoots(file string) (*x509.CertPool, error) {
	roots, err := proxy.ReadAuthorities(file)
	if err != nil {
		return nil, fmt.Errorf("acme_ca_file: %w", err)
	}
	return roots, nil
}

// describe shortens an error that carries a problem document to what the CA has said. The library
// adds its attempts and URLs, which push that out of a line.
func describe(err error) string {
	p, ok := errors.AsType[rfc8555.Problem](err)
	if !ok {
		return err.Error()
	}
	text := strings.TrimPrefix(p.Type, rfc8555.ProblemTypeNamespace) + ": " + p.Detail
	for _, sub := range p.Subproblems {
		text += "; " + sub.Detail
	}
	return text
}

// errorText makes an error, which may quote the CA, fit for a record and for one line.
func errorText(err error) string {
	return textfmt.Truncate(textfmt.Printable(err.Error()), state.MaxReason)
}
