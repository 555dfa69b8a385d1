//go:build linux

package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/streams"
)

// backVIP is the virtual address on the servers' network.
const backVIP = "10.0.1.10"

// surviving returns the lines of a service with `survive` that passes a port on to the first server.
func surviving(name string, port int, more ...string) []string {
	lines := append([]string{"service " + name}, more...)
	return append(lines, "survive", fmt.Sprint("listen ", port), fmt.Sprint("server 0 address 10.0.1.1 port ", port))
}

// prepareSurvival builds a lab with a virtual address towards the servers, and a server of streams.
// The heartbeat timeout is long, so that a busy machine adds no failures of its own.
func prepareSurvival(t *testing.T, nodes int, lines ...string) *suite {
	t.Helper()
	s := prepareOf(t, lab.Config{Nodes: nodes}, append([]string{"vip " + backVIP + "/24"}, lines...)...)
	for _, n := range s.Nodes {
		must(t, n.AddClsact())
	}
	server, err := streams.InLab(s.Lab)
	must(t, err)
	t.Cleanup(server.Close)
	return s
}

// beginSurvival starts a cluster whose service "long" has `survive`. The lines come before it.
func beginSurvival(t *testing.T, nodes int, lines ...string) *suite {
	t.Helper()
	s := prepareSurvival(t, nodes, append(lines, surviving("long", streams.PlainPort)...)...)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	return s
}

// awaitRecords waits until each of the nodes has a whole table of n records.
func (s *suite) awaitRecords(t *testing.T, n int, nodes ...*lab.Node) {
	t.Helper()
	for _, node := range nodes {
		var text string
		poll.Until(t, 2*rig.Patience, func() bool {
			text, _ = s.Ask(t.Context(), node, "counters")
			return strings.Contains(text, fmt.Sprintf("survive_records %d\n", n)) && strings.Contains(text, "survive_ready true\n")
		}, func() string {
			return fmt.Sprintf("%s does not have %d records:\n%s\n%s", node.Name, n, text, s.ask(t, node, "cluster"))
		})
	}
}

// A departure makes the holder leave the addresses to another node, and returns what brings it back.
type departure struct {
	name string
	do   func(t *testing.T, s *suite, holder *lab.Node) (mend func())
}

var (
	byPowerCut = departure{"power cut", func(t *testing.T, s *suite, n *lab.Node) func() {
		must(t, n.PowerOff())
		return func() {
			s.Pen(n).Wait(rig.Patience)
			must(t, n.PowerOn())
			must(t, s.Start(n))
		}
	}}
	byKill   = bySignal("kill", syscall.SIGKILL)
	byStop   = bySignal("stop", syscall.SIGTERM)
	byFreeze = departure{"freeze", func(_ *testing.T, _ *suite, n *lab.Node) func() {
		n.Signal(syscall.SIGSTOP)
		return func() { n.Signal(syscall.SIGCONT) }
	}}
	byTransfer = departure{"transfer", func(t *testing.T, s *suite, n *lab.Node) func() {
		s.ask(t, n, "cluster", "transfer")
		return func() {}
	}}
)

func bySignal(name string, signal syscall.Signal) departure {
	return departure{name, func(t *testing.T, s *suite, n *lab.Node) func() {
		s.Pen(n).Signal(signal)
		return func() {
			s.Pen(n).Wait(rig.Patience)
			must(t, s.Start(n))
		}
	}}
}

// awaitSuccessor waits until another node serves. A holder that is asked to leave serves on until it
// has handed over.
func (s *suite) awaitSuccessor(t *testing.T, d departure, old *lab.Node) {
	t.Helper()
	poll.Until(t, 3*rig.Patience, func() bool { return s.holder(t) != old }, d.name+": "+old.Name+" still serves")
}

// outlive makes the holder depart once every node has n records. It calls check when another node
// serves, and again when the old holder is back.
func (s *suite) outlive(t *testing.T, d departure, n int, check func() error) {
	t.Helper()
	s.awaitRecords(t, n, s.Nodes...)
	old := s.holder(t)
	mend := d.do(t, s, old)
	s.awaitSuccessor(t, d, old)
	if err := check(); err != nil {
		t.Fatalf("%s: %v", d.name, err)
	}
	mend()
	s.well(t)
	if err := check(); err != nil {
		t.Fatalf("%s, when %s was back: %v", d.name, old.Name, err)
	}
}

// streamsOutlive checks that the same connections last through all the departures.
func (s *suite) streamsOutlive(t *testing.T, to netip.Addr, departures ...departure) {
	t.Helper()
	set, n := s.openStreams(to)
	for _, d := range departures {
		s.outlive(t, d, n, func() error { return s.check(set).Err() })
	}
	set.Close()
	s.awaitRecords(t, 0, s.Nodes...)
}

