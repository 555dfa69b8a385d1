package proxy

import (
	"net/netip"
)

// logNotTransparent counts a connect that could not use the client's address despite transparent.
// It logs once per server, since the cause is usually the same for all its clients.
func (f *frontend) logNotTransparent(v *server, client netip.Addr, err error) {
	f.notTransparent.Add(1)
	if v.loggedNotTransparent.CompareAndSwap(false, true) {
		f.log.Warn("the server sees this machine's address and not the client's", "service", f.name, v.attrs(), "client", client, "err", err)
	}
}
