package proxy

import (
	"net/netip"
	"syscall"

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

// setTransparent allows a dialer's socket to bind to a non-local address.
func setTransparent(network string, raw syscall.RawConn) (err error) {
	family := unix.AF_INET
	if network[len(network)-1] == '6' {
		family = unix.AF_INET6
	}
	level, option := transparentOption(family)
	control := raw.Control(func(fd uintptr) {
		if err = unix.SetsockoptInt(int(fd), level, option, 1); err == nil {
			err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
		}
	})
	if control != nil {
		return control
	}
	return err
}
