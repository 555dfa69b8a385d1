package proxy

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pen/proxy/internal/backend"
	"pen/state"
)

// callFrom makes a caller with a port that is no business of the kernel's.
func callFrom(t testing.TB, port int, at string) caller {
	t.Helper()
	to, err := net.ResolveUDPAddr("udp", at)
	if err != nil {
		t.Fatal(err)
	}
	c, err := net.DialUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}, to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return caller{t, c}
}

// A resolver asks each question from another port, and loops take places from each other.
func TestEachQuestionIsAnsweredWhenAllPlacesAreTaken(t *testing.T) {
	for _, conns := range []int{16, 64} {
		t.Run(fmt.Sprint(conns, " places"), func(t *testing.T) {
			s := newUDP(t, Options{Loops: 4}, conns, datagrams(t, loopback, called("a")))
			at := s.Address("")
			var lost atomic.Int64
			var all sync.WaitGroup
			for range 4 {
				all.Go(func() {
					for range 300 {
						c := newCaller(t, at) // stays open: a port that comes again would be a conversation, which is spared first
						c.say("x")
						if c.hear(5*time.Second) != "a x" {
							lost.Add(1)
						}
					}
				})
			}
			all.Wait()
			if st := s.Stats(""); lost.Load() != 0 || st.Refused["full"] != 0 || st.Used > conns {
				t.Errorf("%d of 1200 questions were lost; stats = %+v", lost.Load(), st)
			}
		})
	}
}

// The surplus can move between loops while a request travels, so that each loop has none when it is
// asked. A loop that is owed a flow still gets one, or it would evict one that awaits its reply.
func TestEvictionWhenNoLoopHasASurplus(t *testing.T) {
	const conns = 64
	for _, c := range []struct {
		name         string
		owed, twoWay bool
		evicted      int // in the other loop
	}{
		{name: "owed", owed: true, evicted: 1},
		{name: "beyond the share"},
		{name: "only conversations of others", owed: true, twoWay: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUDP(t, Options{Loops: 2}, conns, datagrams(t, loopback, called("a")))
			for range conns {
				client := s.call()
				client.ask("x", "a x")
				if c.twoWay {
					client.ask("y", "a y")
				}
			}
			flowsOf := func(l *loop) int {
				count := make(chan int)
				l.post(func(l *loop) { count <- l.flows.ofService(s.frontend("")).count })
				return <-count
			}
			asking, other := s.engine.runningLoops()[0], s.engine.runningLoops()[1]
			before := flowsOf(other)
			asking.post(func(l *loop) {
				index, _ := l.flows.oldest(l, noConn)
				fl := l.flows.at(index)
				req := flowRequest{listener: fl.listener, frontend: s.frontend(""), key: fl.key, peer: fl.peer}
				req.key.client[15]++ // another client
				l.requestEviction(&evictionRequest{flowRequest: req, data: []byte("x"), share: flowShare{flows: conns}, owed: c.owed})
			})
			eventually(t, "the new flow", func() bool { return s.Stats("").Accepted == conns+1 })
			if got := before - flowsOf(other); got != c.evicted {
				t.Errorf("the other loop has evicted %d flows, want %d", got, c.evicted)
			}
		})
	}
}

// takePorts takes n local ports, as another program would.
func takePorts(t testing.TB, n int) {
	t.Helper()
	for taken := range n {
		c, err := net.Dial("udp", "127.0.0.1:53")
		if err != nil {
			t.Fatalf("another program has only %d ports: %v", taken, err)
		}
		t.Cleanup(func() { c.Close() })
	}
}

// All flows, whatever their server and service, share the machine's local ports.
func TestFlowsLeavePortsForOthers(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	fewPorts(t, "40000 40063")
	s := newUDP(t, Options{}, 0, datagrams(t, "127.0.0.1:9000", called("a")), datagrams(t, "127.0.0.1:9001", called("a")))
	s.apply(state.AddService{Service: "other"}, state.Set{Service: "other", Option: state.OptProtocol, Value: state.Int(int(state.UDP))},
		state.Set{Service: "other", Option: state.OptListen, Value: state.Bind(listenOn("127.0.0.1:9003"))})
	op := state.SetServer{Service: "other", Fields: state.FieldAddress | state.FieldPort}
	op.Server.Host, op.Server.IP, op.Server.Port = "127.0.0.1", listenOn("127.0.0.1:9000").Addr.Addr(), 9000
	s.apply(op)
	s.listen("127.0.0.1:9002")
	ask := func(from int) {
		t.Helper()
		for i := range 100 {
			callFrom(t, from+i, s.Address("")).ask("x", "a x")
		}
	}
	ask(10000)
	if n := s.Stats("").Used; n != 56 {
		t.Errorf("%d flows, want 56 of 64 ports", n)
	}
	callFrom(t, 20000, "127.0.0.1:9003").ask("x", "a x") // there was none of this service
	takePorts(t, 8)
	// Others take more ports than were left for them, as soon as there are any.
	s.set(state.OptIdle, state.Int(1))
	eventually(t, "no flow left", func() bool { return s.Stats("").Used == 0 })
	takePorts(t, 40)
	s.set(state.OptIdle, state.Int(60))
	ask(11000)
	if st := s.Stats(""); st.Refused["ports"] != 0 || st.Refused["full"] != 0 {
		t.Errorf("stats = %+v", st)
	}
}

