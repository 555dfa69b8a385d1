//go:build linux

package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/streams"
)

// drainPort is the port of the service that streaming starts.
const drainPort = streams.PlainPort

// streaming starts a cluster with two address families in front of a streams.Server. The heartbeat
// timeout is long, so that a busy machine does not turn a planned move into a failure.
func streaming(t *testing.T, nodes int, more ...string) *suite {
	t.Helper()
	s := prepareOf(t, lab.Config{Nodes: nodes})
	must(t, s.Dual())
	server, err := streams.InLab(s.Lab)
	must(t, err)
	t.Cleanup(server.Close)
	s.writeFiles(slices.Concat([]string{fmt.Sprintf("vip %s/64", lab.VIP6)}, more, []string{
		"service streams", fmt.Sprintf("listen %d", drainPort), fmt.Sprintf("server 0 address %s port %d", s.Servers[0].Addr, streams.PlainPort),
	})...)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	return s
}

// openStreams opens a few connections of each kind to each address, and returns how many.
func (s *suite) openStreams(to ...netip.Addr) (*streams.Set, int) {
	s.t.Helper()
	var specs []streams.Spec
	for _, a := range to {
		for _, kind := range []streams.Kind{streams.Idle, streams.Exchange, streams.Download, streams.Upload} {
			specs = append(specs, streams.Spec{Kind: kind, Count: 2, Addr: netip.AddrPortFrom(a, drainPort).String(), Block: 4096, Every: 50 * time.Millisecond})
		}
	}
	return s.open(specs...), 2 * len(specs)
}

func (s *suite) open(specs ...streams.Spec) *streams.Set {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), rig.Patience)
	defer cancel()
	set, err := streams.Open(ctx, s.Dial, specs...)
	must(s.t, err)
	s.t.Cleanup(set.Close)
	return set
}

func (s *suite) check(set *streams.Set) streams.Report {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*rig.Patience)
	defer cancel()
	return set.Check(ctx)
}

// intact fails the test unless every stream of the sets still carries its bytes.
func (s *suite) intact(when string, sets ...*streams.Set) {
	s.t.Helper()
	for _, set := range sets {
		if err := s.check(set).Err(); err != nil {
			s.t.Fatalf("%s: %v", when, err)
		}
	}
}

// moveTo transfers the addresses, and waits until the cluster is well with that holder.
func (s *suite) moveTo(n *lab.Node) {
	s.t.Helper()
	s.ask(s.t, n, "cluster", "transfer", n.Name)
	s.well(s.t)
	if got := s.holder(s.t); got != n {
		s.t.Fatalf("%s holds the addresses, want %s", got.Name, n.Name)
	}
}

// awaitDrain waits until the node says that it drains so many connections.
func (s *suite) awaitDrain(n *lab.Node, left int) {
	s.t.Helper()
	s.awaitStatus(s.t, n, rig.Patience, fmt.Sprintf("draining, %d connection", left))
}

func (s *suite) flushNeighbours() {
	s.t.Helper()
	for _, n := range s.Nodes {
		_, err := n.Run(s.t.Context(), "ip", "neigh", "flush", "all")
		must(s.t, err)
	}
	_, err := s.RunClient(s.t.Context(), "ip", "neigh", "flush", "all")
	must(s.t, err)
}

// Connections stay with the node that accepted them through a move, a move to a third node and a
// move back. Those that open meanwhile are served.
func TestDrainAcrossThreeMoves(t *testing.T) {
	s := streaming(t, 3)
	a := s.holder(t)
	b, c := s.others(a)[0], s.others(a)[1]
	onA, count := s.openStreams(lab.VIP, lab.VIP6)
	var arrivals []*streams.Arrivals
	for _, to := range []netip.Addr{lab.VIP, lab.VIP6} {
		arrivals = append(arrivals, streams.Arrive(s.Dial, streams.Spec{Count: 100, Addr: netip.AddrPortFrom(to, drainPort).String()}, rig.Patience))
	}

	s.moveTo(b)
	s.awaitDrain(a, count)
	s.intact("after the first move", onA)
	onB, _ := s.openStreams(lab.VIP, lab.VIP6)
	s.moveTo(c)
	s.awaitDrain(b, count)
	s.intact("after the move to a third node", onA, onB)
	s.moveTo(a)
	s.intact("after the move back", onA, onB)
	for _, arrived := range arrivals {
		if r := arrived.Stop(); r.Err() != nil || r.Intact == 0 {
			t.Errorf("%d new connections were served: %v", r.Intact, r.Err())
		}
	}

	onB.Close()
	s.awaitOwners(1, a)
	s.intact("after the last drain", onA)
}

