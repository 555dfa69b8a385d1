package vip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"pen/internal/base/inet"
	"pen/test/lib/tier"
)

// A drainOrder makes a node call a method of the drain.
type drainOrder struct {
	Call        string
	Node        string
	To          []Endpoint
	Add, Remove []inet.Flow
	Ports       []Port
}

type drainAnswer struct {
	Sockets   []Socket
	Endpoints []Endpoint
	Took      time.Duration
}

func (o drainOrder) carryOut(ctx context.Context, v *VIP) (a drainAnswer, err error) {
	began := time.Now()
	switch o.Call {
	case "Sockets":
		a.Sockets, err = v.Sockets()
	case "Endpoints":
		a.Endpoints, err = v.Endpoints()
	case "CanForwardTo":
		err = v.CanForwardTo(ctx, o.To)
	case "Forward":
		err = v.Forward(o.Node, o.To, o.Add, o.Remove)
	case "StopForwarding":
		err = v.StopForwarding(o.Node)
	case "Settle":
		err = v.Settle(o.Node, o.Ports, o.Add)
	case "RefuseNew":
		v.RefuseNew()
	case "Deflect":
		v.Deflect(o.Add)
	case "EndSettling":
		err = v.EndSettling()
	default:
		err = fmt.Errorf("no method %s", o.Call)
	}
	a.Took = time.Since(began)
	return a, err
}

// call carries out an order that must succeed.
func (h *host) call(o drainOrder) drainAnswer {
	h.t.Helper()
	w := h.ask(line{Do: "drain", Drain: o})
	if w.Err != "" {
		h.t.Fatalf("%s: %s", o.Call, w.Err)
	}
	return w.Drain
}

func (h *host) endpoints() []Endpoint { return h.call(drainOrder{Call: "Endpoints"}).Endpoints }

// flows lists the node's connections.
func (h *host) flows() (all []inet.Flow) {
	for _, s := range h.call(drainOrder{Call: "Sockets"}).Sockets {
		if s.Remote.IsValid() {
			all = append(all, s.Flow)
		}
	}
	return all
}

func (h *host) name() string { return h.port.Attrs().Name }

// forwardTo makes h forward the TCP connections of to, and more.
func (h *host) forwardTo(to *host, more ...inet.Flow) {
	h.t.Helper()
	h.call(drainOrder{Call: "Forward", Node: to.name(), To: to.endpoints(), Add: append(to.flows(), more...)})
}

// startSteady is start with a fence that a busy machine does not let lapse.
func (h *host) startSteady(vips ...string) {
	h.t.Helper()
	h.do(line{Do: "config", Vips: vips, Name: "lab", Lease: maxLease})
	h.until("ready", func(s State) bool { return s.Fences == Fences{true, true} && s.Carrier })
}

// drain lets packets pass without answers.
func (h *host) drain(term uint64) {
	h.t.Helper()
	h.do(line{Do: "want", Want: Desired{Hold: true, Term: term}, Stand: patienceOfTests})
	h.until("draining", func(s State) bool { return s.Term == term && s.Held && !s.Answering })
}

// moveTo hands the addresses over, and waits until the lab has learned it.
func (h *host) moveTo(next *host, term uint64, addrs ...netip.Addr) {
	h.t.Helper()
	h.drain(term)
	next.holdLong(term, held)
	for _, a := range addrs {
		eventually(h.t, "the lab sends to the new holder", func() bool { return h.lab.learned(a, next) })
	}
}

// learned reports whether the lab has no other MAC for the address than one of h's.
func (l *lab) learned(a netip.Addr, h *host) bool {
	all, err := l.nl.NeighList(0, netlink.FAMILY_ALL)
	must(l.t, err)
	for _, n := range all {
		if n.IP.Equal(a.AsSlice()) && len(n.HardwareAddr) > 0 && !h.hasMAC(n.HardwareAddr) {
			return false
		}
	}
	return true
}

func (h *host) hasMAC(mac net.HardwareAddr) bool {
	links, err := h.nl.LinkList()
	must(h.t, err)
	for _, l := range links {
		if bytes.Equal(l.Attrs().HardwareAddr, mac) {
			return true
		}
	}
	return false
}

