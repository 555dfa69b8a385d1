package certs

import (
	"crypto/tls"
	"slices"
)

// Conn is a client's connection that takes part in configuring its handshake.
type Conn interface {
	// Protocols returns the ALPN protocols on offer, in order of preference.
	Protocols() []string
	// BeforeTicket is called when the next record to be written is a session ticket, or ends with
	// one. version is that of TLS.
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
	// Package tls would refuse a client that offers none of them, such as an HTTP/1.0 client.
	if slices.ContainsFunc(conn.Protocols(), func(p string) bool { return slices.Contains(hello.SupportedProtos, p) }) {
		own.NextProtos = conn.Protocols()
	}
	return own
}
