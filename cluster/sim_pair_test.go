package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/memnet"
	"pen/test/lib/racedetector"
)

// gatewayPlace is the router's in the network of a simulated pair.
const gatewayPlace = 2

// probeSpan is that of package vip.
const probeSpan = 1600 * ms

// pairNode is one life of one of two nodes, with a holder that goes by DecideFallback as that
// of the daemon does, and what it would see in ARP.
type pairNode struct {
	*Node
	core *raftCore
	host *memnet.Host
	stop context.CancelFunc
	done chan struct{}

	right            HoldBasis
	looked, until    time.Time // the last good look; the end of the grant, or of the lease
	lasts            time.Duration
	shut             bool
	answered, steady time.Time // by the gateway
	asked, lossless  time.Time
	every            time.Duration
	began, claimed   time.Time // of the series of probes; the last answer to one
	probes           []time.Time
	sought           []time.Time // when the other one has asked
	acts             map[Action]bool
}

// pairSim is two nodes and what befalls them.
type pairSim struct {
	t     *testing.T
	net   *memnet.Net
	ids   [2]ident.ID
	logs  [2]*raft.InmemStore
	nodes [2]*pairNode
	left  [2]time.Time  // until when a dead one's kernel answers
	hb    time.Duration // with which nodes start
	over  []chan struct{}

	apart         time.Time // when nothing passed between them: two may hold, until they hear each other
	both          time.Duration
	overlap, held time.Duration
}

func (s *pairSim) passes(from, to int) bool {
	s.net.Mu.Lock()
	defer s.net.Mu.Unlock()
	return !s.net.Cut[[2]int{from, to}]
}

func (s *pairSim) cut(on bool, ways ...[2]int) {
	s.net.Mu.Lock()
	defer s.net.Mu.Unlock()
	for _, w := range ways {
		s.net.Cut[w] = on
	}
}

func (s *pairSim) start(i int, found *raft.Configuration) {
	hb := s.hb
	hello := transport.Hello{Node: s.ids[i], Boot: ident.New(), Heartbeat: hb, Addr: memnet.Addr(i)}
	log := slog.New(slog.DiscardHandler)
	n := &pairNode{
		Node: newNode(Config{HeartbeatTimeout: hb, Log: log}),
		host: s.net.Host(i, hello), done: make(chan struct{}), acts: map[Action]bool{},
	}
	n.mux, n.timeout, n.generation = &transport.Mux{}, &heartbeatTimeout{}, &generation{}
	n.startedAt = time.Now()
	n.buildParts()
	if found != nil {
		must(s.t, storage.WriteFirstLog(s.ids[i].String(), s.logs[i], s.logs[i], raft.NewInmemSnapshotStore(), *found))
	}
	c, err := newRaftCore(context.Background(), coreConfig{
		id: s.ids[i].String(), self: memnet.Addr(i), hb: hb, startupSilence: hb, streams: n.host, fsm: simFSM{},
		logs: s.logs[i], stable: s.logs[i], snaps: raft.NewInmemSnapshotStore(), log: log,
	})
	if err != nil {
		s.t.Fatal(err)
	}
	c.peers.peers = func() []netip.AddrPort { return []netip.AddrPort{memnet.Addr(1 - i)} }
	c.peers.report = func() nodeReport {
		return nodeReport{Timing: c.elector.Timing(), FallbackEnabled: true, Leased: c.elector.Lease().Valid, Fallback: n.Self.status.load().fallback.pack(time.Now())}
	}
	c.peers.onReport = func(h transport.Hello, o nodeReport) bool {
		n.peers.record(h, o, time.Now())
		return c.elector.RecordTiming(h, *o.Timing)
	}
	n.core = c
	n.Node.core.Store(c)
	n.timeout.current.Store(int64(hb))
	ctx, cancel := context.WithCancel(context.Background())
	n.stop = cancel
	go func() {
		defer close(n.done)
		c.run(ctx)
	}()
	s.nodes[i] = n
}

// kill ends a node: its power is lost, or its process ends, and its guard speaks or not.
func (s *pairSim) kill(i int, power, guard bool) {
	n := s.nodes[i]
	s.nodes[i] = nil
	s.left[i] = n.until
	if power || guard || n.right == HoldsNothing {
		s.left[i] = time.Now()
	}
	boot := n.host.Hello
	n.host.Vanish(power)
	n.stop()
	s.over = append(s.over, n.done)
	if o := s.nodes[1-i]; guard && n.right != HoldsNothing && o != nil && s.passes(i, 1-i) {
		if n.right != HoldsChallenger {
			o.core.elector.OnRelease(election.Release{Term: n.core.elector.Lease().Term}, true)
		}
		o.core.elector.RecordExit(boot, election.AddressFree)
	}
}

