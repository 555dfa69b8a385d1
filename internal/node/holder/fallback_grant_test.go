package holder

import (
	"strings"
	"testing"
	"time"

	"pen/cluster"
)

// becomeIncumbent gives this node the lease of term 5, and returns when that has long become a grant.
func (p *two) becomeIncumbent() {
	p.set(leaseOf(5, time.Second))
	time.Sleep(2 * time.Second)
}

// becomeChallenger has this node take the address from a silent peer, in term 7.
func (p *two) becomeChallenger() {
	time.Sleep(beat) // a process that has just started waits
	p.change(func() {
		p.seen.Silence = time.Minute
		p.net.Free = true
	})
	time.Sleep(time.Second)
}

// A grant blocks this node's votes, so even a short one that is not justified delays an election.
func TestALeaseBecomesAGrantOnlyWithEvidence(t *testing.T) {
	for _, c := range []struct {
		name      string
		addresses AnnouncerState
		change    func(*two)
		want      int
	}{
		{"all is well", addressesHeld, func(*two) {}, 1},
		{"the leader never had the address", addressesClear, func(*two) {}, 0},
		{"no carrier", AnnouncerState{Held: true}, func(*two) {}, 0},
		{"the gateway is silent", addressesHeld, func(p *two) { p.dark = true }, 0},
		{"this node is not eligible", addressesHeld, func(p *two) { p.ineligible = true }, 0},
		{"another machine claims the address", addressesHeld, func(p *two) { p.net.Claimed = time.Now() }, 0},
		{"the cluster has three voters", addressesHeld, func(p *two) { p.seen.Pair = false }, 0},
	} {
		withoutHolder(t, func(p *two, f *Fallback) {
			p.freezeKernel(c.addresses)
			p.change(func() { c.change(p) })
			p.set(leaseOf(5, time.Second))
			time.Sleep(time.Second + beat)
			if got := p.grantCount(); got != c.want {
				t.Errorf("%s: got %d grants, want %d", c.name, got, c.want)
			}
			if got, want := f.Lease().Valid, c.want > 0; got != want {
				t.Errorf("%s: may hold: got %t, want %t", c.name, got, want)
			}
		})
	}
}

// On a busy machine no evaluation may run in the last moments of the lease.
func TestAnExpiringLeaseLastsAsLongAsTheLastEvidenceAllows(t *testing.T) {
	const leaseEnd, asked = 1000 * ms, 990 * ms
	for _, c := range []struct {
		name                       string
		lastEvaluation, gatewayAge time.Duration
		want                       time.Duration
	}{
		{"fresh evidence", 900 * ms, 0, asked + beat},
		{"the gateway's answer is old", 900 * ms, 300 * ms, 600*ms + cluster.FallbackHoldTime(beat)},
		{"the evaluation is old", 400 * ms, 0, leaseEnd},
	} {
		withoutHolder(t, func(p *two, f *Fallback) {
			start := time.Now()
			p.freezeKernel(addressesHeld)
			p.set(leaseOf(5, leaseEnd))
			time.Sleep(c.lastEvaluation)
			p.locked(func() {
				p.dark = true
				p.net.LastAnswer = time.Now().Add(-c.gatewayAge)
			})
			p.stall(time.Second)
			time.Sleep(asked - c.lastEvaluation)
			l := f.Lease()
			if got := l.Until.Sub(start); got != c.want || l.Term != 5 {
				t.Errorf("%s: got term %d until %v, want term 5 until %v", c.name, l.Term, got, c.want)
			}
		})
	}
}

