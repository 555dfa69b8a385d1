package proxy

import (
	"net"
	"net/netip"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/proxy/internal/sock"
	"pen/test/lib/tier"
)

// busy keeps the only loop from its work until the function that it returns is called.
func (s *testProxy) busy() (release func()) {
	begun, over := make(chan struct{}), make(chan struct{})
	s.engine.runningLoops()[0].post(func(*loop) { close(begun); <-over })
	<-begun
	return func() { close(over) }
}

// buffered gives a socket a receive buffer that holds all that comes in a test.
func buffered(t *testing.T, c syscall.Conn) {
	t.Helper()
	tier.NeedRoot(t)
	raw, err := c.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	control := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20)
	})
	if control != nil || err != nil {
		t.Skip("needs root for a large receive buffer: ", err)
	}
}

// What comes while the loop is busy waits, more of it than Linux keeps for a socket by default.
// What finds no room is counted, on both ways.
func TestBurstsArriveOrAreCounted(t *testing.T) {
	needNativeSockets(t)
	server, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	buffered(t, server)
	s := newUDP(t, Options{}, 0, server.LocalAddr().String())
	c := s.call()
	buffered(t, c.Conn.(*net.UDPConn))
	c.say("x")
	_, flow, err := server.ReadFromUDPAddrPort(make([]byte, 10))
	if err != nil {
		t.Fatal(err)
	}
	const size = 1200
	data := make([]byte, size)

	release := s.busy()
	for range 150 {
		if _, err := server.WriteToUDPAddrPort(data, flow); err != nil {
			t.Fatal(err)
		}
	}
	release()
	for i := range 150 {
		c.SetReadDeadline(time.Now().Add(5 * time.Second))
		if n, err := c.Read(data); n != size {
			t.Fatalf("%d of 150 answers came: %v", i, err)
		}
	}
	if st := s.Stats(""); st.Overruns != 0 || st.DroppedDatagrams != 0 {
		t.Errorf("stats = %+v", st)
	}

	const many = 20000
	release = s.busy()
	for range many {
		if _, err := server.WriteToUDPAddrPort(data, flow); err != nil {
			t.Fatal(err)
		}
	}
	release()
	eventually(t, "each answer has come or is counted", func() bool {
		return s.Servers("")[0].Received == size*(150+many-s.Stats("").Overruns)
	})
	lost := s.Stats("").Overruns
	if lost == 0 {
		t.Error("nothing was lost: the burst was too small")
	}

	release = s.busy()
	for range many {
		if _, err := c.Write(data); err != nil {
			t.Fatal(err)
		}
	}
	release()
	eventually(t, "each question has been sent on or is counted", func() bool {
		return s.Servers("")[0].Sent == 1+size*(many-(s.Stats("").Overruns-lost))
	})
	if s.Stats("").Overruns == lost {
		t.Error("nothing was lost: the burst was too small")
	}
}

func TestRepliesThatWaitForARPLeaveRoomForOthers(t *testing.T) {
	needNativeSockets(t)
	tier.NeedProgram(t, "ip")
	if !inOwnNetwork(t) {
		return
	}
	const link = "ip link add v0 up type veth peer name v1 && ip link set v1 up && ip addr add 10.9.0.1/24 dev v0"
	if out, err := exec.Command("sh", "-c", link).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	fds, err := (&sock.Listen{Addr: netip.MustParseAddrPort("10.9.0.1:53")}).Datagram(1)
	if err != 0 {
		t.Fatal(err)
	}
	defer sock.Close(fds[0])
	reply := make([]byte, 1200)
	for i := range 10_000 {
		absent := &unix.SockaddrInet4{Addr: [4]byte{10, 9, 0, byte(2 + i%100)}, Port: 53}
		if err := unix.Sendto(int(fds[0]), reply, unix.MSG_DONTWAIT, absent); err != nil {
			t.Fatalf("reply %d: %v", i, err)
		}
	}
}
