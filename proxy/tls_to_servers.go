package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"

	"pen/internal/health"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/certs"
)

// With ssl_servers the handshake is part of the connect: a failed handshake is handled like a failed
// connect.

// hasServerTLS reports whether f talks TLS to its servers.
func (f *frontend) hasServerTLS() bool { return f.serverTLS.Load() != nil }

// tlsToServer makes the handshake of a health check on bare, a connection to v, and closes bare if
// that fails.
func (f *frontend) tlsToServer(ctx context.Context, client *certs.Client, bare net.Conn, v *backend.Server) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, backend.ConnectTimeout(f.settings.Load()))
	defer cancel()
	conn := tls.Client(bare, client.Config(v.HostName(), v.String(), nil))
	if err := conn.HandshakeContext(ctx); err != nil {
		bare.Close()
		return nil, serverHandshakeError(err)
	}
	return conn, nil
}

// serverHandshakeError returns the reason that is recorded for a server whose handshake has failed.
func serverHandshakeError(err error) error {
	return errors.New("TLS handshake: " + explainHandshake(err))
}

// explainHandshake explains to an operator why a handshake with a server failed.
func explainHandshake(err error) string {
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "the server speaks no TLS at this port"
	}
	// x509's own message ends with the host name, which the command `servers` would cut off.
	if wrong, ok := errors.AsType[x509.HostnameError](err); ok {
		if c := wrong.Certificate; len(c.DNSNames) == 0 && len(c.IPAddresses) == 0 {
			return "certificate has no subject alternative name, and its common name does not count"
		}
		return "certificate is not for " + wrong.Host + " (see ssl_servers_name)"
	}
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		// The message is quoted, because the names in it come from the server.
		why := strings.Trim(strconv.QuoteToASCII(strings.TrimPrefix(bad.Err.Error(), "x509: ")), `"`)
		return fmt.Sprintf("%.200s (see ssl_servers_ca_file, ssl_servers_name)", why)
	}
	switch {
	case timedOut(err):
		return "no answer in time"
	case errors.Is(err, io.EOF):
		return "closed without an answer"
	}
	return strings.TrimPrefix(plainError(err).Error(), "tls: ")
}

// Secure makes a health check of v's own port use TLS, if the service talks TLS to its servers.
func (h prober) Secure(s *health.Server, v *backend.Server) {
	f := h.frontend
	if !f.hasServerTLS() {
		return
	}
	dial := s.Dial
	s.Secure, s.Open, s.Host = true, nil, cmp.Or(s.Host, f.settings.Load().ServerTLS.Name)
	s.Dial = func(ctx context.Context, network string) (net.Conn, error) {
		conn, err := dial(ctx, network)
		if client := f.serverTLS.Load(); err == nil && client != nil && network == "tcp" {
			return f.tlsToServer(ctx, client, conn, v)
		}
		return conn, err
	}
}