func TestALeaseThatEndsEarlyBecomesAGrantOfItsOwnTerm(t *testing.T) {
	for _, stall := range []time.Duration{0, beat / 2} {
		withoutHolder(t, func(p *two, f *Fallback) {
			p.freezeKernel(addressesHeld)
			p.set(leaseOf(5, time.Hour))
			time.Sleep(time.Second)
			p.stall(stall)
			p.set(cluster.Lease{Term: 6, Until: time.Now().Add(time.Hour)})
			for _, pause := range []time.Duration{ms, time.Second} {
				time.Sleep(pause)
				if got := f.Lease(); !got.Valid || got.Term != 5 || !p.closed() {
					t.Errorf("stall of %v: got %+v, votes blocked %t; want term 5 and blocked votes", stall, got, p.closed())
				}
			}
			p.change(func() { p.seen.HasLease = true })
			time.Sleep(ms)
			if got := f.Lease(); got.Valid {
				t.Errorf("stall of %v: got %+v beside the peer's lease, want none", stall, got)
			}
		})
	}
}

// The successor needs this node's vote, and takes the address without waiting for it.
func TestATransferredLeaseNeverBecomesAGrant(t *testing.T) {
	for _, stall := range []time.Duration{0, beat / 4} {
		withoutHolder(t, func(p *two, f *Fallback) {
			p.freezeKernel(addressesHeld)
			p.set(leaseOf(5, time.Hour))
			time.Sleep(time.Second)
			p.stall(stall)
			p.set(cluster.Lease{Term: 5, Transferring: true})
			if got := f.Lease(); got.Valid || !got.Transferring {
				t.Errorf("stall of %v: got %+v, want the transfer", stall, got)
			}
			time.Sleep(beat / 2)
			p.set(cluster.Lease{Term: 5})
			if got := f.Lease(); got.Valid || p.grantCount() > 0 {
				t.Errorf("stall of %v: got %+v and %d grants after the transfer, want none", stall, got, p.grantCount())
			}
		})
	}
}

// The quorum is back only for a moment, in which no evaluation runs.
func TestAHolderHasNoBreakBetweenGrantsAndLeases(t *testing.T) {
	for _, term := range []uint64{5, 8} {
		alongside(t, func(p *two, _ *Fallback) {
			p.becomeIncumbent()
			p.stall(3 * beat / 2)
			p.set(leaseOf(term, 3*beat/4))
			time.Sleep(time.Second)
			expect(t, p.lines(), held)
			if got := p.desired().Term; got != term {
				t.Errorf("got term %d, want %d", got, term)
			}
		})
	}
}

// Another node may have held the address between two terms, and its clients must be adopted first.
func TestOnlyTheLeaseThatEndsAGrantFollowsIt(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.becomeIncumbent()
		p.set(leaseOf(8, time.Hour))
		time.Sleep(time.Second)
		for terms, want := range map[[2]uint64]bool{{5, 8}: true, {4, 8}: false, {5, 9}: false} {
			if got := f.Follows(terms[0], terms[1]); got != want {
				t.Errorf("terms %v: got %t, want %t", terms, got, want)
			}
		}
		p.takeLines()
		p.set(leaseOf(10, time.Hour))
		time.Sleep(time.Second)
		expect(t, p.lines(), "want hold false answer false", "standby 8", "serve", "holder 10", "want hold true answer true")
	})
}

func TestAGrantEndsAtTheNextEvaluationButBlocksVotesUntilItExpires(t *testing.T) {
	for name, change := range map[string]func(*two){
		"the peer has a lease": func(p *two) { p.seen.HasLease = true },
		"the peer holds too, and comes first": func(p *two) {
			p.seen.Fallback = &cluster.FallbackStatus{Incumbent: true, Gateway: true}
			p.seen.Outranks = true
		},
		"a reload has turned fallback off": func(p *two) {
			p.unlisted = true
			p.forbidden = true
		},
	} {
		alongside(t, func(p *two, f *Fallback) {
			p.becomeIncumbent()
			time.Sleep(ms)
			p.locked(func() { change(p) })
			time.Sleep(checkNoQuorum + 3*ms)
			if got := f.State(); !got.Clear {
				t.Errorf("%s: got %v, want the address removed", name, got)
			}
			time.Sleep(beat / 2)
			if !p.closed() {
				t.Errorf("%s: votes are open before the grant has expired", name)
			}
			time.Sleep(beat)
			if p.closed() {
				t.Errorf("%s: votes are still blocked after the grant has expired", name)
			}
		})
	}
}

