package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"runtime"

	"pen/internal/base/ciphers"
	"pen/proxy/internal/files"
	"pen/state"
)

// Client makes the TLS configurations for connections to servers. The zero value trusts no CA.
type Client struct {
	set      state.ServerTLS
	roots    *x509.CertPool
	sessions tls.ClientSessionCache
	// systemCalls is set if the operating system verifies the certificates, for which it may read files
	// and fetch intermediate certificates.
	systemCalls blockingCalls
}

// NewClient returns a Client for the settings. Unless they turn verification off, it reads the CAs that
// they name, or else the system's.
func NewClient(fsys files.Source, set state.ServerTLS) (*Client, error) {
	c := &Client{set: set, sessions: tls.NewLRUClientSessionCache(state.MaxServers)}
	if set.Mode == state.ServerTLSInsecure {
		return c, nil
	}
	var err error
	c.roots, err = ServerAuthorities(fsys, set.CAFile)
	if err != nil {
		return nil, fmt.Errorf("CA certificates for servers: %w", err)
	}
	// Package x509 accepts an empty pool, but every handshake would fail.
	if c.roots.Equal(x509.NewCertPool()) {
		return nil, fmt.Errorf("CA certificates for servers: %s has none; set ssl_servers_ca_file to a file with their CA certificate", cmp.Or(set.CAFile, "this system"))
	}
	if set.CAFile == "" && (runtime.GOOS == "windows" || runtime.GOOS == "darwin") {
		c.systemCalls = make(blockingCalls, maxBlocked)
	}
	return c, nil
}

// ServerAuthorities returns the CAs in a file that are trusted for server authentication; for an empty
// file name it returns the system's CAs.
func ServerAuthorities(fsys files.Source, file string) (*x509.CertPool, error) {
	if file == "" {
		return x509.SystemCertPool()
	}
	all, faults, err := readAuthorities(fsys, file)
	if err = cmp.Or(err, errors.Join(faults...)); err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, a := range all {
		if a.trust.allows(serverAuth) {
			pool.AddCert(a.Certificate)
		}
	}
	return pool, nil
}

// lenientSuites is computed once, since each connection to a server gets a configuration.
var lenientSuites = ciphers.Lenient()

// Config returns the configuration for the server at address, whose configured name is host.
func (c *Client) Config(host, address string, protocols []string) *tls.Config {
	cfg := &tls.Config{
		ServerName:         cmp.Or(c.set.Name, host),
		RootCAs:            c.roots,
		InsecureSkipVerify: c.set.Mode == state.ServerTLSInsecure,
		MinVersion:         tls.VersionTLS12,
		NextProtos:         protocols,
	}
	if cfg.InsecureSkipVerify {
		cfg.CipherSuites = lenientSuites
	}
	if c.roots == nil {
		cfg.RootCAs = x509.NewCertPool()
	}
	if c.sessions != nil {
		cfg.ClientSessionCache = serverSessions{c.sessions, address + " "}
	}
	return cfg
}

// AvoidBlocking changes cfg, a result of Config, for a handshake on conn: a verification that may block
// runs outside the event loop.
func (c *Client) AvoidBlocking(cfg *tls.Config, conn Suspender) {
	if c.systemCalls == nil || cfg.ServerName == "" { // package tls refuses to verify without a name
		return
	}
	cfg.InsecureSkipVerify = true // VerifyConnection takes over, also for a resumed session
	cfg.VerifyConnection = func(cs tls.ConnectionState) error {
		var err error
		if !c.systemCalls.run(conn, func() { err = verifyServer(cs.PeerCertificates, cfg) }) {
			return net.ErrClosed
		}
		return err
	}
}

// verifyServer verifies a server's chain, which is not empty, as package tls does.
func verifyServer(chain []*x509.Certificate, cfg *tls.Config) error {
	opts := x509.VerifyOptions{Roots: cfg.RootCAs, DNSName: cfg.ServerName, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		opts.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(opts); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

// serverSessions separates the cached sessions of servers that share a name.
type serverSessions struct {
	all    tls.ClientSessionCache
	prefix string
}

func (s serverSessions) Get(name string) (*tls.ClientSessionState, bool) {
	return s.all.Get(s.prefix + name)
}

func (s serverSessions) Put(name string, cs *tls.ClientSessionState) { s.all.Put(s.prefix+name, cs) }
