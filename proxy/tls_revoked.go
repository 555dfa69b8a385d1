package proxy

import (
	"time"

	"pen/proxy/internal/certs"
	"pen/state"
)

// A client with a revoked certificate fails its handshake. As with a ban, one sweep resets its open
// connections when the revocation lists change, so no request has to look at the lists.

// closeRevoked resets the connections of revoked clients, and returns when all loops have done so.
func (p *Proxy) closeRevoked() {
	inForce := p.revocations()
	p.engine.onAllLoops(func(l *loop) {
		l.conns.all(func(c *conn) {
			if l.isRevoked(c) || l.isRevokedLeftover(c, inForce) || l.isRevokedByTarget(c, inForce) {
				l.setCause(c, c.frontend.reject(Revoked, c.client))
				l.abort(c)
			}
		})
	})
}

// revocations returns the certificate revocation lists that f enforces, or nil.
func (f *frontend) revocations() *certs.Revocations { return f.trust.Load().Revocations() }

// revocations returns the certificate revocation lists of each service that has some.
func (p *Proxy) revocations() map[string]*certs.Revocations {
	all := map[string]*certs.Revocations{}
	for _, f := range *p.frontends.Load() {
		if lists := f.revocations(); lists != nil {
			all[f.name] = lists
		}
	}
	return all
}

// isRevoked reports whether the certificate of c's client is revoked by the service at which it
// arrived, or by the service that has its listener now.
func (l *loop) isRevoked(c *conn) bool {
	secure := c.half[clientSide].tls
	if secure == nil {
		return false
	}
	isIn := func(lists *certs.Revocations) bool {
		return lists != nil && lists.Revokes(secure.proof.Chains())
	}
	revokedBy := func(f *frontend) bool { return isIn(f.revocations()) || isIn(l.engine.successorsLists.Load().of(f)) }
	a := l.conns.arrival(c)
	owner := a.listener.frontend.Load()
	return revokedBy(owner) || (a.terms.service != owner && revokedBy(a.terms.service))
}

// isRevokedLeftover is isRevoked for a connection whose service has been removed, and so gets no newer
// revocation lists. The service may be back under any name, so if it had ssl_crl_file, the lists of all
// services apply.
func (l *loop) isRevokedLeftover(c *conn, inForce map[string]*certs.Revocations) bool {
	secure := c.half[clientSide].tls
	if secure == nil {
		return false
	}
	f := l.conns.arrival(c).terms.service
	if !f.removed.Load() {
		return false
	}
	for service, lists := range inForce {
		if (service == f.name || f.settings.Load().TLS.CRLFile != "") && lists.Revokes(secure.proof.Chains()) {
			return true
		}
	}
	return false
}

// isRevokedByTarget reports whether the certificate of c's client is revoked by a route's target that has
// accepted it. If that target has lost its lists, it may be back under any name, so the lists of all
// services apply.
func (l *loop) isRevokedByTarget(c *conn, inForce map[string]*certs.Revocations) bool {
	secure := c.half[clientSide].tls
	if secure == nil {
		return false
	}
	for a := range secure.proof.Admissions() {
		if l.engine.successorsLists.Load().ofNamed(a.Service, a.HadLists).Revokes(a.Chains) {
			return true
		}
		for service, lists := range inForce {
			applies := service == a.Service || (a.HadLists && inForce[a.Service] == nil)
			if applies && lists.Revokes(a.Chains) {
				return true
			}
		}
	}
	return false
}

// RevocationFaults returns which of a service's revocation lists are outdated, and why their file could
// not be read again.
func (p *Proxy) RevocationFaults(service string) (all []error) {
	if f := p.frontend(service); f != nil {
		lists := f.revocations()
		if all = lists.Outdated(time.Now()); lists != nil && lists.Err != nil {
			all = append(all, lists.Err)
		}
	}
	return all
}

// HasCRLs reports whether a file has revocation lists, and none of them is damaged.
func HasCRLs(file []byte) bool { return certs.HasCRLs(file) }

// CRLSummary describes the ssl_crl_file that a service has loaded.
type CRLSummary = certs.CRLSummary

// CRLSummaries returns a summary of the ssl_crl_file of each service that has one.
func (p *Proxy) CRLSummaries() map[string]CRLSummary {
	all := map[string]CRLSummary{}
	for service, lists := range p.revocations() {
		all[service] = lists.Summary()
	}
	return all
}

// CRLReader returns a function that finds those revocation lists in a file that a CA of the revision
// has signed.
func CRLReader(revision *state.Files) func(file []byte) state.CRLs { return certs.CRLReader(revision) }

// CRLVersion names the CA of a revocation list, and orders the lists of one series: those with the same
// signing key and distribution point.
type CRLVersion = certs.CRLVersion

// VersionOfCRL returns the version of a result of CRLReader.
func VersionOfCRL(crl state.CRL) CRLVersion { return certs.VersionOf(crl) }

// OutdatesCRL reports whether the revocation list newer can replace older. older must be zero, or have
// the same signing key and distribution point.
func OutdatesCRL(newer, older state.CRL) bool { return certs.Outdates(newer, older) }

// CRLSuffices reports whether the revocation lists in a make those in b unnecessary, because they have
// all of b's entries or supersede them. b must be zero, or have the same signing key and distribution
// point.
func CRLSuffices(a, b state.CRL) bool { return certs.Suffices(a, b) }

// MergeCRLs returns the revocation lists that must stay in force, out of two versions with the same
// signing key and distribution point. As a rule that is the newer version.
func MergeCRLs(a, b state.CRL) state.CRL { return certs.Merge(a, b) }

// SwapCRL returns a file of revocation lists in PEM and in a fixed order, with newer in place of old.
func SwapCRL(file []byte, old, newer state.CRL) []byte { return certs.SwapCRL(file, old, newer) }