// answers reports whether a node's kernel answers for the address.
func (s *pairSim) answers(i int, now time.Time) bool {
	if s.nodes[i] == nil {
		return now.Before(s.left[i])
	}
	return s.nodes[i].right != HoldsNothing && now.Before(s.nodes[i].until)
}

// see is what a node's prober does, once each millisecond.
func (s *pairSim) see(i int, now time.Time) {
	n, o := s.nodes[i], 1-i
	if now.Sub(n.asked) >= 200*ms {
		n.asked = now
		if s.passes(i, gatewayPlace) && s.passes(gatewayPlace, i) {
			if now.Sub(n.answered) > 500*ms {
				n.steady = now
			}
			if now.Sub(n.answered) > 225*ms {
				n.lossless = now
			}
			n.answered = now
		}
	}
	if n.every == 0 {
		n.probes = nil
		return
	}
	if len(n.probes) < probeCount && (len(n.probes) == 0 || now.Sub(n.probes[len(n.probes)-1]) >= n.every) {
		if len(n.probes) == 0 {
			n.began = now
		}
		n.probes = append(n.probes, now)
		if s.passes(i, o) {
			if s.nodes[o] != nil {
				s.nodes[o].sought = append(s.nodes[o].sought, now)
			}
			if s.answers(o, now) && s.passes(o, i) {
				n.claimed = now
			}
		}
	}
}

// free reports whether a series of probes is over, without an answer.
func (n *pairNode) free(now time.Time) bool {
	return len(n.probes) == probeCount && now.Sub(n.probes[probeCount-1]) >= n.every && n.claimed.Before(n.began)
}

// look is one look of a node's holder.
func (s *pairSim) look(i int, now time.Time) {
	n := s.nodes[i]
	hb := n.Fallback.Timeout(n.right != HoldsNothing)
	l, seen := n.core.elector.Lease(), n.Fallback.PeerEvidence()
	l.Valid = l.Valid && l.Until.Sub(now) > s.hb/8 // it turns into a grant before it ends
	if n.right != HoldsNothing && now.Sub(n.looked) > seen.HoldLimit(hb) {
		n.right = HoldsNothing
	}
	e := Evidence{
		Holds: n.right, Eligible: true, Carrier: true, Free: n.free(now), RunningFor: time.Hour, PeerEvidence: seen,
		Gateway: Gateway{Name: "the gateway", Answers: !n.answered.IsZero(), Age: now.Sub(n.answered), SteadyFor: now.Sub(n.steady), LosslessFor: now.Sub(n.lossless)},
	}
	if l.Valid {
		e.Holds = HoldsQuorum
	}
	if last := len(n.sought) - probeCount; last >= 0 {
		first, newest := n.sought[last], n.sought[len(n.sought)-1]
		e.RepliesUnheard = newest.Sub(first) < probeSpan && seen.MissesReplies(now.Sub(first), now.Sub(newest), hb)
	}
	grant := hb
	if last := len(n.sought) - 1; last > 0 && n.sought[last].Sub(n.sought[last-1]) < probeSpan/2 {
		grant = max(GrantTime(hb, now.Sub(n.sought[last])), n.until.Sub(now))
	}
	e.Claimed = e.Holds == HoldsNothing && !n.claimed.IsZero() && now.Sub(n.claimed) < min(1500*ms, seen.Silence-hb-50*ms)
	d := DecideFallback(e, hb)
	n.acts[d.Act] = true
	if len(n.probes) == probeCount && now.Sub(n.probes[probeCount-1]) >= 2*n.every || d.ProbeInterval != n.every {
		n.probes = nil
	}
	n.every = d.ProbeInterval
	switch {
	case l.Valid:
		n.right, n.until = HoldsQuorum, l.Until
		if d.Act == ActKeep {
			n.looked, n.lasts = now, d.HoldTime
		}
		if n.shut {
			n.shut = false
			n.Fallback.SetActive(false)
		}
	case d.Act == ActAcquire && n.Fallback.SetActive(true):
		n.right, n.shut, n.looked, n.until = HoldsChallenger, true, now, now.Add(min(grant, d.HoldTime))
	case d.Act == ActKeep && (n.right != HoldsQuorum || n.Fallback.SetActive(true)):
		if n.right == HoldsQuorum {
			n.right, n.shut = HoldsIncumbent, true
		}
		n.looked, n.until = now, now.Add(min(grant, d.HoldTime))
	case d.Act == ActRelease || d.Act == ActKeep:
		n.right = HoldsNothing
	}
	if n.shut && n.right == HoldsNothing && !now.Before(n.until) {
		n.shut = false
		n.Fallback.SetActive(false)
	}
	f := FallbackStatus{}
	if n.right == HoldsIncumbent || n.right == HoldsChallenger {
		f = FallbackStatus{Since: n.startedAt, Incumbent: n.right == HoldsIncumbent, Gateway: e.SeesGateway(hb)}
	}
	if was := n.Self.status.update(func(s *ownStatus) { s.fallback = f }); was.fallback != f {
		n.core.peers.pushReport()
	}
	if (f != FallbackStatus{} || seen.Silence > hb/2) && now.Sub(n.startedAt)%(s.hb/2) < s.hb/8 && s.passes(i, 1-i) && s.nodes[1-i] != nil {
		s.nodes[1-i].mux.RecordPacket(memnet.Addr(i))
	}
}

