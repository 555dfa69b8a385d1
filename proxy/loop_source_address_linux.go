package proxy

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"pen/proxy/internal/backend"
	"pen/state"
)

// bindLocal binds a server-side socket of c to the source address or, with transparent, to the
// client's address. If that address is unavailable, it is logged and left out. With port 0 the
// choice is left to connect, so the port need only be unused towards this server. The only error is
// that of binding a given port.
func (l *loop) bindLocal(fd int32, family int, c *conn, v *backend.Server, port uint16) errno {
	if settings := c.frontend.settings.Load(); settings.Source.IsValid() || settings.Transparent {
		setFlag(fd, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, true)
		err := l.bindAddress(fd, family, c, settings, port)
		switch {
		case err == 0, err == unix.EADDRINUSE && port != 0:
			return err
		case settings.Source.IsValid():
			l.engine.logSourceUnavailable(settings.Source, err)
		default:
			c.frontend.logNotTransparent(v, c.client, err)
		}
	}
	if port == 0 {
		return 0
	}
	anywhere := netip.IPv4Unspecified()
	if family == unix.AF_INET6 {
		anywhere = netip.IPv6Unspecified()
	}
	return l.bindTo(fd, family, netip.AddrPortFrom(anywhere, port))
}

func (l *loop) bindAddress(fd int32, family int, c *conn, settings *state.Settings, port uint16) errno {
	if settings.Source.IsValid() {
		return l.bindTo(fd, family, netip.AddrPortFrom(settings.Source, port))
	}
	return l.bindClient(fd, family, c.client, port)
}

// bindTo binds a socket of the given address family.
func (l *loop) bindTo(fd int32, family int, to netip.AddrPort) errno {
	if l.setAddr(to) != family {
		return unix.EAFNOSUPPORT
	}
	return bind(fd, &l.addr)
}

// setAddr stores ap in l.addr, with its IPv6 zone resolved, and returns the address family.
func (l *loop) setAddr(ap netip.AddrPort) int {
	family := l.addr.setAddr(ap)
	if zone := ap.Addr().Zone(); zone != "" {
		l.addr.setScope(l.engine.zones.index(zone, l.now))
	}
	return family
}
