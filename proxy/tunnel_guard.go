package proxy

import (
	"bytes"
	"errors"
	"net/http"
	"net/netip"
)

var errGuardedTargets = errors.New("CONNECT is refused, since a tunnel would bypass the access control of another service on this listener")

// forbidsTunnel reports whether a request at entry f is a CONNECT from a client that one of f's targets
// might refuse. Some web servers answer CONNECT exactly as a forward proxy does, and would then serve
// that target's requests in the tunnel.
func (f *frontend) forbidsTunnel(client netip.Addr, head []byte) bool {
	return bytes.HasPrefix(head, []byte(http.MethodConnect+" ")) &&
		f.hasTarget(func(to *frontend) bool { return to.mayRefuse(client) })
}

// mayRefuse reports whether f denies the client some or all of its requests. Maintenance does not count:
// it would stop the listener's tunnels whenever another site is closed.
func (f *frontend) mayRefuse(client netip.Addr) bool {
	return len(f.restrictions()) > 0 ||
		!f.backend.Permits(f.backend.Spec().ClientACL, client) ||
		f.settings.Load().HTTP.Respond/100 == 4
}
