package proxy

import "golang.org/x/sys/unix"

// receiveBuffer is the SO_RCVBUF of a UDP listener. 4 MiB hold some 5000 small datagrams, or 25 ms
// of a flood.
const receiveBuffer = 4 << 20

// sockets returns the descriptors of the listener.
func (ln *listener) sockets() []int32 {
	if ln.udp {
		return ln.udpSockets
	}
	return []int32{ln.fd}
}

// socket returns the descriptor that a loop watches.
func (ln *listener) socket(l *loop) int32 {
	if ln.udp {
		return ln.udpSockets[l.index]
	}
	return ln.fd
}

// bindUDP creates one SO_REUSEPORT socket for each of n loops. The kernel delivers all datagrams
// from one client port to the same socket. The first is bound without SO_REUSEPORT, so that the
// bind fails if another process has the port, even a second pen. For overlapping see bind.
func (ln *listener) bindUDP(n int, overlapping []*listener, filter dropFilter) (err error) {
	ln.domain = addressFamily(ln.addr)
	ln.anyAddr = ln.addr.Addr().IsUnspecified()
	ln.udpSockets, ln.floodStates = nil, make([]floodState, n)
	defer func() {
		if err != nil {
			for _, fd := range ln.udpSockets {
				closeFD(fd)
			}
			ln.udpSockets = nil
		}
	}()
	at := socketAddress(ln.addr)
	for i := range n {
		fd, err := unix.Socket(ln.domain, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		ln.udpSockets = append(ln.udpSockets, int32(fd))
		if err := ln.prepareUDP(fd, filter); err != nil {
			return err
		}
		if i > 0 || len(overlapping) > 0 {
			setFlag(int32(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, true)
		}
		if err := unix.Bind(fd, at); err != nil {
			return err
		}
		if i == 0 {
			setFlag(int32(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, true)
			if at, err = unix.Getsockname(fd); err != nil { // the port may have been the kernel's choice
				return err
			}
		}
	}
	ln.fd, ln.dropping = ln.udpSockets[0], filter
	ln.name = localAddress(int(ln.fd)).String()
	return nil
}

// prepareUDP sets the socket options needed before bind. On a standby that includes the drop
// filter, so that no datagram is ever received.
func (ln *listener) prepareUDP(fd int, filter dropFilter) error {
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveBuffer) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, receiveBuffer) // capped by net.core.rmem_max
	}
	if err := ln.prepareBind(fd, ln.domain); err != nil {
		return err
	}
	if ln.anyAddr { // replies must come from the address the client sent to
		level, option := unix.IPPROTO_IP, unix.IP_PKTINFO
		if ln.domain == unix.AF_INET6 {
			level, option = unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO
		}
		if err := unix.SetsockoptInt(fd, level, option, 1); err != nil {
			return err
		}
	}
	if filter != dropNone {
		return setDropFilter(fd, filter)
	}
	return nil
}
