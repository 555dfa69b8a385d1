package holder

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/vip"
)

// two stands for the cluster of two nodes and for the network.
type two struct {
	*world
	roles RoleKeeper // gets the events of the Fallback only

	mu2    sync.Mutex // guards what follows
	seen   cluster.PeerEvidence
	net    vip.ProbeResult
	effort vip.ProbeTasks
	shut   bool // SetActive
	no     bool // it is refused
	dark   bool // the gateway does not answer

	unlisted  bool // the file does not ask for fallback
	forbidden bool // it says `quorum_loss hold`
	drained   bool
	fast      bool // `timing fast`

	ineligible  bool
	silentSince time.Time     // replaces seen.Silence, unless it is zero
	stallFor    time.Duration // see stall

	// What the Fallback has done.
	reported      cluster.FallbackStatus
	enabled       bool      // see SetEnabled
	firstProbe    time.Time // when it began to probe for the address
	grants        int       // how often it has blocked the votes
	keepalives    int
	announcements int
	diskReads     int
}

func newPair(w *world) *two {
	return &two{
		world: w,
		seen:  cluster.PeerEvidence{Pair: true, Path: "gossip", HasReported: true},
		net:   vip.ProbeResult{Asked: "the gateway"},
	}
}

// locked reads or changes the fields of p. Unlike change, it causes no evaluation.
func (p *two) locked(f func()) {
	p.mu2.Lock()
	defer p.mu2.Unlock()
	f()
}

// stall has the Fallback evaluate once more, and then not at all for d, as on a busy machine.
func (p *two) stall(d time.Duration) {
	p.change(func() { p.stallFor = d })
	synctest.Wait()
}

// grantCount returns how many grants have begun, however short.
func (p *two) grantCount() (n int) {
	p.locked(func() { n = p.grants })
	return n
}

// flag returns a function that reports whether a field of p has that value.
func (p *two) flag(field *bool, value bool) func() bool {
	return func() bool {
		p.mu2.Lock()
		defer p.mu2.Unlock()
		return *field == value
	}
}

func (p *two) PeerEvidence() cluster.PeerEvidence {
	p.mu2.Lock()
	defer p.mu2.Unlock()
	seen := p.seen
	if !p.silentSince.IsZero() {
		seen.Silence = time.Since(p.silentSince)
	}
	return seen
}

func (p *two) SetActive(on bool) bool {
	p.mu2.Lock()
	defer p.mu2.Unlock()
	if on && p.no {
		return false
	}
	if on {
		p.grants++
	}
	p.shut = on
	return true
}

func (p *two) closed() bool {
	p.mu2.Lock()
	defer p.mu2.Unlock()
	return p.shut
}

func (p *two) SetStatus(s cluster.FallbackStatus) { p.locked(func() { p.reported = s }) }
func (p *two) SetEnabled(on bool)                 { p.locked(func() { p.enabled = on }) }
func (p *two) SendAlive()                         { p.locked(func() { p.keepalives++ }) }
func (*two) Leader() (string, uint64)             { return "", 7 }

func (p *two) Timeout(bool) time.Duration {
	if p.flag(&p.fast, true)() {
		return cluster.MinHeartbeat
	}
	return beat
}

func (p *two) SetTasks(e vip.ProbeTasks) {
	p.mu2.Lock()
	p.effort = e
	if e.Probe > 0 && p.firstProbe.IsZero() {
		p.firstProbe = time.Now()
	}
	stall := p.stallFor
	p.stallFor = 0
	p.mu2.Unlock()
	time.Sleep(stall) // SetTasks is the last step of an evaluation
}

func (p *two) probing() bool {
	p.mu2.Lock()
	defer p.mu2.Unlock()
	return p.effort.Probe > 0
}

func (p *two) Result() vip.ProbeResult {
	p.mu2.Lock()
	defer p.mu2.Unlock()
	s := p.net
	if !p.dark {
		s.Gateway, s.LastAnswer, s.SteadySince = true, time.Now(), time.Now().Add(-time.Hour)
	}
	return s
}

func (p *two) change(f func()) {
	p.mu2.Lock()
	f()
	p.mu2.Unlock()
	p.world.set(p.world.lease)
}

// status returns whether the role is in fallback, and the status of f.
func (p *two) status(f *Fallback) (on bool, d cluster.Decision, count uint64) {
	d, count = f.Status()
	return p.roles.Role().Fallback, d, count
}

