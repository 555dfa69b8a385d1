package proxy

import (
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"pen/internal/health"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/proxyproto"
	"pen/state"
)

// Open starts a non-blocking connect for a check that needs no particular local address or port. It
// returns nil if Dial must be used instead.
func (h prober) Open(v *backend.Server, address string, eager bool) (*health.Socket, error) {
	f := h.frontend
	engine, settings, now := h.proxy.engine, f.settings.Load(), time.Now()
	to, err := netip.ParseAddrPort(address)
	if err != nil || to.Addr().Zone() != "" || settings.Source.IsValid() || settings.Transparent {
		return nil, nil
	}
	// A local connect to a port in the ephemeral range may connect to itself.
	ports := engine.localPorts.Current(now)
	if ports.IsUsable(to.Port()) {
		return nil, nil
	}
	if !engine.reserveFiles(1) {
		return nil, unableToCheck(unix.EMFILE)
	}
	fd, other := int32(-1), false
	e := errno(0)
	v.FromLocalPort(ports, now, func(port uint16) bool {
		if other = port != 0; !other {
			fd, e = openSocket(to, eager)
		}
		return isPortInUse(e)
	})
	asClient := settings.Protocol == state.TCP && address == v.String()
	if e == 0 && !other {
		s := &health.Socket{FD: int(fd), Close: func() {
			closeFD(fd)
			engine.releaseFiles(1)
		}}
		s.Tried = func(err error) { f.backend.RecordCheckConnect(v, asClient, err) }
		if asClient && settings.ProxyOut != state.ProxyOff {
			var from sockaddr
			_ = getsockname(fd, &from) // the connect has bound it
			s.First = localProxyHeader(settings.ProxyOut, proxyproto.Addrs{Client: netip.AddrPortFrom(from.peer()), Local: to})
		}
		return s, nil
	}
	engine.releaseFiles(1)
	switch {
	case other:
		return nil, nil
	case isResourceError(e), isPortInUse(e):
		return nil, unableToCheck(e)
	}
	f.backend.RecordCheckConnect(v, asClient, e)
	return nil, e
}

// openSocket makes a socket and begins to connect it.
func openSocket(to netip.AddrPort, eager bool) (int32, errno) {
	var at sockaddr
	fd, err := newSocket(at.setAddr(to))
	if err != 0 {
		return -1, err
	}
	if eager { // send the handshake's final ACK together with the request
		setFlag(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, false)
	}
	setFlag(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, true) // never block a listener's bind
	if err := connect(fd, &at); err != 0 && err != unix.EINPROGRESS {
		closeFD(fd)
		return -1, err
	}
	return fd, 0
}