// With this node's vote, the peer could get a lease while this node still answers.
func TestWhenVotesOpenAfterAGrant(t *testing.T) {
	for _, c := range []struct {
		name      string
		addresses AnnouncerState
		lease     time.Duration // what is left of it
		revoked   bool
		wantOpen  bool
	}{
		{name: "the address is gone", addresses: addressesClear, wantOpen: true},
		{name: "a part of the address is left", addresses: AnnouncerState{}},
		{name: "an announcement may still be sent", addresses: AnnouncerState{Clear: true, Answering: true}},
		{name: "a new lease", addresses: addressesHeld, lease: time.Hour, wantOpen: true},
		{name: "a lease that is about to end", addresses: addressesHeld, lease: beat / 20},
		{name: "a lease that has ended early", addresses: addressesHeld, lease: time.Hour, revoked: true},
	} {
		withoutHolder(t, func(p *two, _ *Fallback) {
			p.freezeKernel(addressesHeld)
			p.becomeIncumbent()
			p.change(func() { p.ineligible = true })
			time.Sleep(2 * beat)
			p.freezeKernel(c.addresses)
			l := leaseOf(8, c.lease)
			l.Valid = !c.revoked
			p.set(l)
			time.Sleep(beat)
			if got := !p.closed(); got != c.wantOpen {
				t.Errorf("%s: votes open: got %t, want %t", c.name, got, c.wantOpen)
			}
		})
	}
}

// A leader must acknowledge its peer again even while its Holder is busy, as with a slow BeforeServe.
func TestVotesOpenWithANewLeaseWithoutTheHolder(t *testing.T) {
	withoutHolder(t, func(p *two, _ *Fallback) {
		p.becomeChallenger()
		p.set(leaseOf(8, time.Hour))
		time.Sleep(ms)
		if p.closed() {
			t.Error("votes are blocked beside a lease, want them open")
		}
	})
}

// The peer may have taken the address meanwhile, whatever the gateway says now.
func TestAHolderThatStalledForTooLongDoesNotGoOn(t *testing.T) {
	limit := cluster.FallbackHoldTime(beat)
	for stall, want := range map[time.Duration]bool{limit - 2*checkNoQuorum: true, limit + ms: false} {
		alongside(t, func(p *two, f *Fallback) {
			p.becomeIncumbent()
			p.stall(stall)
			time.Sleep(2 * time.Second)
			if got := f.State().Held; got != want {
				t.Errorf("holds after a stall of %v: got %t, want %t", stall, got, want)
			}
		})
	}
}

// A release for a term that the peer has led would end the peer's lease in the eyes of the voters.
func TestAReleaseIsSentOnlyForATermThatThisNodeHasLed(t *testing.T) {
	for _, c := range []struct {
		name   string
		become func(*two)
		term   uint64
		want   bool
	}{
		{"an incumbent's term", (*two).becomeIncumbent, 5, true},
		{"a challenger's term", (*two).becomeChallenger, 7, false},
		{"a challenger's earlier term", (*two).becomeChallenger, 5, true},
	} {
		withoutHolder(t, func(p *two, f *Fallback) {
			p.freezeKernel(addressesHeld)
			c.become(p)
			p.stall(beat)
			if got := f.ElectedIn(c.term); got != c.want {
				t.Errorf("%s: elected: got %t, want %t", c.name, got, c.want)
			}
			f.AnnounceRelease(c.term)
			if got := strings.Contains(p.lines(), "released"); got != c.want {
				t.Errorf("%s: release sent: got %t, want %t", c.name, got, c.want)
			}
			if got := f.Lease(); got.Valid {
				t.Errorf("%s: got %+v after the release, want no grant", c.name, got)
			}
		})
	}
}

