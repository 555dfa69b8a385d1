package proxy

import (
	"encoding/binary"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/proxy/internal/sock"
	"pen/state"
)

// unreachable returns an address of which a router says, to each datagram, that its machine can
// not be reached; or, with tooLong, that the datagram can not pass.
func unreachable(t *testing.T, at string, tooLong bool) string {
	t.Helper()
	c, err := net.ListenPacket("udp", at)
	if err != nil {
		t.Fatal(err)
	}
	to := c.LocalAddr().(*net.UDPAddr).AddrPort()
	family, protocol, kind := unix.AF_INET, unix.IPPROTO_ICMP, [2]byte{3, 1}
	if to.Addr().Is6() {
		family, protocol, kind = unix.AF_INET6, unix.IPPROTO_ICMPV6, [2]byte{1, 3}
	}
	switch {
	case tooLong && to.Addr().Is6():
		kind = [2]byte{2, 0}
	case tooLong:
		kind = [2]byte{3, 4}
	}
	raw, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC, protocol)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		buf := make([]byte, 100)
		for {
			n, client, err := c.ReadFrom(buf)
			if err != nil {
				return
			}
			from := client.(*net.UDPAddr).AddrPort()
			packet := append([]byte{kind[0], kind[1], 0, 0, 0, 0, 5, 0}, quoted(from, to, n)...)
			if to.Addr().Is4() { // for IPv6 the kernel does it
				binary.BigEndian.PutUint16(packet[2:], checksum(packet))
			}
			if err := unix.Sendto(raw, packet, 0, socketAddress(netip.AddrPortFrom(from.Addr(), 0))); err != nil {
				t.Error(err)
			}
		}
	})
	t.Cleanup(func() { c.Close(); wg.Wait(); unix.Close(raw) })
	return to.String()
}

// quoted returns the beginning of a datagram with n bytes, as ICMP quotes it.
func quoted(from, to netip.AddrPort, n int) []byte {
	var head []byte
	if to.Addr().Is4() {
		head = []byte{0x45, 0, 0, byte(28 + n), 0, 0, 0, 0, 64, unix.IPPROTO_UDP, 0, 0}
	} else {
		head = []byte{0x60, 0, 0, 0, 0, byte(8 + n), unix.IPPROTO_UDP, 64}
	}
	head = append(append(head, from.Addr().AsSlice()...), to.Addr().AsSlice()...)
	head = binary.BigEndian.AppendUint16(head, from.Port())
	head = binary.BigEndian.AppendUint16(head, to.Port())
	return append(head, 0, byte(8+n), 0, 0)
}

func checksum(b []byte) uint16 {
	sum := uint32(0)
	for i := 0; i < len(b); i += 2 {
		sum += uint32(b[i])<<8 | uint32(b[i+1])
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}

// A server whose machine is gone is noticed as one whose port is closed.
func TestFlowLeavesAMachineThatIsGone(t *testing.T) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	good := datagrams(t, loopback, called("a"))
	for name, at := range map[string]string{"IPv4": "127.0.0.1:0", "IPv6": "[::1]:0"} {
		gone := unreachable(t, at, false)
		t.Run(name, func(t *testing.T) {
			r := newRelay(t, state.UDP, good, gone)
			c := newCaller(t, r.at)
			c.say("lost")
			eventually(t, "the server has failed", func() bool { return r.front.backend.ServerStats()[1].Failures > 0 })
			c.ask("x", "a x")
		})
	}
}

// That a datagram was too long says nothing against the server, and is forgotten.
func TestFlowOutlivesADatagramThatIsTooLong(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	for name, at := range map[string]string{"IPv4": "127.0.0.1:0", "IPv6": "[::1]:0"} {
		t.Run(name, func(t *testing.T) {
			s := newUDP(t, Options{}, 0, unreachable(t, at, true))
			c := s.call()
			for range 3 {
				c.say("x")
				if got := c.hear(20 * time.Millisecond); got != "-" {
					t.Errorf("got %q", got)
				}
			}
			eventually(t, "the flow is there", func() bool { return s.Servers("")[0].Conns == 1 })
			conn, _ := s.Connection("", 0)
			eventually(t, "nothing is left that epoll would tell of again and again", func() bool {
				fds := []unix.PollFd{{Fd: int32(conn.UpFD)}}
				n, err := unix.Poll(fds, 0)
				return n == 0 && err == nil
			})
			if v := s.Servers("")[0]; v.Failures != 0 || v.Conns != 1 {
				t.Errorf("server = %+v", v)
			}
		})
	}
}

// A loop may wake between the kernel's queueing of an error and its making it the pending one.
func TestErrorQueueTellsWhatAReadHasMissed(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	needNativeSockets(t)
	for _, at := range []string{"127.0.0.1:0", "[::1]:0"} {
		for tooLong, want := range map[bool]sock.Errno{false: unix.EHOSTUNREACH, true: 0} {
			fd, err, _ := (&sock.Dial{To: netip.MustParseAddrPort(unreachable(t, at, tooLong)), UDP: true}).Connect()
			if err != 0 {
				t.Fatal(err)
			}
			defer sock.Close(fd)
			if _, err := sock.Send(fd, []byte("x")); err != 0 {
				t.Fatal(err)
			}
			eventually(t, "the pending error is taken", func() bool { return sock.Error(fd) != 0 })
			if got := sock.DrainErrors(fd); got != want {
				t.Errorf("%s, too long %v: got %d, want %d", at, tooLong, got, want)
			}
		}
	}
}
