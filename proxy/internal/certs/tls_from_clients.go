package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"slices"

	"pen/state"
)

// minVersion is the oldest version of TLS that a client may speak.
const minVersion = tls.VersionTLS12

// newLoadedCert makes a certificate ready for use. name is its file name in ssl_sni_path, or empty
// for the default certificate.
func (t *Store) newLoadedCert(b *bundle, name string) *loadedCert {
	suites, _ := cipherList(t.set.Ciphers) // validated by New
	cfg := &tls.Config{
		Certificates: []tls.Certificate{b.certificate},
		MinVersion:   minVersion,
		CipherSuites: suites,
		ClientCAs:    b.authorities,
	}
	switch t.set.Versions {
	case state.TLSNot12:
		cfg.MinVersion = tls.VersionTLS13
	case state.TLSNot13:
		cfg.MaxVersion = tls.VersionTLS12
	}
	switch t.set.Client {
	case state.ClientCertificateRequest:
		cfg.ClientAuth = tls.VerifyClientCertIfGiven
	case state.ClientCertificateRequired:
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	}
	// A ticket is valid only for the service, server name and client CAs that it was issued under.
	scope := sha256.Sum256(fmt.Appendf(nil, "pen ticket %q %q %d %x", t.service, name, t.set.Client, b.trust))
	cfg.WrapSession = func(cs tls.ConnectionState, ss *tls.SessionState) ([]byte, error) {
		ss.Extra = append(ss.Extra, scope[:])
		return cfg.EncryptTicket(cs, ss)
	}
	cfg.UnwrapSession = func(identity []byte, cs tls.ConnectionState) (*tls.SessionState, error) {
		ss, err := cfg.DecryptTicket(identity, cs)
		if err != nil || ss == nil || !slices.ContainsFunc(ss.Extra, func(b []byte) bool { return string(b) == string(scope[:]) }) {
			return nil, err
		}
		return ss, nil
	}
	return &loadedCert{config: cfg, leaf: b.certificate.Certificate[0]}
}