// withoutHolder runs a Fallback in a bubble until the test has done. The test sets the state of the
// addresses itself.
func withoutHolder(t *testing.T, test func(p *two, f *Fallback)) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newWorld())
		f := NewFallback(p, p, p, slog.New(slog.DiscardHandler))
		f.State, f.AnnounceDelay = kernel{p.world}.State, kernel{}.Delays().Announce
		f.Eligible = p.flag(&p.ineligible, false)
		f.Configured, f.Forbidden = p.flag(&p.unlisted, false), p.flag(&p.forbidden, true)
		f.Drained = p.flag(&p.drained, true)
		f.Announce = func() { p.locked(func() { p.announcements++ }) }
		f.UseDiskState = func() { p.locked(func() { p.diskReads++ }) }
		f.OnEvent = p.roles.Handle
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { f.Run(ctx) })
		test(p, f)
	})
}

// alongside runs a holder with fallback in a bubble until the test has done.
func alongside(t *testing.T, test func(p *two, f *Fallback)) {
	withoutHolder(t, func(p *two, f *Fallback) {
		h := p.holder()
		h.Leases = f
		h.Eligible = f.Eligible
		h.Continues = f.Follows
		h.Superseded = func(cluster.Suspension) bool { return false }
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { h.Run(ctx) })
		test(p, f)
	})
}

// leaseOf is a lease of that term that lasts for d from now.
func leaseOf(term uint64, d time.Duration) cluster.Lease {
	return cluster.Lease{Valid: true, CaughtUp: true, Term: term, Until: time.Now().Add(d)}
}

const held = "serve\nholder 5\nwant hold true answer true"

func TestALeaseThatCoincidesWithAnEvaluationIsTaken(t *testing.T) {
	for range 20 { // select chooses at random between the two
		alongside(t, func(p *two, f *Fallback) {
			synctest.Wait()
			elect := sync.OnceFunc(func() { p.set(leaseOf(5, time.Second)); f.wakeup.Send() })
			f.Drained = func() bool { elect(); return false }
			f.wakeup.Send()
			synctest.Wait()
			if got := p.lines(); got != held {
				t.Fatalf("got %q, want %q", got, held)
			}
		})
	}
}

func TestAGrantThatIsRenewedAfterItLapsedIsTakenAgain(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.set(leaseOf(5, time.Second))
		time.Sleep(5 * time.Second)
		synctest.Wait()
		stall := sync.OnceFunc(func() { time.Sleep(2*beat + checkNoQuorum) })
		f.Drained = func() bool { stall(); return false }
		f.wakeup.Send()
		time.Sleep(time.Second)
		if granted, holds := f.Lease().Valid, f.State().Held; !granted || !holds {
			t.Errorf("granted %t and holds %t, want both", granted, holds)
		}
	})
}

func TestAHolderGoesOnWithoutAQuorumAndWithOneAgain(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.set(leaseOf(5, time.Second))
		time.Sleep(20 * time.Second) // the lease has ended long ago
		if on, d, n := p.status(f); !on || d.Act != cluster.ActKeep || n != 1 || !p.closed() {
			t.Errorf("alone %t, %v, %d times, votes shut %t; want it to hold alone", on, d, n, p.closed())
		}
		p.set(leaseOf(8, time.Hour)) // this node was elected
		time.Sleep(time.Second)
		if on, _, _ := p.status(f); on || p.closed() {
			t.Errorf("alone %t, votes shut %t with a lease", on, p.closed())
		}
		if got := p.lines(); got != held {
			t.Errorf("got\n%s\nwant it to hold all the time, and nothing else", got)
		}
		p.world.mu.Lock()
		defer p.world.mu.Unlock()
		if p.want.Term != 8 {
			t.Errorf("holding in term %d, want 8", p.want.Term)
		}
	})
}

func TestAHolderWithoutAGatewayLetsGo(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.set(leaseOf(5, time.Second))
		time.Sleep(5 * time.Second)
		p.change(func() { p.dark, p.net.LastAnswer = true, time.Now() })
		time.Sleep(cluster.FallbackHoldTime(beat) + 10*time.Millisecond)
		if s := f.State(); !s.Clear {
			t.Error("the address is still there when a challenger may take it")
		}
		time.Sleep(time.Second)
		if on, d, _ := p.status(f); on || p.closed() {
			t.Errorf("alone %t, %v, votes shut %t", on, d, p.closed())
		}
	})
}