// The server speaks first on a silent connection, when no neighbour is known. So the draining node
// has to ask for the router, and must not attract the addresses by that.
func TestDrainingNodeDoesNotAnswer(t *testing.T) {
	s := streaming(t, 3)
	a := s.holder(t)
	b := s.others(a)[0]
	var specs []streams.Spec
	for _, to := range []netip.Addr{lab.VIP, lab.VIP6} {
		specs = append(specs, streams.Spec{Kind: streams.Download, Count: 1, Addr: netip.AddrPortFrom(to, drainPort).String(), Block: 64, Every: 700 * time.Millisecond})
	}
	set := s.open(specs...)
	s.moveTo(b)
	s.awaitDrain(a, len(specs))

	w, err := s.Watch(1)
	must(t, err)
	stop := make(chan struct{})
	discovery, err := s.Discover(stop)
	must(t, err)
	from := time.Now()
	for range 2 {
		s.flushNeighbours()
		s.intact("with empty neighbour tables", set)
		for _, to := range []netip.Addr{lab.VIP, lab.VIP6} {
			if _, by, err := s.FetchAt(to, 1); err != nil || by != b {
				t.Fatalf("a new client of %s: %v, through %v; want %s", to, err, by, b.Name)
			}
		}
	}
	close(stop)
	for what, answers := range map[string][]lab.Answer{"ARP": w.Sight(from, time.Now()).Answers, "neighbour discovery": (<-discovery).Answers} {
		var nodes []string
		for _, answer := range answers {
			nodes = append(nodes, answer.Nodes...)
		}
		if slices.Sort(nodes); !slices.Equal(slices.Compact(nodes), []string{b.Name}) {
			t.Errorf("%s was answered by %v, want only %s", what, answers, b.Name)
		}
	}
}

// However a drain ends early, no client hangs, and the address leaves the node.
func TestDrainEndsEarly(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		lines []string
		long  bool
		event func(s *suite, draining, holder *lab.Node)
	}{
		{"time is up", []string{"transfer_drain 2"}, false, func(*suite, *lab.Node, *lab.Node) {}},
		{"the draining node is killed", nil, true, func(s *suite, draining, _ *lab.Node) { s.Pen(draining).Signal(syscall.SIGKILL) }},
		{"the draining node is frozen", nil, true, func(s *suite, draining, _ *lab.Node) { s.Pen(draining).Signal(syscall.SIGSTOP) }},
		{"the two are cut off", nil, true, func(s *suite, draining, holder *lab.Node) { must(s.t, s.CutPort(one(draining), one(holder))) }},
		{"the holder is killed", nil, true, func(s *suite, draining, holder *lab.Node) {
			s.ask(s.t, holder, "cluster", "drain", draining.Name) // or it might take over, and keep them
			s.Pen(holder).Signal(syscall.SIGKILL)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.long {
				rig.Slow(t)
			}
			s := streaming(t, 3, c.lines...)
			a := s.holder(t)
			b := s.others(a)[0]
			set := s.open(streams.Spec{Kind: streams.Idle, Count: 3, Addr: netip.AddrPortFrom(lab.VIP, drainPort).String()})
			s.moveTo(b)
			s.awaitLog(a, "draining")
			c.event(s, a, b)
			// A drained node can still win the election. It then hands over as in a planned move.
			handedOver := func() bool { return strings.Contains(s.Pen(a).Log(), "transferring the address reason=drained") }
			poll.Until(t, rig.Patience, func() bool {
				out, _ := a.Run(t.Context(), "ip", "-o", "addr", "show", "to", lab.VIP.String())
				return out == "" || handedOver()
			}, "the address stays on the draining node")
			if r := s.check(set); r.Count(streams.Reset) != 3 && (r.Intact != 3 || !handedOver()) {
				t.Errorf("%d connections are intact, want all 3 reset: %v", r.Intact, r.Err())
			}
		})
	}
}

// The pause is longer than the stream of the list outlasts.
func TestDrainOutlastsAPauseOfTheDrainingNode(t *testing.T) {
	rig.Slow(t)
	s := streaming(t, 3)
	a := s.holder(t)
	set := s.open(streams.Spec{Kind: streams.Idle, Count: 3, Addr: netip.AddrPortFrom(lab.VIP, drainPort).String()})
	s.moveTo(s.others(a)[0])
	s.awaitLog(a, "draining")
	s.Pen(a).Signal(syscall.SIGSTOP)
	time.Sleep(2500 * time.Millisecond)
	s.Pen(a).Signal(syscall.SIGCONT)
	if r := s.check(set); r.Intact != 3 {
		t.Errorf("%d connections are intact, want 3: %v", r.Intact, r.Err())
	}
}

func (s *suite) awaitLog(n *lab.Node, text string) {
	s.t.Helper()
	poll.Until(s.t, rig.Patience, func() bool { return strings.Contains(s.Pen(n).Log(), text) }, func() string {
		return fmt.Sprintf("%s has not logged %q", n.Name, text)
	})
}

func TestNoDrainWhenTurnedOff(t *testing.T) {
	rig.Slow(t)
	s := streaming(t, 3, "transfer_drain 0")
	set, count := s.openStreams(lab.VIP)
	b := s.others(s.holder(t))[0]
	s.moveTo(b)
	s.awaitOwners(1, b)
	if r := s.check(set); r.Count(streams.Reset) != count {
		t.Errorf("%d connections are intact, want all %d reset: %v", r.Intact, count, r.Err())
	}
}

