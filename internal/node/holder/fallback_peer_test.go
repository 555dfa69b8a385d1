package holder

import (
	"testing"
	"time"

	"pen/cluster"
	"pen/vip"
)

// Too early means two holders, and too late a longer outage.
func TestWhenAChallengerProbesAndTakesOver(t *testing.T) {
	promised := func(p *two) {
		p.fast = true
		p.seen.Follows = true
		p.seen.ProcessHasReported = true
		p.seen.HearsUs = true
	}
	for _, c := range []struct {
		name                string
		change              func(*two)
		wantProbe, wantTake time.Duration // since the peer fell silent
	}{
		{"the peer is silent", func(*two) {}, beat, cluster.FallbackSilence},
		{"it announced the address a second before", func(p *two) {
			p.net.Claimed = time.Now().Add(-time.Second)
		}, beat, cluster.FallbackSilence},
		{"fast timing, and the gateway has answered every probe", func(p *two) {
			promised(p)
			p.net.LosslessSince = time.Now().Add(-time.Hour)
		}, cluster.MinHeartbeat, cluster.FallbackShortSilence},
		{"fast timing, and an answer of the gateway is missing", promised, cluster.MinHeartbeat, cluster.FallbackSilence},
	} {
		withoutHolder(t, func(p *two, _ *Fallback) {
			time.Sleep(time.Second + 7*ms)
			p.change(func() {
				c.change(p)
				p.silentSince = time.Now()
				p.net.Free = true
			})
			time.Sleep(time.Second)
			p.locked(func() {
				if got := p.firstProbe.Sub(p.silentSince); got < c.wantProbe || got > c.wantProbe+checkUrgent {
					t.Errorf("%s: first probe after %v, want %v", c.name, got, c.wantProbe)
				}
				if got := p.reported.Since.Sub(p.silentSince); got < c.wantTake || got > c.wantTake+checkUrgent {
					t.Errorf("%s: takeover after %v, want %v", c.name, got, c.wantTake)
				}
			})
		})
	}
}

func TestAChallengerTakesOverAsSoonAsTheLeaseOfACrashedPeerHasEnded(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.change(func() {
			p.seen.ProcessEnded = true
			p.seen.MayHaveLease = true
			p.net.Free = true
		})
		time.Sleep(beat + ms)
		if got := f.State(); got.Held {
			t.Errorf("got %v during the peer's lease, want nothing held", got)
		}
		p.locked(func() { p.seen.MayHaveLease = false })
		time.Sleep(2 * checkUrgent)
		if got := f.State(); !got.Held {
			t.Errorf("got %v after the peer's lease, want the address held", got)
		}
	})
}

// The peer's messages may still wait in the sockets, so its silence proves nothing at first.
func TestAChallengerWaitsAfterItWasFrozen(t *testing.T) {
	const frozen = 10 * beat
	alongside(t, func(p *two, f *Fallback) {
		time.Sleep(time.Second)
		p.stall(frozen)
		p.locked(func() {
			p.silentSince = time.Now()
			p.net.Free = true
		})
		time.Sleep(frozen + 3*beat/4)
		if got := p.grantCount(); got != 0 {
			t.Errorf("got %d grants just after the freeze, want none", got)
		}
		time.Sleep(beat)
		if got := f.State(); !got.Held {
			t.Errorf("got %v a heartbeat timeout later, want the address held", got)
		}
	})
}

// When both nodes hold the address, they choose the winner by these reports.
func TestWhatThePeerIsToldOfAGrant(t *testing.T) {
	for name, c := range map[string]struct {
		become func(*two)
		want   cluster.FallbackStatus
	}{
		"incumbent":  {(*two).becomeIncumbent, cluster.FallbackStatus{Term: 5, Incumbent: true, Gateway: true}},
		"challenger": {(*two).becomeChallenger, cluster.FallbackStatus{Term: 7, Gateway: true}},
	} {
		alongside(t, func(p *two, _ *Fallback) {
			c.become(p)
			p.locked(func() {
				got := p.reported
				age := time.Since(got.Since).Round(beat)
				got.Since = time.Time{}
				if got != c.want || age != time.Second {
					t.Errorf("%s: got %+v for %v, want %+v for a second", name, got, age, c.want)
				}
			})
			p.set(leaseOf(8, time.Hour))
			time.Sleep(beat)
			p.locked(func() {
				if got := p.reported; got != (cluster.FallbackStatus{}) {
					t.Errorf("%s: got %+v with a lease, want nothing", name, got)
				}
			})
		})
	}
}

