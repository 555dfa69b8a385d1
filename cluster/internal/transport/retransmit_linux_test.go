package transport

import (
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"
)

func TestBothEndsRetransmitLinearly(t *testing.T) {
	l, err := osNetwork{}.Listen(netip.MustParseAddrPort("127.0.0.1:0"))
	must(t, err)
	defer l.Close()
	dialed, err := osNetwork{}.Dial(t.Context(), netip.Addr{}, addrPort(l.Addr()))
	must(t, err)
	defer dialed.Close()
	accepted, err := l.Accept()
	must(t, err)
	defer accepted.Close()
	for end, c := range map[string]net.Conn{"dialed": dialed, "accepted": accepted} {
		raw, err := c.(*net.TCPConn).SyscallConn()
		must(t, err)
		must(t, raw.Control(func(fd uintptr) {
			if on, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_THIN_LINEAR_TIMEOUTS); on != 1 {
				t.Errorf("%s: TCP_THIN_LINEAR_TIMEOUTS is %d, %v", end, on, err)
			}
		}))
	}
}
