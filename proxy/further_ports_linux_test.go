package proxy

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pen/proxy/internal/backend"
	"pen/state"
	"pen/test/lib/tier"
)

// The ports of portsRig. Both servers have firstPort and openPort, and only the second has halfPort.
const (
	firstPort = 19021 + iota
	openPort
	halfPort
	closedPort
)

// portsRig is a service on four ports with the servers A and B, which have no port. They and the proxy
// each have their own loopback address. New clients get B first, and then A.
type portsRig struct {
	*testProxy
	udp bool
}

// hostAt returns an address of this process's own part of the loopback network.
func hostAt(host byte, port uint16) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 64 | byte(os.Getpid()>>8), byte(os.Getpid()), host}), port)
}

const proxyHost, hostA, hostB = 1, 2, 3

func newPortsRig(t *testing.T, opts Options, udp bool) portsRig {
	s := portsRig{newUnstartedProxy(t, opts, 0), udp}
	if udp {
		s.set(state.OptProtocol, state.Int(int(state.UDP)))
	}
	s.listen(hostAt(proxyHost, firstPort).String())
	s.set(state.OptFurtherPorts, state.Text(fmt.Sprint(openPort, "-", closedPort)))
	for i, host := range []byte{hostA, hostB} {
		s.server(i, hostAt(host, firstPort).String(), func(o *state.SetServer) { o.Fields, o.Server.SamePort = o.Fields|state.FieldSamePort, true })
		s.open(host, firstPort)
		s.open(host, openPort)
	}
	s.open(hostB, halfPort)
	s.start()
	return s
}

// open lets a server answer each request at a port with its name and that port.
func (s portsRig) open(host byte, port uint16) {
	answer := reached(string(rune('A'+host-hostA)), port)
	if s.udp {
		datagrams(s.t, hostAt(host, port).String(), func(string) []string { return []string{answer} })
		return
	}
	startServer(s.t, hostAt(host, port).String(), func(c duplex) {
		for request := make([]byte, 1); ; io.WriteString(c, answer) {
			if _, err := c.Read(request); err != nil {
				return
			}
		}
	})
}

func reached(server string, port uint16) string { return fmt.Sprint(server, ":", port) }

// send connects from a client's address, and sends a request.
func (s portsRig) send(client byte, port uint16) net.Conn {
	s.t.Helper()
	network, d := "tcp", net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(hostAt(client, 0))}
	if s.udp {
		network, d.LocalAddr = "udp", net.UDPAddrFromAddrPort(hostAt(client, 0))
	}
	c, err := d.Dial(network, hostAt(proxyHost, port).String())
	if errors.Is(err, syscall.ECONNRESET) { // the proxy was quicker than the dialer
		c, _ = net.Pipe()
		c.Close()
	} else if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(10 * time.Second))
	c.Write([]byte{'?'})
	return c
}

func (s portsRig) expect(c net.Conn, want string) net.Conn {
	s.t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); string(got) != want {
		s.t.Fatalf("got %q, %v; want %s", got, err, want)
	}
	return c
}

func (s portsRig) gets(client byte, port uint16, server string) net.Conn {
	s.t.Helper()
	return s.expect(s.send(client, port), reached(server, port))
}

// fails expects an attempt at a closed port to end.
func (s portsRig) fails(client byte, port uint16) {
	s.t.Helper()
	before := s.Stats("").FurtherFailures
	if c := s.send(client, port); !s.udp {
		s.isTurnedAway(c)
	}
	eventually(s.t, "the failure is counted", func() bool { return s.Stats("").FurtherFailures == before+1 })
}

func (s portsRig) isTurnedAway(c net.Conn) {
	s.t.Helper()
	if got, err := io.ReadAll(c); len(got) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		s.t.Fatalf("got %q, %v; want the end of the connection", got, err)
	}
}

func (s portsRig) blamesNobody() {
	s.t.Helper()
	for i, v := range s.Servers("") {
		if v.FailedAt != 0 || v.Failures != 0 || v.Silent.Since != 0 {
			s.t.Errorf("server %d: %+v", i, v)
		}
	}
	if st := s.Stats(""); st.Failovers != 0 || st.Refused["no_server"] != 0 {
		s.t.Errorf("%d failovers, refused: %v", st.Failovers, st.Refused)
	}
}

