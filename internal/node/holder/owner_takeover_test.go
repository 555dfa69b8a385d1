package holder

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/internal/node/reach"
)

// watchingKernel is an Announcer that observes the network of a pair. It never hears the holder on eth1.
type watchingKernel struct {
	kernel
	network *two
}

type pairNeighbours struct{ *two }

func (pairNeighbours) HolderMissing() string { return "eth1" }
func (pairNeighbours) HolderAnswers() bool   { return true }

func (k watchingKernel) FallbackProbe() reach.Neighbours { return pairNeighbours{k.network} }
func (k watchingKernel) Neighbours() reach.Neighbours    { return pairNeighbours{newPair(k.world)} }
func (watchingKernel) SeparateLink() bool                { return false }

// asPair has an Owner be one of the pair p, whose fields give the settings of fallback.
func asPair(p *two) func(*Config) {
	return func(c *Config) {
		c.Cluster.pair = p
		c.Announcer = watchingKernel{kernel{p.world}, p}
		c.Settings = func() (s Settings) {
			p.locked(func() { s = Settings{HeartbeatTimeout: beat, Fallback: !p.unlisted, NoFallback: p.forbidden} })
			return s
		}
		c.UseDiskState = func() { p.locked(func() { p.diskReads++ }) }
	}
}

// A survivor is the Owner of a pair with `quorum_loss hold`, whose peer has long been silent.
type survivor struct {
	*Owner
	s *surroundings
	p *two

	undrains   int
	undrainErr error
}

func withSurvivor(t *testing.T, test func(*testing.T, *survivor)) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newWorld())
		p.unlisted = true
		p.forbidden = true
		p.seen.Silence = time.Hour
		s, o, end := runOwner(t, p.world, nil, asPair(p))
		defer end()
		test(t, &survivor{Owner: o, s: s, p: p})
	})
}

func (v *survivor) undrain(context.Context) error {
	v.undrains++
	if v.undrainErr == nil {
		v.s.setDrained(false)
	}
	return v.undrainErr
}

func TestResultsOfAnOrderedTakeover(t *testing.T) {
	failCheck := func(v *survivor) { v.s.locked(func() { v.s.unmet[0] = errors.New("check down") }) }
	for _, c := range []struct {
		name         string
		prepare      func(*survivor)
		wantErr      string // its beginning
		wantUndrains int
		wantHolds    bool // also when the obstacle is gone
	}{
		{name: "no obstacle", prepare: func(*survivor) {}, wantHolds: true},
		{name: "the lease has just ended", prepare: func(v *survivor) {
			v.p.holdTerm3()
			v.p.set(cluster.Lease{})
			time.Sleep(beat / 10)
		}, wantHolds: true},
		{name: "drained", prepare: func(v *survivor) { v.s.setDrained(true) }, wantUndrains: 1, wantHolds: true},
		{name: "the drain cannot be ended", prepare: func(v *survivor) {
			v.s.setDrained(true)
			v.undrainErr = errors.New("disk full")
		}, wantErr: "disk full", wantUndrains: 1},
		{name: "the drain of a holder with a lease cannot be ended", prepare: func(v *survivor) {
			v.p.holdTerm3()
			v.s.setDrained(true)
			v.undrainErr = errors.New("disk full")
		}, wantErr: "disk full", wantUndrains: 1, wantHolds: true},
		{name: "drained, and a check fails", prepare: func(v *survivor) {
			v.s.setDrained(true)
			failCheck(v)
		}, wantErr: "check down"},
		{name: "the other node is heard, and a check fails", prepare: func(v *survivor) {
			v.p.change(func() {
				v.p.seen.Path = "gossip"
				v.p.seen.Silence = 0
			})
			failCheck(v)
		}, wantErr: "the other node is heard by gossip"},
		{name: "there is no pair", prepare: func(v *survivor) {
			v.p.change(func() { v.p.seen.Pair = false })
		}, wantErr: "these are not two voters"},
		{name: "the provider is slow", prepare: func(v *survivor) {
			v.p.freezeKernel(AnnouncerState{Answering: true, Connected: true})
		}, wantErr: ErrStillTaking.Error(), wantHolds: true},
		{name: "the kernel does nothing", prepare: func(v *survivor) {
			v.p.freezeKernel(addressesClear)
		}, wantErr: "an operator has declared"},
	} {
		t.Run(c.name, func(t *testing.T) {
			withSurvivor(t, func(t *testing.T, v *survivor) {
				c.prepare(v)
				for range 2 { // a repeated order has the same result
					err := v.TakeOver(t.Context(), v.undrain)
					if (err == nil) != (c.wantErr == "") || (err != nil && !strings.HasPrefix(err.Error(), c.wantErr)) {
						t.Errorf("got the error %v, want %q", err, c.wantErr)
					}
					if got := (kernel{v.p.world}).State(); err == nil && !got.Held {
						t.Errorf("got %v after a success, want the address held", got)
					}
					if v.undrainErr != nil {
						break
					}
				}
				if v.undrains != c.wantUndrains {
					t.Errorf("got %d undrains, want %d", v.undrains, c.wantUndrains)
				}
				v.s.setDrained(false)
				v.s.locked(func() { v.s.unmet[0] = nil })
				settle()
				if got := v.Role().Holds(); got != c.wantHolds {
					t.Errorf("holds afterwards: got %t, want %t", got, c.wantHolds)
				}
			})
		})
	}
}