// run runs a program in the node's namespace.
func (h *host) run(program string, args ...string) (text string) {
	h.t.Helper()
	_, err := exec.LookPath(program)
	tier.Need(h.t, err == nil, program)
	h.inside(func() {
		b, err := exec.Command(program, args...).CombinedOutput()
		if text = string(b); err != nil {
			h.t.Errorf("%s %s: %v\n%s", program, strings.Join(args, " "), err, b)
		}
	})
	return text
}

const servicePort = 7000

// A service is a node's listener on servicePort of all its addresses.
type service struct {
	h *host
	net.Listener
}

func (h *host) serve() service {
	f := h.bind(unix.SOCK_STREAM)
	defer f.Close()
	must(h.t, unix.Listen(int(f.Fd()), 16))
	l, err := net.FileListener(f)
	must(h.t, err)
	h.t.Cleanup(func() { l.Close() })
	return service{h, l}
}

// bind returns a socket on servicePort for both families. Package net would decide on that by the
// first namespace in which it was used.
func (h *host) bind(kind int) (f *os.File) {
	h.inside(func() {
		fd, err := unix.Socket(unix.AF_INET6, kind|unix.SOCK_CLOEXEC, 0)
		must(h.t, err)
		f = os.NewFile(uintptr(fd), "service")
		must(h.t, unix.Bind(fd, &unix.SockaddrInet6{Port: servicePort}))
	})
	return f
}

// A pair is both ends of a connection.
type pair struct{ client, server net.Conn }

func (l *lab) dial(network string, to netip.Addr) (c net.Conn) {
	l.t.Helper()
	l.in(func() {
		var err error
		c, err = net.DialTimeout(network, netip.AddrPortFrom(to, servicePort).String(), patienceOfTests)
		must(l.t, err)
	})
	if c == nil {
		l.t.FailNow()
	}
	l.t.Cleanup(func() { c.Close() })
	return c
}

// connect opens a connection from the lab, which this service must get.
func (s service) connect(to netip.Addr) pair {
	t := s.h.t
	t.Helper()
	client := s.h.lab.dial("tcp", to)
	s.Listener.(*net.TCPListener).SetDeadline(time.Now().Add(patienceOfTests))
	server, err := s.Accept()
	must(t, err)
	t.Cleanup(func() { server.Close() })
	return pair{client, server}
}

// flow is the connection as the node sees it.
func (p pair) flow() inet.Flow {
	return inet.Flow{Local: netip.MustParseAddrPort(p.client.RemoteAddr().String()), Remote: netip.MustParseAddrPort(p.client.LocalAddr().String())}
}

// carry sends size bytes and compares what arrives.
func carry(from, to net.Conn, size int) error {
	sent, got := make([]byte, size), make([]byte, size)
	for i := range sent {
		sent[i] = byte(i % 251)
	}
	from.SetDeadline(time.Now().Add(patienceOfTests))
	to.SetDeadline(time.Now().Add(patienceOfTests))
	wrote := make(chan error, 1)
	go func() { _, err := from.Write(sent); wrote <- err }()
	if _, err := io.ReadFull(to, got); err != nil {
		return err
	}
	if !bytes.Equal(got, sent) {
		return fmt.Errorf("%d bytes arrived changed", size)
	}
	return <-wrote
}

// mustWork sends bulk data both ways; the server speaks first.
func (p pair) mustWork(t *testing.T) {
	t.Helper()
	if err := carry(p.server, p.client, 256<<10); err != nil {
		t.Fatalf("to the client of %v: %v", p.flow(), err)
	}
	if err := carry(p.client, p.server, 256<<10); err != nil {
		t.Fatalf("from the client of %v: %v", p.flow(), err)
	}
}

// mustBeReset sends a byte, to which the reply must be a reset.
func (p pair) mustBeReset(t *testing.T) {
	t.Helper()
	p.client.SetDeadline(time.Now().Add(patienceOfTests))
	_, err := p.client.Write([]byte{1})
	if err == nil {
		_, err = p.client.Read(make([]byte, 1))
	}
	if !errors.Is(err, unix.ECONNRESET) {
		t.Fatalf("%v: got %v, want a reset", p.flow(), err)
	}
}

func control(t *testing.T, c any, f func(fd int)) {
	t.Helper()
	raw, err := c.(syscall.Conn).SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) { f(int(fd)) }))
}