func withBothProtocols(t *testing.T, test func(*testing.T, portsRig)) {
	for _, protocol := range []string{"tcp", "udp"} {
		t.Run(protocol, func(t *testing.T) { test(t, newPortsRig(t, Options{Loops: 2}, protocol == "udp")) })
	}
}

const onB, onA = 10, 11 // two clients, once they have come in this order

func (s portsRig) seat() (first, second net.Conn) {
	return s.gets(onB, firstPort, "B"), s.gets(onA, firstPort, "A")
}

func TestAllPortsShareOneClientTable(t *testing.T) {
	withBothProtocols(t, func(t *testing.T, s portsRig) {
		s.gets(onB, openPort, "B")
		s.gets(onA, firstPort, "A")
		s.gets(onA, openPort, "A")
		s.gets(onB, firstPort, "B")
		if got, want := s.Address(""), hostAt(proxyHost, firstPort).String(); got != want {
			t.Errorf("address: got %s, want %s", got, want)
		}
	})
}

func TestAClosedUncheckedPortEndsOnlyItsAttempt(t *testing.T) {
	withBothProtocols(t, func(_ *testing.T, s portsRig) {
		s.seat()
		s.fails(onA, halfPort) // where B would answer
		s.fails(onB, closedPort)
		s.fails(12, closedPort)
		s.gets(onA, openPort, "A")
		s.gets(onB, halfPort, "B")
		s.blamesNobody()
	})
}

func TestAServerWithAPortGetsAllClientsThere(t *testing.T) {
	withBothProtocols(t, func(t *testing.T, s portsRig) {
		for i, port := range []uint16{openPort, closedPort} {
			s.apply(state.SetServer{Index: i, Fields: state.FieldPort | state.FieldSamePort, Server: state.Server{Port: port}})
		}
		s.send(onB, halfPort)
		eventually(t, "B is marked", func() bool { return s.Servers("")[1].FailedAt != 0 })
		s.expect(s.send(onB, halfPort), reached("A", openPort))
	})
}

func TestAFailedServerLosesItsClientsOnlyToAPortThatAnswers(t *testing.T) {
	s := newPortsRig(t, Options{}, false)
	s.seat()
	s.apply(state.SetServer{Fields: state.FieldState, Server: state.Server{State: state.Maint}})
	s.fails(onA, closedPort)
	s.apply(state.SetServer{Fields: state.FieldState})
	s.gets(onA, openPort, "A")

	s.apply(state.SetServer{Fields: state.FieldState, Server: state.Server{State: state.Maint}})
	s.gets(onA, openPort, "B")
	s.apply(state.SetServer{Fields: state.FieldState})
	s.gets(onA, firstPort, "B")
}

func TestOnlyOnePortDecidesWhetherAServerIsUp(t *testing.T) {
	for _, healthPort := range []int{0, openPort} {
		t.Run(fmt.Sprint(healthPort), func(t *testing.T) {
			s := newPortsRig(t, Options{}, false)
			s.seat()
			s.apply(
				state.SetLevel{Level: state.NewestLevel}, state.Set{Option: state.OptFurtherPorts, Value: state.Text(fmt.Sprint(openPort))},
				state.Set{Option: state.OptListen, Value: state.Bind(listenOn(hostAt(proxyHost, halfPort).String()))},
			)
			if healthPort == 0 {
				s.gets(onA, halfPort, "B")
				s.gets(onA, openPort, "B")
				return
			}
			s.apply(state.Set{Option: state.OptHealthPort, Value: state.Int(healthPort)}, state.Set{Option: state.OptHealth, Value: state.Text("tcp")})
			s.fails(onA, halfPort)
			s.gets(onA, openPort, "A")
			s.blamesNobody()
		})
	}
}

func TestAnOpenUncheckedPortClearsNoMark(t *testing.T) {
	withBothProtocols(t, func(t *testing.T, s portsRig) {
		s.set(state.OptHealth, state.Text("none"))
		s.mark(1, time.Now().Add(-time.Hour))
		s.gets(onB, openPort, "B")
		if s.Servers("")[1].FailedAt == 0 {
			t.Error("the mark is gone")
		}
		s.gets(onB, firstPort, "B")
		eventually(t, "the first port clears it", func() bool { return s.Servers("")[1].FailedAt == 0 })
	})
}