func TestAFastHolderLetsGoSoonerOnlyWhileThePeerMayRelyOnIt(t *testing.T) {
	for silence, short := range map[time.Duration]bool{time.Second: true, 2 * time.Second: false} {
		alongside(t, func(p *two, f *Fallback) {
			p.change(func() { p.fast, p.seen.Silence = true, silence })
			p.set(leaseOf(5, time.Second))
			time.Sleep(5 * time.Second)
			var hurries bool
			p.change(func() { hurries, p.dark, p.net.LastAnswer = p.effort.Hurry, true, time.Now() })
			time.Sleep(240 * time.Millisecond)
			if gone := f.State().Clear; gone != short || hurries != short {
				t.Errorf("peer silent for %v: released %t and hurried %t, want %t", silence, gone, hurries, short)
			}
		})
	}
}

// Two probes from the end of one partition and the first of the next one are not a peer that
// fails to hear the replies.
func TestAHolderYieldsOnlyToProbesSinceThePeerHeardIt(t *testing.T) {
	for _, c := range []struct {
		name     string
		heardAgo time.Duration // zero: never
		keeps    bool
	}{
		{"the peer has never answered", 0, false},
		{"it answered before the first probe", 800 * time.Millisecond, false},
		{"it answered between the probes", 400 * time.Millisecond, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			alongside(t, func(p *two, f *Fallback) {
				p.set(leaseOf(5, time.Second))
				time.Sleep(5 * time.Second)
				p.change(func() {
					p.net.RepeatedProbes = vip.ProbeRun{First: time.Now().Add(-700 * time.Millisecond), Last: time.Now()}
					p.seen.HearsUs, p.seen.HearsUsAge = c.heardAgo > 0, c.heardAgo
				})
				time.Sleep(checkNoQuorum + time.Millisecond)
				if on, d, _ := p.status(f); on != c.keeps {
					t.Errorf("holds %t (%s), want %t", on, d.Why, c.keeps)
				}
			})
		})
	}
}

func TestVotesStayShutUntilTheAddressIsGone(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.set(leaseOf(5, time.Second))
		time.Sleep(5 * time.Second)
		p.world.mu.Lock()
		p.stuck = true // the kernel does not let it go
		p.world.mu.Unlock()
		time.Sleep(5 * time.Millisecond) // what was under way is done
		p.change(func() { p.seen.NeedsVote = true })
		time.Sleep(700 * time.Millisecond)
		if on, _, _ := p.status(f); on || !p.closed() {
			t.Errorf("alone %t, votes shut %t while the address is there", on, p.closed())
		}
	})
}

// Such a leader is about to transfer, and its successor needs its vote.
func TestVotesOpenForALeaderThatWouldNotKeepTheAddress(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.change(func() { p.seen.Silence, p.net.Free = 10*time.Second, true })
		time.Sleep(time.Second)
		if !p.closed() {
			t.Fatal("votes are open in fallback")
		}
		p.change(func() { p.seen.Silence, p.dark = 0, true })
		time.Sleep(beat / 4)
		p.set(leaseOf(8, time.Hour))
		time.Sleep(2 * beat)
		if held := f.State().Held; !held || p.closed() {
			t.Errorf("held %t, votes shut %t with a lease", held, p.closed())
		}
	})
}

func TestAHolderThatTransfersDoesNotKeepTheAddress(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.set(leaseOf(5, time.Hour))
		time.Sleep(time.Second)
		l := leaseOf(5, 100*time.Millisecond)
		l.Valid, l.Transferring = false, true
		p.set(l)
		time.Sleep(300 * time.Millisecond)
		p.set(cluster.Lease{Term: 5})
		time.Sleep(2 * time.Second)
		if on, d, _ := p.status(f); on || p.closed() {
			t.Errorf("alone %t, %v, votes shut %t after a transfer", on, d, p.closed())
		}
	})
}