// A holder in fallback that gets an order keeps the address when its gateway fails.
func TestAnOrderToAHolderInFallbackStands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newWorld())
		_, o, end := runOwner(t, p.world, nil, asPair(p))
		defer end()
		p.becomeChallenger()
		if err := o.TakeOver(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		p.change(func() { p.dark = true })
		settle()
		if got := o.Role(); got.State != Holding || !got.Fallback {
			t.Errorf("got %+v, want a holder in fallback", got)
		}
	})
}

// `cluster` shows this status, and `notify holder` is repeated from OnMembers after a split.
func TestAnOwnerOfAPairFromItsStartToFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newWorld())
		p.silentSince = time.Now()
		p.net.Free = true
		memberReports := 0
		s, o, end := startOwner(t, p.world, nil, asPair(p), func(c *Config) {
			c.OnMembers = func([]cluster.MemberStatus) { p.locked(func() { memberReports++ }) }
		})
		defer end()
		wantStatus := func(when string, want FallbackStatus) {
			t.Helper()
			got := o.Status().Fallback
			if got == nil || got.Act != want.Act || got.Count != want.Count || got.ClaimedBy != want.ClaimedBy {
				t.Errorf("%s: got %+v, want %+v", when, got, want)
			}
		}
		s.setDrained(true)
		settle()
		p.locked(func() {
			if p.diskReads == 0 {
				t.Error("the node does not read the settings from its disk")
			}
		})

		o.SettingsKnown()
		p.change(func() {
			p.net.Claimed = time.Now()
			p.net.ClaimedBy = "02:00:00:00:00:02"
		})
		settle()
		wantStatus("drained, after a claim", FallbackStatus{ClaimedBy: "02:00:00:00:00:02"})
		time.Sleep(2 * claimValid)
		wantStatus("drained", FallbackStatus{})

		s.setDrained(false)
		time.Sleep(2 * time.Second)
		wantStatus("in fallback", FallbackStatus{Act: cluster.ActKeep, Count: 1})
		p.locked(func() {
			if memberReports == 0 {
				t.Error("OnMembers is not called in fallback")
			}
		})

		p.change(func() {
			p.unlisted = true
			p.forbidden = true
		})
		settle()
		if got := o.Status(); got.Fallback != nil || got.Role.Holds() {
			t.Errorf("with `quorum_loss hold`: got %+v and %+v, want neither fallback nor the address", got.Fallback, got.Role)
		}
		if err := o.TakeOver(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(beat)
		wantStatus("after an order", FallbackStatus{Act: cluster.ActKeep, Count: 2})
	})
}
