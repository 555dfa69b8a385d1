package proxy

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/state"
)

// ownAndVirtual returns this machine's addresses on the link of newMachine, by family.
// The virtual ones are present in every mode, so that only the proxy keeps their clients out.
func ownAndVirtual(t *testing.T) (own, virtual []netip.Addr) {
	ip(t, "addr add 10.99.0.10/24 dev cable")
	ip(t, "addr add fd00:99::1/64 dev cable nodad")
	ip(t, "addr add fd00:99::10/64 dev cable nodad")
	a := netip.MustParseAddr
	virtual = []netip.Addr{a("10.99.0.10"), a("fd00:99::10")}
	for more := away4; len(virtual) < 64; more = more.Next() { // too many for a short jump
		virtual = append(virtual, more)
	}
	return []netip.Addr{a("10.99.0.1"), a("fd00:99::1")}, virtual
}

func TestStandbyServesOwnAddressesOfAWildcard(t *testing.T) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	far := newMachine(t)
	far.in(func() { ip(t, "addr add fd00:99::2/64 dev far nodad") })
	own, virtual := ownAndVirtual(t)
	s := newTestProxy(t, Options{Loops: 2, Standby: true, Virtual: virtual}, startServer(t, loopback, echo))
	s.listen("[::]:80")
	for family := range own {
		own, virtual := on(own[family], "80"), on(virtual[family], "80")
		resetAtOnce(t, own)
		unanswered(t, virtual)
		far.in(func() { unanswered(t, own) })

		s.set(state.OptServeStandby, state.Bool(true))
		stays := far.dial(t, own)
		exchange(t, stays, "on a standby")
		s.SetMode(Serving)
		moves, staysToo := far.dial(t, virtual), far.dial(t, own)
		exchange(t, moves, "on the holder")
		for left, mode := range []Mode{Draining, Standby} {
			s.SetMode(mode)
			far.in(func() { unanswered(t, virtual) })
			for _, c := range []duplex{stays, staysToo, far.dial(t, own)} {
				exchange(t, c, "after the move")
			}
			if got, want := s.ConnsLeft(), 1-left; got != want {
				t.Errorf("mode %d: a drain would wait for %d connections, want %d", mode, got, want)
			}
		}
		cut(t, "the client of the virtual address", moves)
		s.set(state.OptServeStandby, state.Bool(false))
		exchange(t, stays, "after the change")
	}
}

func TestStandbyServesDatagramsToOwnAddresses(t *testing.T) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	newMachine(t)
	own, virtual := ownAndVirtual(t)
	s := newUDP(t, Options{Loops: 2, Standby: true, Virtual: virtual}, 0, datagrams(t, loopback, called("a")))
	s.listen("[::]:53")
	s.set(state.OptServeStandby, state.Bool(true))
	for family := range own {
		stays, moves := newCaller(t, on(own[family], "53")), newCaller(t, on(virtual[family], "53"))
		stays.ask("x", "a x")
		s.SetMode(Serving)
		moves.ask("x", "a x")
		s.SetMode(Standby)
		moves.say("y")
		stays.ask("y", "a y")
		if got := moves.hear(100 * time.Millisecond); got != "-" {
			t.Errorf("a standby answers %q on %v", got, virtual[family])
		}
	}
	if n := s.Stats("").Accepted; n != 4 {
		t.Errorf("%d flows, want one for each of 4 clients", n)
	}
}

func TestStandbyResetsOnlyVirtualClientsOfABacklog(t *testing.T) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	s := newSmall(t, Options{Standby: true, Virtual: []netip.Addr{local4}}, 1, startServer(t, loopback, echo))
	s.listen("0.0.0.0:80")
	s.set(state.OptServeStandby, state.Bool(true))
	s.SetMode(Serving)
	exchange(t, dial(t, on(local4, "80")), "takes the slot")
	moves, stays := dial(t, on(local4, "80")), dial(t, "127.0.0.1:80")
	s.SetMode(Standby)
	cut(t, "the client of the virtual address", moves)
	exchange(t, stays, "served")
}

func TestServingStandbyKeepsItsVerdictsUntilItTakesOver(t *testing.T) {
	a, b := newPage(t, "A"), newPage(t, "B")
	a.status.Store(503)
	announced := make(chan ServerTransition, 100)
	s := newTestProxy(t, Options{Standby: true, OnServerTransition: func(c ServerTransition) { announced <- c }}, a.at, b.at)
	s.listen(filepath.Join(t.TempDir(), "s"))
	s.set(state.OptServeStandby, state.Bool(true))
	s.checked("http /")
	eventually(t, "the standby's verdict", func() bool { return s.Servers("")[0].Down.Since != 0 })
	if got := s.get(); !strings.HasSuffix(got, "B") {
		t.Errorf("got %q, want server B", got)
	}
	replicated := func() bool { return s.machine.View().Service("").Servers[0].Down.Since != 0 }
	if err := s.Flush(t.Context()); err != nil || replicated() || len(announced) > 0 {
		t.Errorf("replicated: %t, announced: %d, %v; want neither", replicated(), len(announced), err)
	}
	s.SetMode(Serving)
	eventually(t, "the verdict is replicated and announced", func() bool { return replicated() && len(announced) > 0 })
}

func TestStandbyWithoutSettingsResetsLocalClients(t *testing.T) {
	s, at := newTestProxy(t, Options{Standby: true}), free(t)
	next, err := s.view().Preview(state.Command{Ops: []state.Op{state.Set{Option: state.OptListen, Value: state.Bind(listenOn(at))}}})
	if err == nil {
		err = s.Prepare(next)
	}
	if err != nil {
		t.Fatal(err)
	}
	resetAtOnce(t, at)
}
