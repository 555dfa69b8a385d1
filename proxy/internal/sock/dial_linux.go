//go:build !portable

package sock

import (
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Connect makes a socket and connects it. With EINPROGRESS the result comes as an event; with any other
// error there is no socket, and atBind says whether From was the cause. EAGAIN means that a Unix
// socket's backlog is full, or else that no local port is free.
func (d *Dial) Connect() (fd FD, err Errno, atBind bool) {
	var to address
	family := unix.AF_UNIX
	if d.Path == "" {
		family = to.set(d.To)
	} else if !to.setPath(d.Path) {
		return -1, unix.ENAMETOOLONG, false
	}
	if fd, err = newSocket(family, d.UDP); err != 0 {
		return -1, err, false
	}
	if family != unix.AF_UNIX {
		d.setOptions(fd, family)
		err = d.bind(fd, family)
	}
	if atBind = err != 0; !atBind {
		err = to.pass(unix.SYS_CONNECT, fd)
	}
	if err != 0 && err != unix.EINPROGRESS {
		Close(fd)
		fd = -1
	}
	return fd, err, atBind
}

// Disconnect removes the peer and the local port from a UDP socket that was connected without From.
func Disconnect(fd FD) Errno {
	none := unix.RawSockaddr{Family: unix.AF_UNSPEC}
	_, _, err := unix.RawSyscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&none)), unsafe.Sizeof(none))
	return err
}

// Reconnect connects a socket after Disconnect, from a port that is as random as a new socket's. It
// reports whether it did. Input from the previous peer stays in the socket.
func Reconnect(fd FD, peer netip.AddrPort) bool {
	var to address
	to.set(peer)
	return to.pass(unix.SYS_CONNECT, fd) == 0
}

func newSocket(family int, udp bool) (FD, Errno) {
	kind := uintptr(unix.SOCK_STREAM)
	if udp {
		kind = unix.SOCK_DGRAM
	}
	fd, err := retry(unix.SYS_SOCKET, uintptr(family), kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0, 0, 0, 0)
	return FD(fd), err
}

// setIPFlag turns on an IP-level socket option, whose number is ipv4 or ipv6 according to the family.
func setIPFlag(fd FD, family, ipv4, ipv6 int) Errno {
	if family == unix.AF_INET {
		return setFlag(fd, unix.IPPROTO_IP, ipv4, true)
	}
	return setFlag(fd, unix.IPPROTO_IPV6, ipv6, true)
}

func (d *Dial) setOptions(fd FD, family int) {
	// Without RECVERR a UDP socket reports closed ports, but not unreachable hosts or networks.
	if d.UDP {
		setIPFlag(fd, family, unix.IP_RECVERR, unix.IPV6_RECVERR)
		return
	}
	// The handshake's last ACK is delayed only if data is ready to carry it. Otherwise the delay would
	// stall a server that speaks first.
	if d.Eager {
		setFlag(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, false)
	}
	if d.MaxSegment > 0 {
		setOption(fd, unix.IPPROTO_TCP, unix.TCP_MAXSEG, d.MaxSegment)
	}
	if d.Keepalive {
		setFlag(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, true)
	}
	// SO_REUSEADDR lets localports.Rotation bind ports in TIME_WAIT, and keeps this socket from blocking
	// a listener's bind.
	setFlag(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, true)
}

// bind binds fd to From. If From has no port, the kernel chooses one at the connect, so that the port
// need only be unused towards this peer.
func (d *Dial) bind(fd FD, family int) Errno {
	var from address
	switch addr := d.From.Addr(); {
	case addr.IsValid() && from.set(d.From) == family:
		setFlag(fd, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, true)
	case addr.IsValid() || d.Transparent:
		return unix.EAFNOSUPPORT
	case d.From.Port() == 0:
		return 0
	case family == unix.AF_INET:
		from.set(netip.AddrPortFrom(netip.IPv4Unspecified(), d.From.Port()))
	default:
		from.set(netip.AddrPortFrom(netip.IPv6Unspecified(), d.From.Port()))
	}
	if d.Absent {
		setFlag(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, true)
	}
	// With IPv4, only a transparent socket can connect from an address that the machine lacks. For
	// Absent alone, a missing privilege is no error, since the address may be present after all.
	if d.Transparent || d.Absent {
		if err := setIPFlag(fd, family, unix.IP_TRANSPARENT, unix.IPV6_TRANSPARENT); err != 0 && d.Transparent {
			return err
		}
	}
	return from.pass(unix.SYS_BIND, fd)
}
