package proxy

import (
	"time"

	"pen/proxy/internal/certs"
	"pen/state"
)

// A revoked client fails its handshake. As with a ban, one sweep resets its open connections when the lists
// change, so no request looks at them.

// closeRevoked resets the connections of revoked clients, and waits for that.
func (e *engine) closeRevoked() {
	e.onAllLoops(func(l *loop) {
		l.conns.all(func(c *conn) {
			if l.isRevoked(c) {
				l.setCause(c, c.frontend.reject(Revoked, c.client))
				l.abort(c)
			}
		})
	})
}

// isRevoked reports whether c's certificate is revoked by its service, or by the one that has its
// listener now.
func (l *loop) isRevoked(c *conn) bool {
	secure := c.half[clientSide].tls
	if secure == nil {
		return false
	}
	revokedBy := func(f *frontend) bool {
		lists := f.tls.Load().Revocations()
		return lists != nil && lists.Revokes(secure.conn.ConnectionState().VerifiedChains)
	}
	a := l.conns.arrival(c)
	owner := a.listener.frontend.Load()
	return revokedBy(owner) || a.terms.service != owner && revokedBy(a.terms.service)
}

// RevocationFaults returns which of a service's revocation lists are outdated, and why their file could
// not be read again.
func (p *Proxy) RevocationFaults(service string) (all []error) {
	if f := p.frontend(service); f != nil {
		lists := f.tls.Load().Revocations()
		if all = lists.Outdated(time.Now()); lists != nil && lists.Err != nil {
			all = append(all, lists.Err)
		}
	}
	return all
}

// HasCRLs reports whether a file has revocation lists.
func HasCRLs(file []byte) bool { return certs.HasCRLs(file) }

// CRLSetback is what a file of revocation lists loses against the current revision.
type CRLSetback = certs.CRLSetback

// CompareCRLs returns that for a file of the next revision. It is empty for any other kind of file.
func CompareCRLs(name string, current, next *state.Files) CRLSetback {
	return certs.CompareCRLs(name, current, next)
}