func TestConnectionsOutliveTheirHolder(t *testing.T) {
	beginSurvival(t, 3).streamsOutlive(t, lab.VIP, byKill, byTransfer, byStop)
}

func TestConnectionsOutliveTheHolderOfAPair(t *testing.T) {
	rig.Slow(t)
	beginSurvival(t, 2, "gateway 10.0.0.100").streamsOutlive(t, lab.VIP, byPowerCut, byKill, byTransfer)
}

// A node that has restarted, and has not reached the holder since, must not win against the one
// that has the table.
func TestNodeWithoutTheTableDoesNotTakeOver(t *testing.T) {
	rig.Slow(t)
	s := beginSurvival(t, 3)
	set, n := s.openStreams(lab.VIP)
	s.awaitRecords(t, n, s.Nodes...)
	holder := s.holder(t)
	restarted, complete := s.others(holder)[0], s.others(holder)[1]
	mend := byKill.do(t, s, restarted)
	must(t, s.CutPort(one(holder), one(restarted)))
	mend()
	s.awaitStatus(t, restarted, rig.Patience, "2 of 3 alive")
	must(t, holder.PowerOff())
	if got := s.holder(t); got != complete {
		t.Errorf("%s took over, want %s", got.Name, complete.Name)
	}
	must(t, s.check(set).Err())
	s.awaitRecords(t, n, restarted)
}

// With nobody to inherit them, the clients of a node that stops learn it at once.
func TestLastNodeResetsItsPromotedConnections(t *testing.T) {
	rig.Slow(t)
	s := beginSurvival(t, 2, "gateway 10.0.0.100")
	set, n := s.openStreams(lab.VIP)
	s.awaitRecords(t, n, s.Nodes...)
	holder := s.holder(t)
	s.Pen(s.others(holder)[0]).Signal(syscall.SIGKILL)
	s.awaitStatus(t, holder, fallbackPatience, "HOLDER(fallback)")
	must(t, s.check(set).Err())
	s.Pen(holder).Signal(syscall.SIGTERM)
	s.Pen(holder).Wait(rig.Patience)
	if r := s.check(set); r.Count(streams.Reset) != n {
		t.Errorf("want all %d connections reset: %v", n, r.Err())
	}
}

// A connection whose TLS pen terminates cannot survive. Its client sends nothing, and so would never
// find out.
func TestIdleClientOfALostConnectionIsReset(t *testing.T) {
	rig.Slow(t)
	certificate := rig.WriteFile(t, t.TempDir(), "site.pem", rig.Certificate(t))
	s := beginSurvival(t, 3, surviving("secure", streams.WebPort, "ssl_certificate "+certificate)...)
	raw, err := s.Dial(t.Context(), "tcp", fmt.Sprint(lab.VIP, ":", streams.WebPort))
	must(t, err)
	defer raw.Close()
	c := tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
	must(t, c.Handshake())
	holder := s.holder(t)
	poll.Until(t, 3*rig.Patience, func() bool { return !strings.Contains(s.ask(t, holder, "counters"), "survive_records 0\n") },
		"the connection is not published")
	s.awaitStatus(t, holder, rig.Patience, "could take them over")
	must(t, holder.PowerOff())
	c.SetReadDeadline(time.Now().Add(rig.Patience))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}

// The holder appends to its log when the other node no longer hears it, and so wins the election on
// its return. Only the other node knows the connections that were made meanwhile.
func TestReturningHolderOfAPairTakesNoConnectionAway(t *testing.T) {
	rig.Slow(t)
	s := beginSurvival(t, 2, "gateway 10.0.0.100")
	for _, d := range []departure{byFreeze, byPowerCut} {
		old := s.holder(t)
		ctx, stop := context.WithCancel(t.Context())
		var changing sync.WaitGroup
		changing.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				s.Ask(ctx, old, "blacklist", fmt.Sprint(10+i%2))
			}
		})
		must(t, s.CutPort(one(old), one(s.others(old)[0])))
		time.Sleep(100 * time.Millisecond)
		stop()
		changing.Wait()
		mend := d.do(t, s, old)
		holder := s.holder(t)
		set, n := s.openStreams(lab.VIP)
		s.awaitRecords(t, n, holder)
		mend()
		s.awaitStatus(t, old, rig.Patience, "1 of 2 alive") // by then it has closed the connection with the last entry
		must(t, s.Heal())
		s.awaitStatus(t, holder, 3*rig.Patience, "HOLDER(quorum)")
		s.well(t)
		s.intact("after the "+d.name, set)
		t.Logf("%s: %s had to give way: %v", d.name, holder.Name, strings.Contains(s.Pen(holder).Log(), "knows more"))
		set.Close()
	}
}
