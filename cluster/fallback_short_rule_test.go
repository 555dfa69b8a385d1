package cluster

import (
	"testing"
	"time"
)

func TestWhenTheWaitIsShort(t *testing.T) {
	const never = 5 * time.Second
	for _, c := range []struct {
		name string
		hb   time.Duration
		do   func(*Evidence)
		want time.Duration
	}{
		{"timing fast", 100 * ms, func(*Evidence) {}, 330 * ms},
		{"timing lan", 200 * ms, func(*Evidence) {}, 700 * ms},
		{"the peer's process has not reported", 100 * ms, func(e *Evidence) { e.ProcessHasReported = false }, 700 * ms},
		{"the peer was not the leader", 100 * ms, func(e *Evidence) { e.Follows = false }, 700 * ms},
		{"its promise has expired", 100 * ms, func(e *Evidence) { e.HearsUsAge = time.Second }, 700 * ms},
		{"it has never answered", 100 * ms, func(e *Evidence) { e.HearsUs = false }, 700 * ms},
		{"the gateway's reply is overdue", 100 * ms, func(e *Evidence) { e.Age = 230 * ms }, never},
		{"only the peer answers", 100 * ms, func(e *Evidence) { e.Answers, e.HearsUsAge = false, 0 }, never},
		{"one was lost while probing", 100 * ms, func(e *Evidence) { e.LosslessFor = 229 * ms }, 700 * ms},
		{"gateway none", 100 * ms, func(e *Evidence) { e.NotRequired = true }, 3 * time.Second},
	} {
		e := evidence()
		e.Follows, e.ProcessHasReported, e.HearsUs, e.HearsUsAge, e.LosslessFor = true, true, true, 999*ms, time.Hour
		c.do(&e)
		for e.Silence = 0; e.Silence < never && DecideFallback(e, c.hb).Act != ActAcquire; {
			e.Silence += ms
		}
		if e.Silence != c.want {
			t.Errorf("%s: it takes over after %v, want %v", c.name, e.Silence, c.want)
		}
	}
}

// With the short hold time, one lost reply of the gateway may cost the address.
func TestTheHoldTimeIsShortOnlyWhileAFollowerMayRelyOnIt(t *testing.T) {
	for _, tt := range []struct {
		name string
		peer PeerEvidence
		want time.Duration
	}{
		{"the follower has just fallen silent", PeerEvidence{Silence: time.Second}, 230 * ms},
		{"it has been silent for longer", PeerEvidence{Silence: 1100 * ms}, 500 * ms},
		{"it has exited", PeerEvidence{ProcessEnded: true}, 500 * ms},
		{"the peer was the leader", PeerEvidence{Follows: true}, 500 * ms},
	} {
		if got := tt.peer.HoldLimit(MinHeartbeat); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func (s *pairSim) isolate(i int, on bool) {
	s.cut(on, [2]int{0, 1}, [2]int{1, 0}, [2]int{i, gatewayPlace}, [2]int{gatewayPlace, i})
}

func (s *pairSim) setTimeout(i int, hb time.Duration) {
	s.nodes[i].core.elector.SetTimeout(hb)
	s.nodes[i].core.peers.pushReport()
}

// The holder is cut off, and goes on running.
func TestFastPairTakesOver(t *testing.T) {
	nothing := func(*pairSim, int) {}
	slowHolder := func(s *pairSim, h int) { s.setTimeout(h, 200*ms) }
	slowStandby := func(s *pairSim, h int) { s.setTimeout(1-h, 200*ms) }
	for _, c := range []struct {
		name          string
		before, after func(s *pairSim, holder int)
		want          time.Duration
	}{
		{"both are fast", nothing, nothing, 330 * ms},
		{"the holder is slower", slowHolder, nothing, 700 * ms},
		{"the standby is slower", slowStandby, nothing, 700 * ms},
		{"the holder becomes slower", nothing, slowHolder, 330 * ms},
		{"the standby becomes fast", slowStandby, func(s *pairSim, h int) { s.setTimeout(1-h, MinHeartbeat) }, 330 * ms},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			pairOf(t, 1, MinHeartbeat, func(t *testing.T, s *pairSim) {
				h := s.holder()
				c.before(s, h)
				s.run(time.Second)
				s.isolate(h, true)
				c.after(s, h)
				var took time.Duration
				for ; took < time.Second && !s.answers(1-h, time.Now()); took += ms {
					s.run(ms)
				}
				if s.run(time.Second); s.both+s.overlap > 0 || (took-c.want).Abs() > 50*ms {
					t.Errorf("taken after %v, want %v; both held it for %v", took, c.want, s.both+s.overlap)
				}
			})
		})
	}
}

// The standby's link may come back just after its last probe was lost.
func TestFastStandbyThatIsCutOffTakesNothing(t *testing.T) {
	t.Parallel()
	pairOf(t, 1, MinHeartbeat, func(t *testing.T, s *pairSim) {
		for lasts := 200 * ms; lasts < 500*ms; lasts += 13 * ms {
			o := 1 - s.holder()
			s.isolate(o, true)
			s.run(lasts)
			s.isolate(o, false)
			if s.run(1500 * ms); s.nodes[o].acts[ActAcquire] {
				t.Fatalf("it takes the address after a break of %v", lasts)
			}
		}
	})
}

// Three probes would make the holder yield to a node that cannot take the address.
func TestFastStandbyThatHearsNothingLeavesTheHolderAlone(t *testing.T) {
	t.Parallel()
	pairOf(t, 1, MinHeartbeat, func(t *testing.T, s *pairSim) {
		for range 7 { // each at another point between two requests to the gateway
			h := s.holder()
			inbound := [][2]int{{h, 1 - h}, {gatewayPlace, 1 - h}}
			s.held = 0
			s.cut(true, inbound...)
			if s.run(time.Second); s.held != time.Second {
				t.Fatalf("nobody held the address for %v", time.Second-s.held)
			}
			s.cut(false, inbound...)
			s.run(2030 * ms)
		}
	})
}
