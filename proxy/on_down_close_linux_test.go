package proxy

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/state"
)

// machine is another one, at the end of a cable.
type machine struct {
	t  testing.TB
	do chan func()
}

const machineAddress = "10.99.0.2"

func newMachine(t testing.TB) *machine {
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip(err)
	}
	m := &machine{t, make(chan func())}
	tid := make(chan int)
	var wg sync.WaitGroup
	wg.Go(func() {
		runtime.LockOSThread() // and the thread ends with it
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			t.Error(err)
		}
		tid <- unix.Gettid()
		for f := range m.do {
			f()
		}
	})
	t.Cleanup(func() { close(m.do); wg.Wait() })
	ip(t, "link add cable type veth peer name far netns "+strconv.Itoa(<-tid))
	ip(t, "addr add 10.99.0.1/24 dev cable")
	ip(t, "link set cable up")
	m.in(func() { ip(t, "addr add "+machineAddress+"/24 dev far"); ip(t, "link set far up") })
	return m
}

func ip(t testing.TB, words string) {
	if out, err := exec.Command("ip", strings.Fields(words)...).CombinedOutput(); err != nil {
		t.Errorf("ip %s: %v: %s", words, err, out)
	}
}

// in does something on that machine.
func (m *machine) in(f func()) {
	done := make(chan struct{})
	m.do <- func() { defer close(done); f() }
	<-done
}

// TestConnectionsOfAMachineThatIsGoneAreReset: the loops tell their clients, who would
// hang for minutes, but only where there is another server.
func TestConnectionsOfAMachineThatIsGoneAreReset(t *testing.T) {
	needNativeSockets(t)
	t.Parallel()
	for _, tt := range []struct {
		name             string
		tls, keep, alone bool
		all              bool // the other server is unreachable too
		local            bool // the other server is on this machine
		lost             uint64
	}{
		{name: "loop", lost: 2},
		{name: "tls", tls: true, lost: 2},
		{name: "keep", keep: true},
		{name: "alone", alone: true},
		{name: "all", all: true},
		{name: "local", local: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if !inOwnNetwork(t) {
				return
			}
			m := newMachine(t)
			var s *testProxy
			var safely *tls.Config
			if tt.tls {
				safe := newSafe(t, Options{})
				s, safely = safe.testProxy, safe.client()
			} else {
				s = newTestProxy(t, Options{})
			}
			var far string
			m.in(func() { far = startServer(t, machineAddress+":0", echo) })
			s.server(0, far, nil)
			switch {
			case tt.all:
				m.in(func() { far = startServer(t, machineAddress+":0", echo) })
				s.server(1, far, nil)
			case tt.local:
				s.server(1, startServer(t, "10.99.0.1:0", name("near")), nil)
			case !tt.alone:
				m.in(func() {
					ip(t, "addr add 10.99.0.3/25 dev far") // in its own subnet, to outlast the first address
					far = startServer(t, "10.99.0.3:0", name("other"))
				})
				s.server(1, far, nil)
			}
			s.checked("tcp", state.Set{Option: state.OptHealthTimeout, Value: state.Int(200)})
			if tt.keep {
				s.set(state.OptOnDown, state.Int(int(state.OnDownKeep)))
			}
			quiet, waits := s.echoed(safely), s.echoed(safely)

			m.in(func() { ip(t, "addr del "+machineAddress+"/24 dev far") })
			defer m.in(func() { ip(t, "addr add "+machineAddress+"/24 dev far") })
			io.WriteString(waits, "is anybody there?")
			if tt.lost == 0 {
				eventually(t, "it is down", func() bool {
					return s.Servers("")[0].Down.Since != 0 && s.Servers("")[0].FailedProbes > 26
				})
			}
			for _, c := range []net.Conn{quiet, waits} {
				if tt.lost == 0 {
					c.SetReadDeadline(time.Now().Add(time.Millisecond))
				}
				_, err := c.Read(make([]byte, 9))
				if tt.lost > 0 && !errors.Is(err, syscall.ECONNRESET) || tt.lost == 0 && !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("got %v", err)
				}
			}
			eventually(t, "the figures", func() bool { return s.Stats("").LostServer == tt.lost })
		})
	}
}