// The count is a metric, and a lease that is renewed a moment late is no event for an operator.
func TestOnlyTakeoversAndLastingGrantsAreCounted(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		wantCount := func(when string, want uint64) {
			t.Helper()
			if _, got := f.Status(); got != want {
				t.Errorf("%s: got %d, want %d", when, got, want)
			}
		}
		time.Sleep(time.Second)
		p.change(func() {
			p.seen.Silence = time.Minute
			p.net.Free = true
		})
		time.Sleep(beat / 2)
		wantCount("just after a takeover", 1)
		p.set(leaseOf(8, time.Second))
		time.Sleep(time.Second + beat/2)
		p.set(leaseOf(8, time.Second))
		wantCount("after a late renewal", 1)
		time.Sleep(2 * time.Second)
		wantCount("after a second without a quorum", 2)
	})
}

func TestHowLongAnOrderStands(t *testing.T) {
	for _, c := range []struct {
		name      string
		meanwhile func(*two, *Fallback)
		want      bool
	}{
		{"nothing happens", func(*two, *Fallback) {}, true},
		{"it is withdrawn", func(_ *two, f *Fallback) { f.Order(false) }, false},
		{"the peer is heard", func(p *two, _ *Fallback) { p.seen.Silence = 0 }, false},
		{"the peer was never heard, and raft starts only now", func(p *two, _ *Fallback) {
			p.seen.Silence = 0
			p.seen.Path = ""
		}, true},
		{"the peer is heard, but abstains", func(p *two, _ *Fallback) {
			p.seen.Silence = 0
			p.seen.Abstains = true
		}, true},
		{"the cluster is no pair for a while", func(p *two, _ *Fallback) { p.seen.Pair = false }, false},
	} {
		alongside(t, func(p *two, f *Fallback) {
			silent := cluster.PeerEvidence{Pair: true, Path: "gossip", Silence: time.Hour}
			p.change(func() {
				p.dark = true
				p.ineligible = true
				p.seen = silent
			})
			f.Order(true)
			time.Sleep(beat)
			p.change(func() { c.meanwhile(p, f) })
			time.Sleep(beat)
			p.locked(func() {
				p.ineligible = false
				p.seen = silent
			})
			time.Sleep(beat)
			if got := f.State().Held; got != c.want {
				t.Errorf("%s: holds: got %t, want %t", c.name, got, c.want)
			}
		})
	}
}

func TestAWithdrawnOrderDoesNotExtendALease(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.change(func() {
			p.unlisted = true
			p.forbidden = true
			p.seen.Silence = time.Hour
		})
		p.set(leaseOf(5, time.Second))
		f.Order(true)
		time.Sleep(time.Second - beat)
		f.Order(false)
		time.Sleep(2 * beat)
		if got := p.grantCount(); got != 0 {
			t.Errorf("got %d grants with `quorum_loss hold`, want none", got)
		}
	})
}

// The leader gives a third node a vote only once both voters report that fallback is disabled.
func TestWhetherFallbackIsReportedAsEnabled(t *testing.T) {
	withoutHolder(t, func(p *two, f *Fallback) {
		for _, step := range []struct {
			name   string
			change func()
			want   bool
		}{
			{"a pair", func() {}, true},
			{"the file lists a third peer", func() { p.unlisted = true }, true},
			{"the third peer votes", func() { p.seen.Pair = false }, false},
			{"the third peer is removed", func() { p.seen.Pair = true }, false},
			{"an operator orders a takeover", func() {
				p.seen.Silence = time.Hour
				f.Order(true)
			}, false},
			{"the order is withdrawn", func() { f.Order(false) }, false},
			{"the file lists two peers again", func() { p.unlisted = false }, true},
		} {
			p.change(step.change)
			time.Sleep(time.Second)
			var got bool
			p.locked(func() { got = p.enabled })
			if got != step.want || f.Enabled() != step.want {
				t.Errorf("%s: got %t in the report and %t here, want %t", step.name, got, f.Enabled(), step.want)
			}
		}
	})
}