// run lets the time pass, millisecond by millisecond, and counts who holds.
func (s *pairSim) run(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(ms) {
		now, holders := time.Now(), 0
		for i, n := range s.nodes {
			if n != nil {
				s.see(i, now)
				if now.Sub(n.startedAt)%(s.hb/8) < ms {
					s.look(i, now)
				}
			}
		}
		for i := range s.nodes {
			if s.answers(i, now) {
				holders++
			}
		}
		a, b := s.passes(0, 1), s.passes(1, 0)
		switch {
		case !a && !b:
			s.apart = now
		case (!a || !b) && now.Sub(s.apart) < time.Second:
			s.apart = now // one still does not hear the other
		}
		if holders > 0 {
			s.held += ms
		}
		switch {
		case holders < 2:
		case now.Sub(s.apart) < time.Second:
			s.both += ms
		default:
			s.overlap += ms
		}
	}
}

func (s *pairSim) holder() int {
	for i := range s.nodes {
		if s.answers(i, time.Now()) {
			return i
		}
	}
	return -1
}

// pairOf runs two nodes in a bubble until the test has done.
func pairOf(t *testing.T, seed int64, hb time.Duration, test func(t *testing.T, s *pairSim)) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		s := &pairSim{t: t, net: memnet.New(seed), hb: hb}
		var found raft.Configuration
		for i := range s.nodes {
			s.ids[i], s.logs[i] = ident.ID{byte(i + 1)}, raft.NewInmemStore()
			found.Servers = append(found.Servers, raft.Server{ID: raft.ServerID(s.ids[i].String()), Address: raft.ServerAddress(memnet.Addr(i).String())})
		}
		defer s.end()
		for i := range s.nodes {
			s.start(i, &found)
		}
		s.run(3 * time.Second)
		if s.holder() < 0 {
			t.Fatal("nobody holds the address")
		}
		test(t, s)
	})
}

func (s *pairSim) end() {
	for i, n := range s.nodes {
		if n != nil {
			s.kill(i, false, false)
		}
	}
	for _, done := range s.over {
		<-done
	}
	time.Sleep(10 * time.Second)
}

// TestPairFaults: what befalls the holder, or the network, and for how long nobody or
// both hold the address then.
func TestPairFaults(t *testing.T) {
	ways := func(from, to int) [][2]int { return [][2]int{{from, to}} }
	all := func(a, b int) [][2]int { return [][2]int{{a, b}, {b, a}} }
	for _, c := range []struct {
		name  string
		do    func(s *pairSim, holder, other int)
		most  time.Duration // without a holder
		stays bool
		two   bool // both hold: nothing tells them that there is another
	}{
		{"killed", func(s *pairSim, h, _ int) { s.kill(h, false, true) }, 30 * ms, false, false},
		{"killed, without a gateway", func(s *pairSim, h, o int) {
			s.cut(true, all(o, gatewayPlace)...)
			s.run(time.Second)
			s.kill(h, false, true)
		}, 30 * ms, false, false},
		{"killed with its guard", func(s *pairSim, h, _ int) { s.kill(h, false, false) }, 150 * ms, false, false},
		{"power lost", func(s *pairSim, h, _ int) { s.kill(h, true, false) }, 800 * ms, false, false},
		{"power lost, without a gateway", func(s *pairSim, h, o int) { s.cut(true, all(o, gatewayPlace)...); s.kill(h, true, false) }, time.Hour, false, false},
		{"the other killed", func(s *pairSim, _, o int) { s.kill(o, false, false) }, 0, true, false},
		{"the other killed, without a gateway", func(s *pairSim, h, o int) {
			s.cut(true, all(h, gatewayPlace)...)
			s.run(time.Second)
			s.kill(o, false, false)
		}, 0, true, false},
		{"the other without power", func(s *pairSim, _, o int) { s.kill(o, true, false) }, 0, true, false},
		{"alone", func(s *pairSim, h, o int) { s.cut(true, append(all(h, o), all(h, gatewayPlace)...)...) }, 500 * ms, false, false},
		{"the other alone", func(s *pairSim, h, o int) { s.cut(true, append(all(h, o), all(o, gatewayPlace)...)...) }, 0, true, false},
		{"the other does not hear it", func(s *pairSim, h, o int) { s.cut(true, ways(h, o)...) }, 300 * ms, false, false},
		{"it does not hear the other", func(s *pairSim, h, o int) { s.cut(true, ways(o, h)...) }, 0, true, false},
		{"it can not send", func(s *pairSim, h, o int) { s.cut(true, append(ways(h, o), ways(h, gatewayPlace)...)...) }, 500 * ms, false, false},
		{"it can not hear", func(s *pairSim, h, o int) { s.cut(true, append(ways(o, h), ways(gatewayPlace, h)...)...) }, time.Hour, false, false},
		{"nothing passes between them", func(s *pairSim, h, o int) { s.cut(true, all(h, o)...) }, 0, true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			pairOf(t, 1, 200*ms, func(t *testing.T, s *pairSim) {
				holder := s.holder()
				began := time.Now()
				s.held, s.overlap = 0, 0
				c.do(s, holder, 1-holder)
				s.run(4 * time.Second)
				if gap := time.Since(began) - s.held; gap > c.most+2*ms {
					t.Errorf("nobody held the address for %v, want at most %v", gap, c.most)
				}
				if now := s.holder(); c.most < time.Hour && (now == holder) != c.stays {
					t.Errorf("node %d holds the address, it was %d", now, holder)
				}
				if s.overlap > 0 || (s.both > 0) != c.two {
					t.Errorf("both held it for %v, and for %v while nothing passed between them", s.overlap, s.both)
				}
			})
		})
	}
}

