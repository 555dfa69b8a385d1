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
	"pen/proxy/internal/certs"
)

// With ssl_servers the handshake is a part of the connect: a server that does not come through it has
// failed, and the client gets the next one.

// hasServerTLS reports whether f talks TLS to its servers.
func (f *frontend) hasServerTLS() bool { return f.serverTLS.Load() != nil }

// tlsToServer makes a TLS connection of one to v, which is closed if that fails. Reads wait.
func (f *frontend) tlsToServer(ctx context.Context, client *certs.Client, bare net.Conn, v *server, protocols []string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout(f.settings.Load()))
	defer cancel()
	conn := tls.Client(newTLSTransport(bare, nil), client.Config(v.hostName(), v.String(), protocols))
	if err := conn.HandshakeContext(ctx); err != nil {
		bare.Close()
		return nil, fmt.Errorf("TLS handshake: %s", explainHandshake(err))
	}
	return conn, nil
}

// explainHandshake says for an operator why one with a server has failed.
func explainHandshake(err error) string {
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "the server speaks no TLS at this port"
	}
	if wrong, ok := errors.AsType[x509.HostnameError](err); ok { // package x509 says that last, where `servers` cuts it off
		return "certificate is not for " + wrong.Host + " (see ssl_servers_name)"
	}
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		// The names in it are the server's words.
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

// hostName is the name or address by which v was given.
func (v *server) hostName() string {
	if v.path != "" {
		return "localhost"
	}
	v.sync.mu.Lock()
	defer v.sync.mu.Unlock()
	return v.sync.addr.Host
}

// checkOverTLS lets the health checks of a server go the way of its clients.
func (f *frontend) checkOverTLS(s *health.Server, v *server) {
	dial := s.Dial
	s.Secure, s.Open, s.Host = true, nil, cmp.Or(s.Host, f.settings.Load().ServerTLS.Name)
	s.Dial = func(ctx context.Context, network string) (net.Conn, error) {
		conn, err := dial(ctx, network)
		if client := f.serverTLS.Load(); err == nil && client != nil && network == "tcp" {
			return f.tlsToServer(ctx, client, conn, v, nil)
		}
		return conn, err
	}
}
