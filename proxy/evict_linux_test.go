package proxy

import (
	"bufio"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/state"
	"pen/test/lib/tier"
)

const brief = 100 * time.Millisecond // instead of backend.Service.Silence

// moody answers requests, but for those that begin with "GET /hang": from then on it is
// silent until the test ends.
func moody(t *testing.T) string {
	end := make(chan struct{})
	at := startServer(t, loopback, func(c duplex) {
		r := bufio.NewReader(c)
		for {
			line, err := r.ReadString('\n')
			if err != nil {
				return
			}
			if strings.HasPrefix(line, "GET /hang") {
				<-end
				return
			}
			if line == "\r\n" {
				io.WriteString(c, fine)
			}
		}
	})
	t.Cleanup(func() { close(end) })
	return at
}

// Requests mean the same where heads of HTTP are read and where they are not.
const (
	hang  = "GET /hang HTTP/1.1\r\nHost: a\r\n\r\n"
	greet = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
	fine  = "HTTP/1.1 204 No Content\r\n\r\n"
)

// withMoodyServer runs a test with and without HTTP, with that time of silence and
// so few connection slots.
func withMoodyServer(t *testing.T, silence time.Duration, conns int, test func(*testing.T, *testProxy)) {
	sideBySide(t, []string{"TCP", "HTTP"}, func(t *testing.T, protocol string) {
		s := newUnstartedProxy(t, Options{Loops: 2, silence: silence}, conns, moody(t))
		s.set(state.OptHTTP, state.Bool(protocol == "HTTP"))
		s.start()
		test(t, s)
	})
}

// asks sends a request, and takes the answer if there will be one.
func asks(t *testing.T, c duplex, request string) {
	t.Helper()
	if _, err := io.WriteString(c, request); err != nil {
		t.Fatal(err)
	}
	if request == greet {
		got := make([]byte, len(fine))
		if _, err := io.ReadFull(c, got); err != nil || string(got) != fine {
			t.Fatalf("got %q, %v", got, err)
		}
	}
}

func TestWhoHasClosedGivesWayLongestFirst(t *testing.T) {
	withMoodyServer(t, brief, 3, func(t *testing.T, s *testProxy) {
		open := s.dial()
		asks(t, open, greet)
		var closed []int
		for range 2 {
			c := s.dial()
			asks(t, c, hang)
			eventually(t, "the request arrives", func() bool { return s.Servers("")[0].Sent >= uint64(len(greet)+(len(closed)+1)*len(hang)) })
			c.CloseWrite()
			eventually(t, "the silence is noticed", func() bool { return s.Stats("").Unanswered == len(closed)+1 })
			closed = append(closed, s.Stats("").Last)
		}
		if st := s.Stats(""); !st.Full || st.EvictedFlows != 0 {
			t.Fatalf("full %v, evicted %d", st.Full, st.EvictedFlows)
		}
		for _, slot := range closed {
			asks(t, s.dial(), greet)
			if last := s.Stats("").Last; last != slot {
				t.Errorf("the newcomer has the place %d, want %d", last, slot)
			}
		}
		waiting := s.dial()
		io.WriteString(waiting, greet)
		eventually(t, "one waits", func() bool { return s.Stats("").Waiting == 1 })
		asks(t, open, greet) // nobody who is open and answers is cut
		if st := s.Stats(""); st.EvictedFlows != 2 || st.Unanswered != 0 || st.Used != 3 || st.Saturated == 0 {
			t.Errorf("%+v", st)
		}
	})
}

// Somebody has just said something when it vanishes, and others come at once, as when a wireless
// network starts again.
func TestWhoDoesNotAnswerGivesWay(t *testing.T) {
	tier.NeedRoot(t) // for a filter on a TCP socket
	needNativeSockets(t)
	if !inOwnProcess(t) {
		return
	}
	withMoodyServer(t, 2*time.Second, 2, func(t *testing.T, s *testProxy) {
		gone, open := s.dial(), s.dial()
		asks(t, gone, greet)
		asks(t, open, greet)
		dropPackets(t, gone)
		late := s.dial()
		late.SetDeadline(time.Now().Add(reprobeAfter / 2))
		asks(t, late, greet)
		asks(t, open, greet)
		if st := s.Stats(""); st.EvictedFlows != 1 || st.Used != 2 {
			t.Errorf("%+v", st)
		}
	})
}

// When nobody waits any more, nobody is asked each second.
func TestTheSurveyEnds(t *testing.T) {
	tier.NeedRoot(t) // for a filter on a TCP socket
	needNativeSockets(t)
	if !inOwnProcess(t) {
		return
	}
	withMoodyServer(t, brief, 2, func(t *testing.T, s *testProxy) {
		gone, open := s.dial(), s.dial()
		asks(t, gone, greet)
		asks(t, open, greet)
		dropPackets(t, gone)
		late := s.dial()
		askedAfter := func() (seconds []int) {
			for _, c := range s.Connections("") {
				if idle, err := unix.GetsockoptInt(c.DownFD, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE); err == nil {
					seconds = append(seconds, idle)
				}
			}
			return seconds
		}
		eventually(t, "asked each second", func() bool { return slices.Contains(askedAfter(), 1) })
		open.Close()
		asks(t, late, greet)
		eventually(t, "all are asked after minutes", func() bool {
			seconds := askedAfter() // the one that has vanished may be gone by now
			return len(seconds) > 0 && slices.Min(seconds) == 240
		})
	})
}

// A client that has ended its stream and waits gets its answer, however late it is. When
// its kernel says that it is gone, the connection ends though the server is silent.
func TestAClientWhoHasClosedIsAskedFor(t *testing.T) {
	needNativeSockets(t)
	withMoodyServer(t, brief, 500, func(t *testing.T, s *testProxy) {
		c := s.dial()
		asks(t, c, hang)
		c.CloseWrite()
		eventually(t, "the silence is noticed", func() bool { return s.Stats("").Unanswered == 1 })
		fd := s.soleConn().DownFD
		eventually(t, "asked after 15 s", func() bool { // the silence may be noticed before the client's end
			got, _ := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE)
			return got == 15
		})
		// As a close after which the kernel does not wait for the server's end.
		raw, err := c.SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_LINGER2, -1) })
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
		eventually(t, "the place is free", func() bool { return s.Stats("").Used == 0 })
		if st := s.Stats(""); st.EvictedFlows != 0 || st.Unanswered != 0 || s.Servers("")[0].Conns != 0 {
			t.Errorf("%+v", st)
		}
	})
}

func TestClientsAreAskedAfterMinutes(t *testing.T) {
	needNativeSockets(t)
	withMoodyServer(t, brief, 500, func(t *testing.T, s *testProxy) {
		asks(t, s.dial(), greet)
		fd := s.soleConn().DownFD
		on, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE)
		if idle, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE); on != 1 || idle != 240 {
			t.Errorf("keepalive %d after %d s, %v", on, idle, err)
		}
	})
}

func TestHalfClosedSlowReaderIsNotEvicted(t *testing.T) {
	needNativeSockets(t)
	s := newSmall(t, Options{silence: brief}, 1, startServer(t, loopback, pour))
	slow := s.dial()
	slow.CloseWrite()
	sip(t, slow, brief)
	s.dial()
	sip(t, slow, time.Second)
	if _, err := io.CopyN(io.Discard, slow, 8<<20); err != nil {
		t.Errorf("the slow reader: %v", err)
	}
}