func TestAKnownClientDoesNotLeaveAFullServerAtAnUncheckedPort(t *testing.T) {
	withBothProtocols(t, func(t *testing.T, s portsRig) {
		s.apply(state.SetServer{Fields: state.FieldSoft | state.FieldHard, Server: state.Server{Soft: 1, Hard: 2}})
		s.seat()
		second := s.gets(onA, openPort, "A")
		if c := s.send(onA, openPort); !s.udp {
			s.isTurnedAway(c)
		}
		eventually(t, "the refusal is counted", func() bool { return s.Stats("").Refused["no_server"] == 1 })
		if !s.udp {
			s.set(state.OptQueue, state.Int(5))
			waiting := s.send(onA, openPort)
			eventually(t, "it waits", func() bool { return s.Stats("").Queued == 1 })
			s.gets(onB, firstPort, "B") // passes it in the queue
			second.Close()
			s.expect(waiting, reached("A", openPort))

			s.set(state.OptQueueTimeout, state.Int(state.MinHealthTime))
			s.isTurnedAway(s.send(onA, openPort))
		}
		s.gets(onA, firstPort, "B") // as with one port
	})
}

func TestUploadsToUncheckedPortsMakeNoServerSilent(t *testing.T) {
	const silence = 50 * time.Millisecond
	s := newPortsRig(t, Options{silence: silence}, false)
	s.set(state.OptStubborn, state.Bool(true))
	for _, host := range []byte{hostA, hostB} {
		startServer(t, hostAt(host, closedPort).String(), func(c duplex) { io.Copy(io.Discard, c) })
	}
	s.seat()
	for client := range byte(8) {
		s.send(20+client, closedPort)
	}
	time.Sleep(20 * silence)
	s.blamesNobody()
	if n := s.frontend("").backend.Stats().Unanswered; n != 0 {
		t.Errorf("%d connections count as unanswered", n)
	}
}

// A firewall that drops packets to closed ports leaves connects pending.
func TestPendingConnectsToUncheckedPortsMoveNobody(t *testing.T) {
	s := newPortsRig(t, Options{}, false)
	s.seat()
	b, client := s.frontend("").backend, hostAt(onA, 0).Addr()
	long := present() - 10_000
	var pending []*backend.Server
	for range s.view().Service("").PendingMax * 3 / 4 {
		sel := b.Select(client, 0, long)
		v, _ := b.NextAt(closedPort, &sel, client, long)
		pending = append(pending, v)
	}
	s.gets(onA, firstPort, "A")
	for _, v := range pending {
		b.Cancel(v)
	}
}

func TestAllPortsShareConnMax(t *testing.T) {
	s := newPortsRig(t, Options{Loops: 2}, false)
	s.leave(1)
	s.set(state.OptTimeout, state.Int(9))
	holder := s.gets(onB, firstPort, "B")
	var done sync.WaitGroup
	for _, port := range []uint16{openPort, halfPort, firstPort, openPort} {
		c := s.send(onB, port)
		done.Go(func() {
			defer c.Close()
			if n, err := c.Read(make([]byte, 20)); n == 0 {
				t.Errorf("port %d: %v", port, err)
			}
		})
	}
	eventually(t, "four clients wait", func() bool { return s.Stats("").Waiting == 4 })
	holder.Close()
	done.Wait()
	eventually(t, "no listener is suspended", func() bool { return !s.frontend("").anySuspended.Load() })
}

func TestAnotherAddressOfAPortInUseIsTried(t *testing.T) {
	withBothProtocols(t, func(t *testing.T, s portsRig) {
		const freeHost = 4
		for listen, want := range map[string]error{
			hostAt(hostA, firstPort).String():     syscall.EADDRINUSE,
			hostAt(freeHost, firstPort).String():  nil,
			hostAt(proxyHost, firstPort).String(): nil,
			fmt.Sprint("[::]:", firstPort):        nil, // the proxy's own listener is in the way of a trial
		} {
			moved, err := s.view().Preview(state.Command{Ops: []state.Op{
				state.Set{Option: state.OptFurtherPorts, Value: state.Text("")},
				state.Set{Option: state.OptListen, Value: state.Bind(listenOn(listen))},
			}})
			if err != nil {
				t.Fatal(err)
			}
			if got := s.TryListeners(moved.Service("")); !errors.Is(got, want) {
				t.Errorf("listen %s: got %v, want %v", listen, got, want)
			}
		}
	})
}