// A node of a pair that is stopped serves its connections first. A second signal ends that.
func TestDrainAfterSIGTERM(t *testing.T) {
	s := streaming(t, 2, "drain_timeout 600")
	for _, end := range []func(*streams.Set, *lab.Process){
		func(set *streams.Set, _ *lab.Process) { set.Close() },
		func(_ *streams.Set, p *lab.Process) { p.Signal(syscall.SIGTERM) },
	} {
		a := s.holder(t)
		set, count := s.openStreams(lab.VIP)
		s.Pen(a).Signal(syscall.SIGTERM)
		// The status says "draining" even before the addresses move; the log only afterwards.
		s.awaitLog(a, "draining connections=")
		s.awaitDrain(a, count)
		s.intact("while the node stops", set)
		if got := s.holder(t); got == a {
			t.Fatal("new clients are served by the node that stops")
		}
		end(set, s.Pen(a))
		if status, ended := s.Pen(a).Wait(rig.Patience); !ended || status != 0 {
			t.Fatalf("ended %t with status %d, want 0", ended, status)
		}
		must(t, s.Start(a))
		s.well(t)
	}
}

// `upgrade` returns at once, and the node restarts after its last connection. Preemption does not
// bring the addresses back before.
func TestUpgradeDrainsFirst(t *testing.T) {
	rig.Slow(t)
	s := streaming(t, 3)
	a := s.holder(t)
	set, count := s.openStreams(lab.VIP)
	matches(t, "upgrade", s.ask(t, a, "upgrade"), "^upgrade waits")
	s.awaitStatus(t, a, 3*rig.Patience, fmt.Sprintf("draining, %d connections left", count), "it restarts for an upgrade")
	s.intact("while the upgrade waits", set)
	starts := func() int { return strings.Count(s.Pen(a).Log(), "pen serves") }
	if starts() != 1 {
		t.Fatal("the node has restarted with its connections open")
	}
	set.Close()
	poll.Until(t, time.Minute, func() bool { return starts() == 2 }, "the node does not restart")
	s.well(t)
}

// Another program's connections on the address are kept too, until the tracked check fails.
func TestDrainOfATrackedProgram(t *testing.T) {
	rig.Slow(t)
	s := addressOnly(t, 3, trackFile(t))
	a, b := s.Nodes[0], s.Nodes[1]
	var server streams.Server
	t.Cleanup(server.Close)
	for _, n := range s.Nodes {
		ln, err := n.Listen(fmt.Sprintf(":%d", drainPort))
		must(t, err)
		server.Serve(ln)
	}
	s.onlyPasses(a)
	must(t, s.Start(s.Nodes...))
	s.awaitOwners(1, a)
	set, count := s.openStreams(lab.VIP)
	rig.WriteFile(t, b.Dir, "pass", "")
	poll.Until(t, rig.Patience, func() bool { _, err := s.Ask(t.Context(), a, "cluster", "transfer", b.Name); return err == nil },
		"the address does not move")
	s.awaitDrain(a, count)
	s.intact("after the move", set)

	s.onlyPasses(b)
	s.awaitOwners(1, b)
}

// A flow keeps its source port towards the server, since it stays on the node that opened it.
func TestDrainOfDatagrams(t *testing.T) {
	rig.Slow(t)
	const port = 5353
	s := prepare(t)
	s.writeFiles("service dns", "protocol udp", fmt.Sprintf("listen %d", port), fmt.Sprintf("server 0 address %s port %d", s.Servers[0].Addr, port))
	stop, err := s.Datagrams(port)
	must(t, err)
	t.Cleanup(stop)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	a := s.holder(t)
	b := s.others(a)[0]
	flow, err := s.Packets(0, port)
	must(t, err)
	defer flow.Close()
	want := askDatagram(flow, rig.Patience)
	s.moveTo(b)
	s.awaitDrain(a, 1)
	if got := askDatagram(flow, rig.Patience); got != want || got == "nobody" {
		t.Errorf("after the move %q answers, before %q", got, want)
	}
	matches(t, "the new holder's counters", s.ask(t, b, "service", "dns", "counters"), "(?m)^accepted 0$")
}

// Connections outlast a move to a node of the last release, and a move away from it.
func TestDrainBesideTheLastRelease(t *testing.T) {
	rig.Slow(t)
	old := rig.LastRelease.Bin(t)
	s := prepare(t)
	a, b := s.Nodes[0], s.Nodes[1]
	s.Install(b, old)
	server, err := streams.InLab(s.Lab)
	must(t, err)
	t.Cleanup(server.Close)
	s.writeFiles("service streams", fmt.Sprintf("listen %d", drainPort), fmt.Sprintf("server 0 address %s port %d", s.Servers[0].Addr, streams.PlainPort))
	must(t, s.Start(s.Nodes...))
	s.well(t)
	s.moveTo(a)
	ours, n := s.openStreams(lab.VIP)
	s.moveTo(b)
	s.awaitDrain(a, n)
	s.intact("after the move to the last release", ours)
	theirs, n := s.openStreams(lab.VIP)
	s.moveTo(a)
	s.awaitDrain(b, n)
	s.intact("after the move back", ours, theirs)
}