func TestAChallengerAcquiresTheAddressWithoutPublishingItsTerm(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.change(func() { p.seen.Silence = 10 * time.Second })
		time.Sleep(time.Second)
		if on, d, _ := p.status(f); on || d.Act != cluster.ActProbe || !p.probing() {
			t.Errorf("alone %t, %v, probing %t; want it to ask first", on, d, p.probing())
		}
		p.change(func() { p.net.Free = true })
		time.Sleep(time.Second)
		if on, _, _ := p.status(f); !on || !p.closed() || f.ElectedIn(7) {
			t.Errorf("alone %t, votes shut %t, of its own term %t", on, p.closed(), f.ElectedIn(7))
		}
		if got, want := p.lines(), "serve\nholder 7\nwant hold true answer true"; got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	})
}

// With a long timeout, a gateway may be overdue and yet recent enough for a holder. The probes may
// then have gone unanswered because the challenger itself is cut off.
func TestAChallengerWaitsDuringABreakInTheGatewaysReplies(t *testing.T) {
	const slowBeat = 500 * time.Millisecond
	now := time.Now()
	for age, want := range map[time.Duration]cluster.Action{200 * time.Millisecond: cluster.ActAcquire, time.Second: cluster.ActWait} {
		net := vip.ProbeResult{Gateway: want == cluster.ActAcquire, LastAnswer: now.Add(-age), SteadySince: now.Add(-time.Hour)}
		e := cluster.Evidence{
			Eligible: true, Carrier: true, Free: true, RunningFor: time.Hour, Gateway: gatewayEvidence(net, now),
			Pair: true, Path: "gossip", HasReported: true, Silence: 3 * slowBeat,
		}
		if d := cluster.DecideFallback(e, slowBeat); d.Act != want {
			t.Errorf("last reply %v ago: %v (%s), want %v", age, d.Act, d.Why, want)
		}
	}
}

func TestAHolderThatWasRefusedIsNoHolder(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.change(func() { p.no = true }) // a vote has just left
		p.set(leaseOf(5, time.Second))
		time.Sleep(5 * time.Second)
		if on, _, _ := p.status(f); on || !f.State().Clear {
			t.Errorf("alone %t, clear %t although another may lead", on, f.State().Clear)
		}
	})
}

func TestAnOrderReplacesMissingEvidence(t *testing.T) {
	for name, obstacle := range map[string]func(*two){
		"the gateway is silent": func(p *two) { p.dark = true },
		"a switch answers ARP":  func(p *two) { p.net.Claimed = time.Now().Add(time.Hour) },
		"quorum_loss hold":      func(p *two) { p.unlisted, p.forbidden = true, true },
	} {
		t.Run(name, func(t *testing.T) {
			alongside(t, func(p *two, f *Fallback) {
				p.change(func() { obstacle(p); p.seen.Silence, p.net.Free = 100*time.Hour, true })
				time.Sleep(5 * time.Second)
				if on, d, _ := p.status(f); on {
					t.Fatalf("it holds without an order: %v", d)
				}
				f.Order(true)
				time.Sleep(time.Minute)
				if on, d, n := p.status(f); !on || n != 1 || !p.closed() {
					t.Errorf("holds %t, %v, %d times, votes shut %t; want it to hold once", on, d, n, p.closed())
				}
			})
		})
	}
}

func TestAnOrderEndsWhenTheOtherNodeIsBack(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.change(func() { p.dark, p.seen.Silence = true, time.Hour })
		f.Order(true)
		time.Sleep(time.Second)
		p.change(func() { p.seen.Silence = 0 })
		time.Sleep(time.Second)
		p.set(leaseOf(8, time.Second))
		time.Sleep(100 * time.Millisecond)
		if got, want := p.lines(), "serve\nholder 7\nwant hold true answer true"; got != want {
			t.Errorf("got\n%s\nwant it to hold without a break", got)
		}
		p.change(func() { p.seen.Silence = time.Hour })
		time.Sleep(5 * time.Second)
		if on, d, _ := p.status(f); on {
			t.Errorf("the old order counts at the next failure: %v", d)
		}
	})
}

func TestAnOrderIsRefusedWhereAThirdNodeMayVote(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.change(func() { p.unlisted, p.seen.Learner, p.seen.Silence = true, true, time.Hour })
		f.Order(true)
		time.Sleep(5 * time.Second)
		if on, d, _ := p.status(f); on {
			t.Errorf("it holds: %v", d)
		}
	})
}