func TestAChangeThatCannotOpenOnePortChangesNothing(t *testing.T) {
	withBothProtocols(t, func(t *testing.T, s portsRig) {
		s.open(proxyHost, closedPort+2)
		files := s.engine.filesInUse()
		wider, err := s.view().Preview(state.Command{Ops: []state.Op{state.Set{Option: state.OptFurtherPorts, Value: state.Text(fmt.Sprint(halfPort, "-", closedPort+3))}}})
		if err != nil {
			t.Fatal(err)
		}
		for _, err := range []error{s.TryListeners(wider.Service("")), s.Prepare(wider)} {
			if !errors.Is(err, syscall.EADDRINUSE) {
				t.Errorf("got %v, want EADDRINUSE", err)
			}
		}
		if want := FurtherSockets(s.view(), nil, 2) + len(s.frontend("").listenersInUse()[0].sockets()) - 1; files != want || s.engine.filesInUse() != want {
			t.Errorf("%d descriptors are counted, and %d were before; want %d", s.engine.filesInUse(), files, want)
		}
		s.open(proxyHost, closedPort+1) // it was closed again
		s.gets(onB, openPort, "B")
	})
}

func TestAStandbyIsSilentOnEveryPort(t *testing.T) {
	tier.NeedRoot(t) // for a filter on a TCP socket
	needNativeSockets(t)
	s := newPortsRig(t, Options{Standby: true, Virtual: []netip.Addr{hostAt(proxyHost, 0).Addr()}}, false)
	for port := uint16(firstPort); port <= closedPort; port++ {
		if c, err := net.DialTimeout("tcp", hostAt(proxyHost, port).String(), 100*time.Millisecond); !os.IsTimeout(err) {
			t.Errorf("port %d: got %v, %v; want no answer", port, c, err)
		}
	}
	for _, mode := range []Mode{Standby, Suspended, Standby} {
		s.SetMode(mode)
		ln := s.frontend("").listenersInUse()[1]
		ln.mu.Lock()
		if ln.registered != (mode == Standby) {
			t.Errorf("mode %d: a further port is watched: %t", mode, ln.registered)
		}
		ln.mu.Unlock()
		s.SetMode(Serving)
		s.gets(onB, halfPort, "B")
	}
	if got := len(s.ListeningPorts()); got != 4 {
		t.Errorf("a move would forward %d ports, want 4", got)
	}
}

func TestTransparentAtAnUncheckedPort(t *testing.T) {
	tier.NeedRoot(t)
	needNativeSockets(t)
	s := newPortsRig(t, Options{}, false)
	s.set(state.OptTransparent, state.Bool(true))
	startServer(t, hostAt(hostB, closedPort).String(), func(c duplex) {
		c.Read(make([]byte, 1))
		io.WriteString(c, addrPortOf(c.RemoteAddr()).Addr().String())
	})
	s.expect(s.send(onB, closedPort), hostAt(onB, 0).Addr().String())
}

func TestRecordsNameTheUncheckedPort(t *testing.T) {
	s := newPortsRig(t, Options{}, false)
	backends := make(chan netip.AddrPort, 1)
	s.SetHooks(Hooks{OnClose: func(r *AccessRecord) { backends <- r.Backend }})
	s.gets(onB, halfPort, "B").Close()
	if got, want := <-backends, hostAt(hostB, halfPort); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestADrainListsTheFurtherPortOfAFlow(t *testing.T) {
	vip := hostAt(proxyHost, 0).Addr()
	s := newPortsRig(t, Options{Virtual: []netip.Addr{vip}}, true)
	s.set(state.OptSource, state.Text(vip.String()))
	s.gets(onB, halfPort, "B")
	var remotes []netip.AddrPort
	for _, f := range s.Flows() {
		remotes = append(remotes, f.Remote)
	}
	if !slices.Contains(remotes, hostAt(hostB, halfPort)) {
		t.Errorf("the flows go to %v", remotes)
	}
}

func TestHeaderRulesSeeThePortThatTheClientUsed(t *testing.T) {
	s := newPortsRig(t, Options{}, false)
	for i := range 2 {
		s.apply(state.SetServer{Index: i, Fields: state.FieldSamePort})
	}
	s.set(state.OptHTTP, state.Bool(true))
	s.set(state.OptRespond, state.Text("200"))
	s.rule("", "response set X-Port $port")
	c := dial(t, hostAt(proxyHost, halfPort).String())
	io.WriteString(c, "GET / HTTP/1.0\r\nHost: a\r\n\r\n")
	if got := all(t, c); !strings.Contains(got, fmt.Sprint("X-Port: ", halfPort)) {
		t.Errorf("got %q", got)
	}
}
