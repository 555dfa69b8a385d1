package proxy

import (
	"bytes"
	"errors"
	"net/http"
	"net/netip"
)

var errGuardedTargets = errors.New("CONNECT is refused, since a tunnel would bypass the access control of this listener or its targets")

// forbidsTunnel reports whether a request at entry f is a CONNECT from a client whose other requests
// might be refused. Some web servers answer CONNECT exactly as a forward proxy does, and would then
// serve those requests in the tunnel. f's own `path`, `auth` and client_acl judge the CONNECT itself.
func (f *frontend) forbidsTunnel(from requester, head []byte) bool {
	if !bytes.HasPrefix(head, []byte(http.MethodConnect+" ")) {
		return false
	}
	isBoundToOneRoute := from.boundTo != nil && f.router.Load() != nil
	return isBoundToOneRoute ||
		f.respondsWithRefusal() ||
		f.hasTarget(func(to *frontend) bool { return to.mayRefuse(from.addr) })
}

// mayRefuse reports whether f denies the client some or all of its requests. Maintenance does not count:
// it would stop the listener's tunnels whenever another site is closed.
func (f *frontend) mayRefuse(client netip.Addr) bool {
	return len(f.restrictions()) > 0 ||
		!f.backend.Permits(f.backend.Spec().ClientACL, client) ||
		f.respondsWithRefusal()
}

func (f *frontend) respondsWithRefusal() bool { return f.settings.Load().HTTP.Respond/100 == 4 }
