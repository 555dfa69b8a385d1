package proxy

import (
	"net/netip"

	"pen/proxy/internal/backend"
)

// An unchecked port is any port of a server but the one that shows whether it is up; see
// internal/backend/unchecked_ports.go.

// listenerOf returns the listener of c's client, or nil.
func (l *loop) listenerOf(c *conn) *listener {
	if c.phase == phaseFlow {
		return l.flows.at(c.index).listener
	}
	return l.conns.arrival(c).listener
}

// listenerPort returns the port that c's client has used, if its service has several; otherwise 0. It
// also returns 0 with HTTP, because the pool of server connections knows only one port for each
// server.
func (l *loop) listenerPort(c *conn) uint16 {
	if !c.frontend.settings.Load().HasSeveralPorts() || c.half[clientSide].is(speaksHTTP) || l.listenerOf(c) == nil {
		return 0
	}
	return l.listenerOf(c).bound.Port()
}

// choosePort decides at which port c reaches v. The choice holds as long as c stays with v, even if
// the settings change.
func (l *loop) choosePort(c *conn, v *backend.Server) {
	serverHalf, port := &c.half[serverSide], l.listenerPort(c)
	if port != 0 && c.frontend.backend.IsUnchecked(v, port) {
		serverHalf.flags |= atUncheckedPort
	} else {
		serverHalf.flags = serverHalf.flags &^ atUncheckedPort
		port = 0
	}
	if a := l.accessInfos.at(c.index); a != nil {
		a.uncheckedPort = port
	}
}

// isAtUncheckedPort reports whether choosePort has sent c to an unchecked port of its server.
func (c *conn) isAtUncheckedPort() bool { return c.half[serverSide].is(atUncheckedPort) }

// serverAddr returns the address at which c reaches v.
func (l *loop) serverAddr(c *conn, v *backend.Server) netip.AddrPort {
	if !c.isAtUncheckedPort() {
		return v.Addr()
	}
	return netip.AddrPortFrom(v.Addr().Addr(), l.listenerOf(c).bound.Port())
}

// recordFailure ends c's attempt on v, whose connect has failed.
func (l *loop) recordFailure(c *conn, v *backend.Server, err error) {
	if c.isAtUncheckedPort() {
		c.frontend.backend.FailedUnchecked(&c.selection, v)
	} else {
		c.frontend.backend.Failed(v, err, l.stateTime)
	}
}