func TestFallbackLastsUntilTheThirdNodeJoins(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*two)
		holds  bool
	}{
		{"it is only listed", func(*two) {}, true},
		{"it is a learner", func(p *two) { p.seen.Learner = true }, false},
		{"the file says hold", func(p *two) { p.forbidden = true }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			alongside(t, func(p *two, f *Fallback) {
				time.Sleep(time.Second)
				p.change(func() { p.unlisted = true; c.change(p) })
				time.Sleep(time.Second)
				p.change(func() { p.seen.Learner, p.seen.Silence, p.net.Free = false, time.Hour, true })
				time.Sleep(5 * time.Second)
				if on, d, _ := p.status(f); on != c.holds {
					t.Errorf("holds %t (%s), want %t", on, d.Why, c.holds)
				}
			})
		})
	}
}

func TestFallbackDoesNotBeginBesideALearner(t *testing.T) {
	for _, c := range []struct {
		name   string
		before func(*two)
		holds  bool
	}{
		{"it was enabled all the time", func(*two) {}, true},
		{"the file had three peers for a while", func(p *two) { p.unlisted, p.seen.Learner = true, true }, false},
		{"raft starts with the learner in its log", func(p *two) { p.seen.Pair = false }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			alongside(t, func(p *two, f *Fallback) {
				p.change(func() { c.before(p) })
				time.Sleep(time.Second)
				p.change(func() {
					p.unlisted, p.seen.Pair, p.seen.Learner, p.seen.Silence, p.net.Free = false, true, true, time.Hour, true
				})
				for _, ordered := range []bool{false, true} {
					f.Order(ordered)
					time.Sleep(5 * time.Second)
					if on, d, _ := p.status(f); on != c.holds {
						t.Errorf("ordered %t: holds %t (%s), want %t", ordered, on, d.Why, c.holds)
					}
				}
			})
		})
	}
}

func TestADrainedHolderKeepsTheAddress(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.set(leaseOf(5, time.Second))
		p.change(func() { p.drained = true })
		time.Sleep(10 * time.Second)
		if on, d, _ := p.status(f); !on {
			t.Errorf("it has released the address, which nobody can take: %v", d)
		}
	})
}

// A draining node has had the address since its own term, and the dead holder has claimed it since.
func TestAChallengerIgnoresClaimsFromBeforeItsGrant(t *testing.T) {
	now := time.Now()
	f, draining := &Fallback{since: now.Add(-time.Second / 2)}, AnnouncerState{Held: true, Since: now.Add(-time.Minute)}
	for age, want := range map[time.Duration]bool{time.Second: false, 0: true} {
		claim := vip.ProbeResult{Claimed: now.Add(-age)}
		if got := f.addrClaimed(cluster.Evidence{Holds: cluster.HoldsChallenger}, draining, claim, now, time.Second); got != want {
			t.Errorf("a claim %v ago counts: %v, want %v", age, got, want)
		}
	}
}

// Behind a blocked port, the peer has long been silent when it is cut off, perhaps just before a probe.
func TestAChallengerWaitsOutAHolderThatOnlyAnsweredProbes(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.change(func() { p.seen.Silence, p.net.Claimed, p.net.Free = time.Minute, time.Now(), true })
		time.Sleep(claimValid + cluster.FallbackHoldTime(beat))
		if f.Lease().Valid || !p.probing() {
			t.Errorf("while the other may hold: holds %t, probes %t", f.Lease().Valid, p.probing())
		}
		time.Sleep(2 * beat)
		if !f.Lease().Valid {
			t.Error("does not take over")
		}
	})
}

// A node that sends no probes gets no answers, so the age of the last claim says nothing of the holder.
func TestAChallengerWaitsOutAHolderAfterAPauseInItsProbes(t *testing.T) {
	alongside(t, func(p *two, f *Fallback) {
		p.change(func() { p.seen.Silence, p.net.Claimed, p.drained = time.Minute, time.Now(), true })
		time.Sleep(3 * claimValid)
		p.change(func() { p.drained, p.net.Free = false, true })
		time.Sleep(cluster.FallbackHoldTime(beat))
		if f.Lease().Valid || !p.probing() {
			t.Errorf("while the other may hold: holds %t, probes %t", f.Lease().Valid, p.probing())
		}
		time.Sleep(2 * beat)
		if !f.Lease().Valid {
			t.Error("does not take over")
		}
	})
}