// The neighbours may have the loser's MAC address.
func TestTheWinnerOfASplitAnnouncesTheAddress(t *testing.T) {
	for _, rival := range []*cluster.FallbackStatus{nil, {Gateway: true}} {
		alongside(t, func(p *two, _ *Fallback) {
			p.becomeIncumbent()
			p.change(func() { p.seen.Fallback = rival })
			time.Sleep(beat)
			p.locked(func() {
				if got, want := p.announcements > 0, rival != nil; got != want {
					t.Errorf("rival %+v: announces: got %t, want %t", rival, got, want)
				}
			})
		})
	}
}

// In a one-way partition, only the keepalives tell the peer that this node is alive.
func TestWhenKeepalivesAreSent(t *testing.T) {
	for _, c := range []struct {
		name    string
		silence time.Duration
		prepare func(*two, *Fallback)
		want    bool
	}{
		{"the peer is heard", 0, func(*two, *Fallback) {}, false},
		{"the peer is late", 3 * beat / 4, func(*two, *Fallback) {}, true},
		{"the peer is heard during a grant", 0, func(p *two, _ *Fallback) { p.becomeIncumbent() }, true},
		{"three voters", time.Hour, func(p *two, _ *Fallback) { p.change(func() { p.seen.Pair = false }) }, false},
		{"an order with `quorum_loss hold`", time.Hour, func(p *two, f *Fallback) {
			p.change(func() {
				p.unlisted = true
				p.forbidden = true
			})
			f.Order(true)
		}, true},
	} {
		alongside(t, func(p *two, f *Fallback) {
			p.change(func() { p.seen.Silence = c.silence })
			c.prepare(p, f)
			time.Sleep(beat + ms)
			p.locked(func() { p.keepalives = 0 })
			time.Sleep(10 * beat)
			var least, most int
			if c.want {
				least = 15
				most = 20
			}
			p.locked(func() {
				if got := p.keepalives; got < least || got > most {
					t.Errorf("%s: got %d in ten heartbeat timeouts, want %d to %d", c.name, got, least, most)
				}
			})
		})
	}
}

// Switches with ARP inspection disable a port that sends too much.
func TestAHolderSendsOnlyTheProbesThatItNeeds(t *testing.T) {
	for _, c := range []struct {
		name     string
		lease    time.Duration
		replyAge time.Duration // of the peer's last reply
		want     vip.ProbeTasks
	}{
		{"with a quorum", time.Hour, time.Minute, vip.ProbeTasks{Gateway: true}},
		{"the peer replies", time.Second, 0, vip.ProbeTasks{Gateway: true, Beacon: true}},
		{"the peer's reply is old", time.Second, time.Minute, vip.ProbeTasks{Gateway: true, Beacon: true, Hurry: true}},
	} {
		alongside(t, func(p *two, _ *Fallback) {
			p.change(func() {
				p.fast = true
				p.seen.HearsUs = true
				p.seen.HearsUsAge = c.replyAge
			})
			p.set(leaseOf(5, c.lease))
			time.Sleep(2 * time.Second)
			p.locked(func() {
				if got := p.effort; got != c.want {
					t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
				}
			})
		})
	}
}

// A node that starts alone needs the settings on its disk. Beside a live peer they may be outdated.
func TestTheDiskStateIsUsedOnlyInsteadOfADeadPeer(t *testing.T) {
	for _, c := range []struct {
		name                    string
		silence                 time.Duration
		eligible, free, drained bool
		want                    bool
	}{
		{name: "the peer is heard"},
		{name: "the peer is silent", silence: time.Minute, want: true},
		{name: "the address is free", silence: time.Minute, free: true, want: true},
		{name: "this node is drained", silence: time.Minute, drained: true, want: true},
		{name: "this node has its settings", silence: time.Minute, eligible: true},
	} {
		withoutHolder(t, func(p *two, _ *Fallback) {
			p.change(func() {
				p.seen.Silence = c.silence
				p.ineligible = !c.eligible
				p.net.Free = c.free
				p.drained = c.drained
			})
			time.Sleep(2 * beat)
			p.locked(func() {
				if got := p.diskReads > 0; got != c.want {
					t.Errorf("%s: got %t, want %t", c.name, got, c.want)
				}
			})
		})
	}
}
