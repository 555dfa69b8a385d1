package proxy

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// transparentOption returns the socket option that allows binding to a non-local address.
func transparentOption(family int) (level, option int) {
	if family == unix.AF_INET {
		return unix.IPPROTO_IP, unix.IP_TRANSPARENT
	}
	return unix.IPPROTO_IPV6, unix.IPV6_TRANSPARENT
}

// bindClient binds a socket to the client's address, but not to its port, which may already be in
// use with the same server, directly or through another service. port is as for bindLocal.
func (l *loop) bindClient(fd int32, family int, client netip.Addr, port uint16) errno {
	if !client.IsValid() || l.addr.setAddr(netip.AddrPortFrom(client, port)) != family {
		return unix.EAFNOSUPPORT
	}
	level, option := transparentOption(family)
	if err := setFlag(fd, level, option, true); err != 0 {
		return err
	}
	return bind(fd, &l.addr)
}
