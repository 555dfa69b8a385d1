package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
	"sync/atomic"

	"pen/state"
)

// Demand is what a service with ssl_client_certificate asks of the clients that other services send to it.
type Demand struct {
	Service  string
	Settings state.TLS
	// Trust has the service's CAs and revocation lists. A store for other settings, as after a failed
	// load, admits nobody.
	Trust *atomic.Pointer[Store]
}

// noCAs verifies no client. Package tls would take a nil pool for the system's CAs.
var noCAs = &loadedCert{config: &tls.Config{ClientCAs: x509.NewCertPool()}}

// store returns the service's store, or nil if it was not loaded for d.
func (d *Demand) store() *Store {
	if t := d.Trust.Load(); t != nil && t.main != nil && t.set == d.Settings {
		return t
	}
	return nil
}

// cas returns the CAs of ssl_ca_file and ssl_ca_path, as the pool and digest of a certificate.
func (d *Demand) cas() *loadedCert {
	if t := d.store(); t != nil {
		return t.listed().all[0].loaded.Load()
	}
	return noCAs
}

// Question is how a handshake has asked for a client certificate. The zero value means that it has not.
type Question struct {
	Listener *state.TLS // the settings of the service that has made the handshake
	Target   *Demand    // the demand of the service that the server name leads to; nil: none
	CAs      Digest     // the CAs that the handshake has verified the client by
}

// askFor adds the demand of a route's target to the configuration of a connection. base is the certificate
// that the configuration was made from, and name is the client's server name. The listener's own CAs stay
// in force, so the target's then apply only to each request. askFor returns the CAs of the handshake, and
// the store with its revocation lists, which may be nil.
func (t *Store) askFor(d *Demand, own *tls.Config, base *loadedCert, name string) (cas Digest, revoker *Store) {
	verifier := base
	revoker = t
	if !t.set.AsksClients() {
		verifier = d.cas()
		revoker = d.store()
	}
	own.ClientCAs = verifier.config.ClientCAs
	own.ClientAuth = clientAuthOf(max(t.set.Client, d.Settings.Client))
	// A session is resumed only under the name, the target and the CAs that it began with.
	scope := sha256.Sum256(fmt.Appendf(nil, "%x %q %q %d %x", base.scope, strings.ToLower(name), d.Service, own.ClientAuth, verifier.trust))
	t.keys.bind(own, scope)
	return verifier.trust, revoker
}

func clientAuthOf(c state.ClientCertificate) tls.ClientAuthType {
	switch c {
	case state.ClientCertificateRequest:
		return tls.VerifyClientCertIfGiven
	case state.ClientCertificateRequired:
		return tls.RequireAndVerifyClientCert
	}
	return tls.NoClientCert
}
