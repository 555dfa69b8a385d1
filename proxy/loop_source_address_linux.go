package proxy

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"pen/proxy/internal/backend"
	"pen/state"
)

// dialPlanFor says from where c connects to v. A connection that cannot survive has no use for a
// virtual address.
func (l *loop) dialPlanFor(c *conn, v *backend.Server, settings *state.Settings) dialPlan {
	p := dialPlan{server: v, to: v.Addr(), source: settings.Source, udp: c.phase == phaseFlow, survives: settings.Survive}
	if p.survives && c.isPlainRelay() {
		p.source = l.engine.sources.survivalSource(settings, v)
	}
	return p
}

// bindLocal binds a server-side socket of c to the source address or, with transparent, to the
// client's address. If that address is unavailable, it is logged and left out. With port 0 the
// choice is left to connect, so the port need only be unused towards this server. The only error is
// that of binding a given port.
func (l *loop) bindLocal(fd int32, family int, c *conn, v *backend.Server, source netip.Addr, port uint16) errno {
	if settings := c.frontend.settings.Load(); source.IsValid() || settings.Transparent && !settings.Source.IsValid() {
		setFlag(fd, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, true)
		err := l.bindAddress(fd, family, c, source, port)
		switch {
		case err == 0, err == unix.EADDRINUSE && port != 0:
			return err
		case source.IsValid():
			l.engine.logSourceUnavailable(source, err)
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

func (l *loop) bindAddress(fd int32, family int, c *conn, source netip.Addr, port uint16) errno {
	if source.IsValid() {
		return l.bindTo(fd, family, netip.AddrPortFrom(source, port))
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