// TestConnectionsThatARebootHasLostEnd: the client only waits, and there is no other server.
func TestConnectionsThatARebootHasLostEnd(t *testing.T) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	m, s := newMachine(t), newTestProxy(t, Options{})
	reboot, lost := make(chan struct{}), make(chan struct{})
	var far string
	m.in(func() {
		far = startServer(t, machineAddress+":0", func(c duplex) {
			if _, err := io.CopyN(c, c, 5); err == nil {
				<-reboot
				c.(*net.TCPConn).SetLinger(0)
				c.Close()
				close(lost)
			}
		})
	})
	s.server(0, far, nil)
	s.checked("tcp", state.Set{Option: state.OptHealthTimeout, Value: state.Int(200)})
	c := s.echoed(nil)
	m.in(func() { ip(t, "link set far down") })
	close(reboot)
	<-lost
	eventually(t, "a failed check", func() bool { return s.Servers("")[0].FailedProbes > 0 })
	m.in(func() { ip(t, "link set far up") })
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}

// TestEveryCheckFindsAServerGone: the port is a well-known one, since checks connect to those in
// another way than to one that the system gives out.
func TestEveryCheckFindsAServerGone(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	for _, check := range []string{"tcp", "http /", "redis", "udp a b", "exec /bin/false"} {
		t.Run(check, func(t *testing.T) {
			s := newTestProxy(t, Options{}, "127.0.0.1:80")
			s.setLocal(Local{Programs: []string{"/bin/false"}})
			s.checked(check)
			eventually(t, "tries that fail", func() bool { return s.Servers("")[0].FailedProbes >= 2 })
			if check == "http /" {
				startServer(t, "127.0.0.1:80", name("no HTTP"))
				eventually(t, "a wrong answer to end the row", func() bool { return s.Servers("")[0].FailedProbes == 0 })
			}
		})
	}
}

// TestAServerThatEndsKeepsItsConnections: it takes no new ones, and serves those that it has.
func TestAServerThatEndsKeepsItsConnections(t *testing.T) {
	s := newTestProxy(t, Options{})
	l, err := net.Listen("tcp", loopback)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	held := make(chan net.Conn, 9)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				close(held)
				return
			}
			held <- c
			go echo(c.(duplex))
		}
	}()
	s.server(0, l.Addr().String(), nil)
	c := s.echoed(nil)
	s.server(1, startServer(t, loopback, name("near")), nil)
	s.checked("tcp")
	l.Close()
	defer func() {
		for c := range held {
			c.Close()
		}
	}()
	v := s.frontend("").backend.Server(0)
	eventually(t, "it is gone", func() bool { return s.Servers("")[0].FailedProbes >= 2 })
	asked := func() bool { // as closeGone does
		n := 0
		s.engine.forEachConn(s.frontend(""), func(c *loopConn, _ *iterResult) { c.probeServer(v) })
		for _, here := range s.engine.forEachConn(s.frontend(""), func(c *loopConn, r *iterResult) {
			if c.endProbe(v, 2*probeTimeout, true) {
				r.all++
			}
		}) {
			n += here.all
		}
		return n > 0
	}
	if asked() {
		t.Error("it is ended")
	}
	io.WriteString(c, "again")
	b := make([]byte, 5)
	if _, err := io.ReadFull(c, b); string(b) != "again" || err != nil {
		t.Errorf("got %q, %v", b, err)
	}
}

// echoed returns a connection to a server that repeats what is said.
func (s *testProxy) echoed(safely *tls.Config) net.Conn {
	s.t.Helper()
	for range 9 {
		c := net.Conn(s.dial())
		if safely != nil {
			c = tls.Client(c, safely)
		}
		c.SetDeadline(time.Now().Add(60 * time.Second))
		io.WriteString(c, "hello")
		b := make([]byte, 5)
		if io.ReadFull(c, b); string(b) == "hello" {
			return c
		}
		c.Close()
	}
	s.t.Fatal("nobody answers")
	return nil
}
