//go:build !portable

package sock

import (
	"net"
	"net/netip"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// datagramPair is a socket and who sends to it.
func datagramPair(t *testing.T) (fd FD, from *net.UDPConn) {
	t.Helper()
	n, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(n) })
	if err := unix.Bind(n, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	sa, err := unix.Getsockname(n)
	if err != nil {
		t.Fatal(err)
	}
	to := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(sa.(*unix.SockaddrInet4).Port))
	from, err = net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(to))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { from.Close() })
	return FD(n), from
}

func sendMany(t *testing.T, from *net.UDPConn, n int) {
	t.Helper()
	for i := range n {
		if _, err := from.Write([]byte{byte(i)}); err != nil {
			t.Fatal(err)
		}
	}
}

// However many headers the calls before have used, and for what, each datagram
// comes with its sender's address where that is wanted.
func TestEachDatagramHasItsSender(t *testing.T) {
	fd, from := datagramPair(t)
	want := from.LocalAddr().(*net.UDPAddr).AddrPort()
	p := NewPackets()
	for _, step := range []struct {
		sent  int
		named bool
	}{{3, true}, {0, true}, {BatchSize, true}, {5, false}, {2, true}, {BatchSize, false}, {BatchSize, true}, {1, true}} {
		sendMany(t, from, step.sent)
		clear(p.names[:])
		n, err := p.Receive(fd, step.named)
		if step.sent == 0 {
			if err != unix.EAGAIN {
				t.Errorf("nothing sent: got %d, %v, want EAGAIN", n, err)
			}
			continue
		}
		if err != 0 || n != step.sent {
			t.Fatalf("got %d datagrams, %v, want %d", n, err, step.sent)
		}
		for i := range n {
			if d := p.Data(i); len(d) != 1 || d[0] != byte(i) {
				t.Errorf("%+v: datagram %d: got %v, want %d", step, i, d, i)
			}
			sender := p.Sender(i)
			addr, port, _ := sender.Addr()
			if got := netip.AddrPortFrom(netip.AddrFrom16(addr).Unmap(), port); step.named && got != want {
				t.Errorf("%+v: datagram %d: from %s, want %s", step, i, got, want)
			}
			if size := p.in[i].head.Namelen; step.named && size != unix.SizeofSockaddrInet4 {
				t.Errorf("%+v: datagram %d: an address of %d bytes, want %d", step, i, size, unix.SizeofSockaddrInet4)
			}
		}
	}
}

func TestTheBuffersAreOutsideTheHeap(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	p := NewPackets()
	runtime.ReadMemStats(&after)
	bufs := p.bufs
	if got := after.TotalAlloc - before.TotalAlloc; got > uint64(len(bufs)/2) {
		t.Errorf("buffers of %d bytes take %d of the heap", len(bufs), got)
	}
	if p.Free(); unix.Munmap(bufs) == nil {
		t.Error("the buffers are still mapped after Free")
	}
}