// A holder whose replies are lost yields to the third probe. If it dies with its guard just before,
// its fence must close in time.
func TestPairHolderDiesBeforeThirdProbe(t *testing.T) {
	for _, hb := range []time.Duration{MinHeartbeat, 200 * ms, 500 * ms, time.Second} {
		t.Run(hb.String(), func(t *testing.T) {
			t.Parallel()
			pairOf(t, 1, hb, func(t *testing.T, s *pairSim) {
				holder := s.holder()
				other := s.nodes[1-holder]
				s.cut(true, [2]int{holder, 1 - holder})
				for end := time.Now().Add(5 * time.Second); len(other.probes) < 2 && time.Now().Before(end); {
					s.run(ms)
				}
				s.run(other.every - 2*ms)
				s.kill(holder, false, false)
				s.run(2 * time.Second)
				if s.overlap > 0 || s.holder() != 1-holder {
					t.Errorf("both held the address for %v, and now node %d does", s.overlap, s.holder())
				}
			})
		})
	}
}

// TestPairStorm: everything that can befall two nodes, drawn from a seed. Both may hold
// the address only where nothing has passed between them since they last heard each
// other, and somebody holds it soon after all is well.
func TestPairStorm(t *testing.T) {
	for seed := range int64(2 * simFactor()) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			pairOf(t, seed/2+1, [...]time.Duration{200 * ms, MinHeartbeat}[seed%2], func(t *testing.T, s *pairSim) {
				pick := func(n int) int { s.net.Mu.Lock(); defer s.net.Mu.Unlock(); return s.net.Rng.Intn(n) }
				for round := range 20 {
					what := []string{}
					for range 1 + pick(3) {
						switch i := pick(2); pick(3) {
						case 0:
							if s.nodes[i] != nil {
								power, guard := pick(2) == 0, pick(2) == 0
								what = append(what, fmt.Sprintf("kill %d power %t guard %t", i, power, guard && !power))
								s.kill(i, power, guard && !power)
							}
						case 1:
							what = append(what, "apart")
							s.cut(true, [2]int{0, 1}, [2]int{1, 0})
						default:
							w := [2]int{pick(3), pick(3)}
							what = append(what, fmt.Sprintf("cut %v", w))
							s.cut(true, w)
						}
						s.run(time.Duration(pick(1500)) * ms)
					}
					s.net.Mu.Lock()
					clear(s.net.Cut)
					s.net.Mu.Unlock()
					for i := range s.nodes {
						if s.nodes[i] == nil {
							s.start(i, nil)
							s.run(time.Duration(pick(300)) * ms)
						}
					}
					s.run(3 * time.Second)
					if s.overlap > 0 || s.holder() < 0 {
						t.Fatalf("round %d, %q: both held the address for %v, and now node %d does", round, what, s.overlap, s.holder())
					}
				}
				t.Logf("held for %v, by both while nothing passed between them %v", s.held, s.both)
			})
		})
	}
}
