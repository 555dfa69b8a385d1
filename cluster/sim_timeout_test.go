package cluster

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"pen/cluster/internal/election"
	"pen/test/lib/tier"
)

// simTimeout is the heartbeat timeout of a node: now, the longest of its process, and what its disk
// knows.
type simTimeout struct {
	now, longest, disk time.Duration
	begun              time.Time
	silence            time.Duration
}

// beginTimeout begins a process as Open does, and returns for how long it is silent.
func (s *sim) beginTimeout(i int) time.Duration {
	h := &s.hb[i]
	s.forgetTimeout(i)
	h.now = cmp.Or(h.now, s.w.hb)
	if s.w.timings != nil {
		h.now = s.w.timings[i]
	}
	h.longest, h.disk = h.now, max(h.disk, h.now)
	if s.w.forgets {
		h.disk = h.now
	}
	h.begun, h.silence = time.Now(), h.disk
	return h.silence
}

// forgetTimeout is heartbeatTimeout.forgetPrevious, done when somebody looks at the disk.
func (s *sim) forgetTimeout(i int) {
	h := &s.hb[i]
	if h.disk > h.longest && time.Since(h.begun) >= h.silence {
		h.disk = h.longest
	}
}

// retime gives a node another timeout, as Node.SetHeartbeatTimeout does. One that does not run
// begins with it.
func (s *sim) retime(i int, hb time.Duration) {
	h := &s.hb[i]
	if s.nodes[i] == nil {
		h.now = hb
		return
	}
	s.retimed++
	s.forgetTimeout(i)
	h.now, h.longest = hb, max(h.longest, hb)
	if h.disk = max(h.disk, h.longest); s.w.forgets {
		h.disk = hb
	}
	e := s.nodes[i].core.elector
	e.SetTimeout(hb)
	s.nodes[i].core.peers.pushReport()
}

// TestSimTimeouts: nodes change their heartbeat timeout one by one, between 100 ms and a second,
// under all faults. There are never two leases.
func TestSimTimeouts(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	for _, w := range []struct {
		weather
		breaks bool
	}{
		{weather{name: "power"}, false},
		{weather{name: "gone", signal: "gone", storm: 300}, false},
		{weather{name: "released", signal: "released"}, false},
		{weather{name: "often", signal: "gone", retimes: 100}, false},
		{weather{name: "longest lease", retimes: 100, storm: 100, tune: func(e *election.State) { e.TestFullLease = true }}, false},
		{weather{name: "a shorter time at once", retimes: 100, tune: func(e *election.State) { e.TestForgetful = true; e.TestFullLease = true }}, true},
		{weather{name: "the disk has the newest time alone", retimes: 100, storm: 100, forgets: true, tune: func(e *election.State) { e.TestFullLease = true }}, true},
	} {
		w.hb, w.faults, w.dur, w.retimes = 200*ms, true, 2*time.Minute, cmp.Or(w.retimes, 1000)
		if w.breaks {
			w.dur *= 2
		}
		t.Run(w.name, func(t *testing.T) {
			longIf(t, w.name != "often")
			t.Parallel()
			for range searches {
				a := trial(t, w.weather)
				switch {
				case w.breaks && a.overlap > 0:
					return
				case w.breaks:
					continue
				case a.overlap > 0:
					t.Errorf("two leases at once for %v", a.overlap)
				case a.retimed < 50:
					t.Errorf("%d changes", a.retimed)
				}
				if top := quantile(a.heal, 1); top > 5*time.Second {
					t.Errorf("no lease %v after everything was well", top)
				}
				return
			}
			t.Error("no overlap seen")
		})
	}
}

// TestSimTimeoutsCalm: on a network that is well the holder keeps its lease, whoever changes the
// timeout.
func TestSimTimeoutsCalm(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	for _, w := range []weather{{name: "now and then", retimes: 3000}, {name: "often", retimes: 20}} {
		w.hb, w.calm, w.dur = 200*ms, true, 2*time.Minute
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			a := trial(t, w)
			if lost := a.virtual - a.held; a.overlap > 0 || a.changes != simFactor() || lost > time.Duration(simFactor())*2*time.Second || a.retimed < 20 {
				t.Errorf("two leases for %v, none for %v, %d holders in %d runs, %d changes", a.overlap, lost, a.changes, simFactor(), a.retimed)
			}
		})
	}
}

// TestPairTimeouts: two nodes have or get different timeouts, and the holder is cut off. It lets go
// before the other one takes the address, whichever of them is reloaded before and after that.
func TestPairTimeouts(t *testing.T) {
	times := []time.Duration{200 * ms, time.Second}
	for _, first := range times {
		for _, firstOther := range times {
			for _, then := range times {
				for _, thenOther := range times {
					t.Run(fmt.Sprint(first, firstOther, then, thenOther), func(t *testing.T) {
						t.Parallel()
						pairOf(t, 1, 200*ms, func(t *testing.T, s *pairSim) {
							h := s.holder()
							o := 1 - h
							set := func(i int, hb time.Duration) {
								s.nodes[i].core.elector.SetTimeout(hb)
								s.nodes[i].core.peers.pushReport()
							}
							set(o, firstOther)
							s.run(time.Second)
							set(h, first)
							s.run(time.Second)
							s.held, s.overlap, s.both = 0, 0, 0
							s.cut(true, [2]int{h, o}, [2]int{o, h}, [2]int{h, gatewayPlace}, [2]int{gatewayPlace, h})
							set(h, then)
							set(o, thenOther)
							s.run(6 * time.Second)
							if s.both+s.overlap > 0 || s.holder() != o {
								t.Errorf("both held the address for %v, and now node %d does, not %d", s.both+s.overlap, s.holder(), o)
							}
						})
					})
				}
			}
		}
	}
}
