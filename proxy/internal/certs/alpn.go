package certs

import (
	"crypto/tls"
	"slices"
)

// Conn is a connection that has a say in its handshake.
type Conn interface {
	// Protocols are those that its client may choose by ALPN, the best first.
	Protocols() []string
	// BeforeTicket is called when the next record that is written is a ticket of that version
	// of TLS, or ends with one.
	BeforeTicket(version uint16)
}

// forConn returns the configuration for a connection.
func forConn(cfg *tls.Config, hello *tls.ClientHelloInfo) *tls.Config {
	conn, ok := hello.Conn.(Conn)
	if !ok {
		return cfg
	}
	own := cfg.Clone()
	own.WrapSession = func(cs tls.ConnectionState, ss *tls.SessionState) ([]byte, error) {
		conn.BeforeTicket(cs.Version)
		return cfg.WrapSession(cs, ss)
	}
	// Package tls would refuse a client that knows none of them, such as one of HTTP/1.0.
	if slices.ContainsFunc(conn.Protocols(), func(p string) bool { return slices.Contains(hello.SupportedProtos, p) }) {
		own.NextProtos = conn.Protocols()
	}
	return own
}