func TestFlowEndsForAPort(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	fewPorts(t, "40000 40015")
	r := newRelay(t, state.UDP, datagrams(t, "127.0.0.1:9000", called("a")))
	s, at := r.front, r.at
	for i := range 40 {
		callFrom(t, 10000+i, at).ask("x", "a x")
	}
	if v := s.backend.ServerStats()[0]; v.Failures != 0 || s.backend.Stats().Refused[backend.RefusedPorts.String()] != 0 {
		t.Errorf("server = %+v, %d refused for want of a port", v, s.backend.Stats().Refused[backend.RefusedPorts.String()])
	}
}

// stall keeps a loop from working until resume is called.
func stall(t testing.TB, l *loop) (resume func()) {
	stalled, released := make(chan struct{}), make(chan struct{})
	l.post(func(*loop) { close(stalled); <-released })
	<-stalled
	resume = sync.OnceFunc(func() { close(released) })
	t.Cleanup(resume)
	return resume
}

// Senders of single datagrams, which may be forged, evict no two-way flow, however the flows are
// spread over the loops and whichever loop gets a processor.
func TestSingleDatagramsEvictNoTwoWayFlow(t *testing.T) {
	needNativeSockets(t)
	const strangers = 320
	for _, c := range []struct {
		name                          string
		loops, connMax, ports, twoWay int
		stalls                        bool
	}{
		{name: "loops with many two-way flows", loops: 4, connMax: 128, twoWay: 120}, // the eviction of a surplus must leave one other flow per loop
		{name: "conn_max, one loop at a time", loops: 2, connMax: 290, twoWay: 200, stalls: true},
		{name: "local ports, one loop at a time", loops: 2, connMax: 1000, ports: 256, twoWay: 134, stalls: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var port uint16
			if c.ports > 0 {
				if !inOwnNetwork(t) {
					return
				}
				fewPorts(t, fmt.Sprint(40000, 40000+c.ports-1))
				port = 20000
			}
			s := newUDP(t, Options{Loops: c.loops}, c.connMax, datagrams(t, loopback, called("a")))
			talkers, others := netip.MustParsePrefix("127.6.0.0/16"), netip.MustParsePrefix("127.7.0.0/16")
			for _, talker := range s.callersIn(talkers, port, c.twoWay) {
				talker.ask("1", "a 1")
				talker.ask("2", "a 2")
			}
			f, loops := s.frontend(""), s.engine.runningLoops()
			handled := func() int { return int(f.accepted.Load()+f.droppedFull.Load()) - c.twoWay }
			send := func() {
				for _, stranger := range s.callersIn(others, port, strangers) {
					stranger.say("x")
				}
			}
			if c.stalls { // the second loop takes all the room, and then does not answer the first
				resumeFirst := stall(t, loops[0])
				send()
				eventually(t, "the second loop evicts", func() bool { return f.evicted.Load() > 0 })
				resumeSecond := stall(t, loops[1])
				before := handled()
				resumeFirst()
				eventually(t, "the first loop gives up asking", func() bool { return handled() > before })
				resumeSecond()
			} else {
				send()
			}
			eventually(t, "all datagrams are handled", func() bool { return handled() == strangers })
			if left := s.flowsFrom(talkers); left != c.twoWay {
				t.Errorf("%d of %d two-way flows are left", left, c.twoWay)
			}
		})
	}
}

// Two-way flows do not keep new clients out, whatever else uses up the room.
func TestTwoWayFlowsMakeRoomWhenThereAreNoOthers(t *testing.T) {
	for _, c := range []struct {
		name                       string
		connMax, ports, taken, tcp int
	}{
		{name: "conn_max", connMax: 28},
		{name: "connections from before a change of protocol", connMax: 28, tcp: 4},
		{name: "local ports", connMax: 1000, ports: 32},
		{name: "ports of other programs", connMax: 1000, ports: 64, taken: 24},
	} {
		t.Run(c.name, func(t *testing.T) {
			var port uint16
			if c.ports > 0 {
				if !inOwnNetwork(t) {
					return
				}
				fewPorts(t, fmt.Sprint(40000, 40000+c.ports-1))
				takePorts(t, c.taken)
				port = 20000
			}
			s := newUnstartedProxy(t, Options{Loops: 2}, c.connMax, startServer(t, loopback, echo))
			s.start()
			for range c.tcp {
				exchange(t, s.dial(), "a")
			}
			s.set(state.OptProtocol, state.Int(int(state.UDP)))
			s.server(0, datagrams(t, loopback, called("a")), nil)
			for i, client := range s.callersIn(netip.MustParsePrefix("127.6.0.0/16"), port, 300) {
				client.ask("1", "a 1")
				if i < 100 || i%5 != 0 { // the others stay one-way
					client.ask("2", "a 2")
				}
				if t.Failed() {
					t.Fatalf("client %d; stats = %+v", i, s.Stats(""))
				}
			}
			f := s.frontend("")
			eventually(t, "all but the TCP connections are counted as flows", func() bool {
				return int(f.conns.Load()-f.flowCounts.all.Load()) == c.tcp
			})
		})
	}
}

// callersIn makes n callers, each with another address of the network. Port 0 takes local ports.
func (s *testProxy) callersIn(network netip.Prefix, port uint16, n int) (all []caller) {
	s.t.Helper()
	for addr := network.Addr().Next(); len(all) < n; addr = addr.Next() {
		d := net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, port))}
		c, err := d.Dial("udp", s.Address(""))
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(func() { c.Close() })
		all = append(all, caller{s.t, c})
	}
	return all
}

// flowsFrom counts the flows whose client is in the network.
func (s *testProxy) flowsFrom(network netip.Prefix) int {
	return len(slices.DeleteFunc(s.Connections(""), func(c ConnStats) bool { return !network.Contains(c.client) }))
}
