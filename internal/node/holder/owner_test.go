package holder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/state"
	"pen/vip"
)

// surroundings are the cluster and the data plane of an Owner. The lease is the world's.
type surroundings struct {
	*world
	successorFails bool         // see TransferBeforeExit
	refuseExit     func() error // replaces TransferBeforeExit, unless it is nil

	// Guarded by world.mu.
	exitTime  time.Duration // that TransferBeforeExit was given
	unmet     [2]error      // the results of the conditions
	impaired  cluster.Impairment
	published cluster.HolderStatus
	addresses cluster.Addresses
	members   []cluster.MemberStatus
	expired   []string
	roles     []string // as `notify` would get them

	fitness      cluster.Fitness
	claim        cluster.Claim
	view         *state.View
	releaseConns []cluster.ReleaseConn
	nothingWorks bool     // see ServiceFaults
	failed       []string // see FailedServices
}

func (s *surroundings) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *surroundings) Status() (status cluster.NodeStatus) {
	s.locked(func() { status.Members = s.members })
	return status
}

func (s *surroundings) SetFitness(f cluster.Fitness) {
	s.locked(func() { s.fitness = f })
}

func (s *surroundings) Impairment() (why cluster.Impairment) {
	s.locked(func() { why = s.impaired })
	return why
}

// TransferBeforeExit has another node take over 10 ms later, unless successorFails.
func (s *surroundings) TransferBeforeExit(ctx context.Context) error {
	end, _ := ctx.Deadline()
	s.locked(func() { s.exitTime = time.Until(end) })
	if s.refuseExit != nil {
		return s.refuseExit()
	}
	term := s.Lease().Term
	s.set(cluster.Lease{Term: term, Transferring: true})
	if !s.successorFails {
		time.AfterFunc(10*time.Millisecond, func() { s.lead(term + 1) })
	}
	return nil
}

func (s *surroundings) ServiceFaults() (expired []string, anyWorks bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.expired, !s.nothingWorks
}

func (s *surroundings) Claim() (c cluster.Claim) {
	s.locked(func() { c = s.claim })
	return c
}

func (s *surroundings) View() (v *state.View) {
	s.locked(func() { v = s.view })
	return v
}

func (s *surroundings) ReleaseConns() (conns []cluster.ReleaseConn) {
	s.locked(func() { conns = slices.Clone(s.releaseConns) })
	return conns
}

func (s *surroundings) FailedServices() (names []string) {
	s.locked(func() { names = s.failed })
	return names
}

// setDrained does what `cluster drain` and `cluster undrain` do for this node.
func (s *surroundings) setDrained(drained bool) {
	m := state.New()
	m.Apply(state.Command{Ops: []state.Op{state.SetNode{Node: s.ID(), Drained: drained}}})
	s.locked(func() { s.view = m.View() })
}

// notified returns the roles that `notify` would have been told so far.
func (s *surroundings) notified() (roles string) {
	s.locked(func() { roles = strings.Join(s.roles, " ") })
	return roles
}

// ReplicationBacklog has a client for each letter of the service's name, and as many seconds.
func (*surroundings) ReplicationBacklog(service string) (int, time.Duration) {
	return len(service), time.Duration(len(service)) * time.Second
}

func (*surroundings) ReleaseMessage(term uint64) []byte { return fmt.Append(nil, "released ", term) }

func (s *surroundings) ResetService(name string) { s.locked(func() { s.did("reset %s", name) }) }

func (s *surroundings) SetAddresses(a cluster.Addresses) { s.locked(func() { s.addresses = a }) }

func (s *surroundings) SetImpairment(why cluster.Impairment) { s.locked(func() { s.impaired = why }) }

func (s *surroundings) SetHolderStatus(h cluster.HolderStatus) { s.locked(func() { s.published = h }) }
func (s *surroundings) HasSuccessor(term uint64) bool          { return s.led(term) }
func (s *surroundings) SuccessorTakes(term uint64) bool        { return s.led(term) }
func (s *surroundings) SuccessorHolds(term uint64) bool        { return s.led(term) }
func (s *surroundings) AdoptAffinity(state.Command)            { s.locked(func() { s.did("adopt") }) }

// The rest is a cluster of three without services, in which nothing else happens.

func (*surroundings) ID() string                                            { return "pen1" }
func (*surroundings) Leader() (string, uint64)                              { return "", 7 }
func (*surroundings) ApplyLag() uint64                                      { return 0 }
func (*surroundings) Query(context.Context, string, string) ([]byte, error) { return nil, nil }
func (*surroundings) ConsumeUnreplicated() state.Command                    { return state.Command{} }
func (*surroundings) DiskFault() error                                      { return nil }

func (*surroundings) MoveCooldownEnd() time.Time                               { return time.Time{} }
func (*surroundings) ToBetterHolder(context.Context, cluster.ID, string) error { return nil }
func (*surroundings) PeerEvidence() cluster.PeerEvidence                       { return cluster.PeerEvidence{} }
func (*surroundings) SetActive(bool) bool                                      { return false }
func (*surroundings) SetStatus(cluster.FallbackStatus)                         {}
func (*surroundings) SetEnabled(bool)                                          {}
func (*surroundings) SendAlive()                                               {}
func (*surroundings) Timeout(bool) time.Duration                               { return beat }
func (*surroundings) TryServer(context.Context, string, int) error             { return nil }
func (*surroundings) LastCheck(string, int) (passed, known bool)               { return false, false }
func (*surroundings) AnyFailedSince(time.Time) bool                            { return false }
func (*surroundings) AnyConnectStalled() bool                                  { return false }

func vips(prefixes ...string) (all []vip.Address) {
	for _, p := range prefixes {
		all = append(all, vip.Address{Prefix: netip.MustParsePrefix(p)})
	}
	return all
}

func newSurroundings(w *world) *surroundings {
	return &surroundings{world: w, view: &state.View{}, claim: cluster.Claim{Contested: true}}
}

// runOwner runs an Owner of one address that knows the settings. end stops it, and returns the
// result of Run.
func runOwner(t *testing.T, w *world, a Announcer, changes ...func(*Config)) (s *surroundings, o *Owner, end func() error) {
	s, o, end = startOwner(t, w, a, changes...)
	o.SettingsKnown()
	settle()
	return s, o, end
}

// startOwner is runOwner for a node that does not know the settings yet.
func startOwner(t *testing.T, w *world, a Announcer, changes ...func(*Config)) (s *surroundings, o *Owner, end func() error) {
	s = newSurroundings(w)
	condition := func(i int) Condition {
		return func() (err error) {
			s.locked(func() { err = s.unmet[i] })
			return err
		}
	}
	c := Config{
		Cluster: Cluster{s, s, s, s}, Traffic: s, Announcer: a, Addresses: vips("10.0.0.10/24"),
		Conditions: []Condition{condition(0), condition(1)},
		Settings:   func() Settings { return Settings{HeartbeatTimeout: beat} },
		Now:        func() state.Time { return 1 }, UseDiskState: func() {}, OnMembers: func([]cluster.MemberStatus) {},
		OnRole: func(_, now Role) {
			s.locked(func() {
				if word := now.String(); word != "" {
					s.roles = slices.Compact(append(s.roles, word))
				}
			})
		},
		Log: slog.New(slog.DiscardHandler),
	}
	for _, change := range changes {
		change(&c)
	}
	o = NewOwner(c)
	ctx, stop := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- o.Run(ctx) }()
	return s, o, func() error { stop(); return <-result }
}

// settle lets every periodic check of an Owner run.
func settle() {
	time.Sleep(2 * reportEvery)
	synctest.Wait()
}

func (s *surroundings) wantCapacity(t *testing.T, want cluster.Capacity, why string) {
	t.Helper()
	s.locked(func() {
		if s.fitness.Capacity != want || s.fitness.Text != why {
			t.Errorf("the cluster is told %+v %q, want %+v %q", s.fitness.Capacity, s.fitness.Text, want, why)
		}
	})
}

func TestOwnerHoldsAndResigns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		s.wantCapacity(t, cluster.Capacity{All: true, Addresses: 1}, "")
		w.set(stands(3))
		settle()
		s.locked(func() {
			if !s.published.Holding {
				t.Error("the cluster is not told that this node holds the address")
			}
		})
		o.Resign(t.Context())
		s.wantCapacity(t, cluster.Capacity{}, "stopping")
		if err := end(); err != nil {
			t.Error(err)
		}
		expect(t, w.lines(), "adopt", "serve", "want hold true answer true", "want hold true answer false",
			"released 3, answering false", "standby, clear false", "want hold false answer false", "announcer ends, clear true")
		if len(s.roles) < 2 || s.roles[0] != "standby" || s.roles[1] != "holder" || slices.Contains(s.roles, "fault") {
			t.Errorf("roles %q, want standby, holder, and no fault", s.roles)
		}
	})
}

// Beside a witness, nobody else could take over from a successor that fails at once.
func TestOwnerOffersItselfWhenItsSuccessorIsOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		defer end()
		w.set(stands(3))
		settle()
		w.set(cluster.Lease{Term: 3, Transferring: true})
		time.Sleep(beat / 2)
		s.wantCapacity(t, cluster.Capacity{}, "ending its last term")
		time.Sleep(beat)
		s.wantCapacity(t, cluster.Capacity{All: true, Addresses: 1}, "")
		w.set(stands(6))
		time.Sleep(beat / 4)
		if r := o.Role(); !r.Holds() || r.Term != 6 || strings.Contains(w.lines(), "standby") {
			t.Errorf("role %+v after:\n%s\nwant term 6 with the connections", r, w.lines())
		}
	})
}

// A node that is about to exit would drop the addresses again, and its connections with them.
func TestResigningOwnerDoesNotOfferItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		defer end()
		s.successorFails = true
		w.set(stands(3))
		settle()
		var resigning sync.WaitGroup
		defer resigning.Wait()
		resigning.Go(func() { o.Resign(t.Context()) })
		time.Sleep(3 * beat / 2)
		s.wantCapacity(t, cluster.Capacity{}, "ending its last term")
	})
}

// askedTransfers reports what the Owner says of itself during a transfer to a better holder.
type askedTransfers struct {
	transfers
	unfit func() error
}

func (a askedTransfers) ToBetterHolder(context.Context, cluster.ID, string) error { return a.unfit() }

func TestOwnerThatReachesLessDoesNotDrain(t *testing.T) {
	o := &Owner{announcer: inert{}, impairments: NewImpairments(func(cluster.Impairment) {})}
	o.transfers = askedTransfers{unfit: o.Unfit}
	const why = "reaches no server"
	if err := o.yield(t.Context(), cluster.ID{}, why, false); err == nil || err.Error() != why || o.Unfit() != nil {
		t.Errorf("unfit during the transfer: %v, want %q; afterwards: %v", err, why, o.Unfit())
	}
	if err := o.yield(t.Context(), cluster.ID{}, why, true); err != nil {
		t.Errorf("unfit although other services work: %v", err)
	}
}

func TestOwnerWaitsForItsConditions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		defer end()
		s.locked(func() { s.unmet = [2]error{errors.New("first"), errors.New("second")} })
		w.set(stands(3))
		for i, why := range []string{"first", "second"} {
			settle()
			s.wantCapacity(t, cluster.Capacity{}, why)
			if got := o.Role().State; got != Fault || w.lines() != "" {
				t.Errorf("state %v, and it did %q; want a fault and nothing", got, w.lines())
			}
			s.locked(func() { s.unmet[i] = nil })
		}
		settle()
		if got := o.Role().State; got != Holding {
			t.Errorf("state %v when all conditions are met, want Holding", got)
		}
	})
}

// failing is an Announcer whose Run fails on demand.
type failing struct {
	kernel
	fail chan error
}

func (f failing) Run(context.Context) error { return <-f.fail }

func TestOwnerEndsTheTermWhenItsAnnouncerFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, broken := newWorld(), errors.New("broken")
		a := failing{kernel{w}, make(chan error)}
		_, _, end := runOwner(t, w, a)
		w.set(stands(3))
		settle()
		a.fail <- broken
		settle()
		if got := w.lines(); !strings.HasSuffix(got, "released 3, answering false") {
			t.Errorf("it did:\n%s\nwant the release last", got)
		}
		if err := end(); !errors.Is(err, broken) {
			t.Errorf("Run returned %v, want %v", err, broken)
		}
	})
}

func TestOwnerWithoutAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, nil)
		w.set(stands(3))
		settle()
		s.wantCapacity(t, cluster.Capacity{}, "no vip")
		if got := o.Role(); got.State != Fault || got.Reason != "no vip" {
			t.Errorf("got %+v, want the fault \"no vip\"", got)
		}
		if err := o.TakeOver(t.Context(), nil); !errors.Is(err, ErrNoAddresses) {
			t.Errorf("TakeOver returned %v", err)
		}
		if packets, answers := o.Fence().Allowed(); packets || answers || o.Status().Fallback != nil {
			t.Errorf("packets %t, answers %t, status %+v", packets, answers, o.Status())
		}
		o.Resign(t.Context())
		s.wantCapacity(t, cluster.Capacity{}, "no vip")
		if err := end(); err != nil || w.lines() != "" {
			t.Errorf("Run returned %v, and it did %q", err, w.lines())
		}
	})
}

func TestOwnerAnnouncesAgainOnlyWhenAMemberIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, _, end := runOwner(t, w, kernel{w})
		defer end()
		start := time.Now()
		alive := func(since, heard time.Duration) cluster.MemberStatus {
			return cluster.MemberStatus{ID: cluster.ID{2}, Alive: true, AliveSince: start.Add(since), Heard: start.Add(heard)}
		}
		afterFallback := alive(5100*ms, 6200*ms)
		afterFallback.FallbackEnded = start.Add(6000 * ms)
		for _, step := range []struct {
			name   string
			member cluster.MemberStatus
			want   string
		}{
			{"this node", cluster.MemberStatus{Self: true, AliveSince: start}, ""},
			{"this node after a late renewal", cluster.MemberStatus{Self: true, AliveSince: start, FallbackEnded: start.Add(ms)}, ""},
			{"known only by gossip", cluster.MemberStatus{ID: cluster.ID{2}, Alive: true}, ""},
			{"first report", alive(0, 0), ""},
			{"one report came and went between two polls", alive(0, 1001*ms), ""},
			{"silent", cluster.MemberStatus{ID: cluster.ID{2}, Heard: start.Add(1001 * ms)}, ""},
			{"back", alive(3000*ms, 3000*ms), "announce"},
			{"next report", alive(3000*ms, 3500*ms), ""},
			{"back, although no poll saw the silence", alive(5100*ms, 5100*ms), "announce"},
			{"has held the address in a short split", afterFallback, "announce"},
			{"still reports that", afterFallback, ""},
		} {
			s.locked(func() { s.members = []cluster.MemberStatus{step.member} })
			settle()
			if got := w.takeLines(); got != step.want {
				t.Errorf("%s: got %q, want %q", step.name, got, step.want)
			}
		}
	})
}

// Going from a lease to a grant and back is a change of the role, but no takeover.
func TestAGrantIsNoTakeover(t *testing.T) {
	var log strings.Builder
	s, changes := newSurroundings(newWorld()), 0
	o := NewOwner(Config{Cluster: Cluster{s, s, s, s}, Traffic: s, Log: slog.New(slog.NewTextHandler(&log, nil)), OnRole: func(_, _ Role) { changes++ }})
	events := []Event{SettingsKnown, TermBegan, GrantBegan, GrantEnded, AddressesUp, GrantBegan, GrantEnded}
	for _, e := range events {
		o.roles.Handle(e, 3)
	}
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "taking the addresses") {
		t.Errorf("the log is\n%swant one takeover, and nothing else", got)
	}
	if changes != len(events) {
		t.Errorf("%d changes, want %d", changes, len(events))
	}
}

func TestOwnerThatLacksAnAddressOfTheHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		defer end()
		both := vips("10.0.0.10/24", "10.0.0.11/24")
		wantUnheld := func(want ...netip.Addr) {
			t.Helper()
			s.locked(func() {
				if !slices.Equal(s.addresses.Unheld, want) {
					t.Errorf("as the holder it would leave %v unheld, want %v", s.addresses.Unheld, want)
				}
			})
		}
		s.locked(func() {
			s.members = []cluster.MemberStatus{{Alive: true, Holding: true, Addresses: cluster.Addresses{Own: addrsOf(both), Expected: addrsOf(both)}}}
		})
		settle()
		s.wantCapacity(t, cluster.Capacity{Addresses: 1}, "1 of 2 addresses: its configuration lacks vip 10.0.0.11")
		wantUnheld(both[1].Prefix.Addr())

		o.ExpectAddresses(both)
		if err := o.SetAddresses(both); err != nil {
			t.Fatal(err)
		}
		settle()
		s.wantCapacity(t, cluster.Capacity{All: true, Addresses: 2}, "")
		wantUnheld()

		s.locked(func() {
			w.state.Problems = []vip.AddressProblem{{Addr: both[0].Prefix.Addr(), Why: "no carrier on eth1"}}
		})
		settle()
		wantUnheld(both[0].Prefix.Addr())
	})
}

// OnMembers repeats `notify holder`, which a node that has lost a split must not do.
func TestOwnerReportsMembersOnlyWithTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		var calls atomic.Int32
		_, o, end := runOwner(t, w, kernel{w}, func(c *Config) { c.OnMembers = func([]cluster.MemberStatus) { calls.Add(1) } })
		defer end()
		w.set(stands(3))
		settle()
		if calls.Swap(0) == 0 {
			t.Error("no call with the lease")
		}
		w.set(cluster.Lease{})
		o.Recheck()
		synctest.Wait()
		if n := calls.Load(); n > 0 || !o.Role().Holds() {
			t.Errorf("%d calls as %q, want none as holder", n, o.Role())
		}
	})
}

func TestSlowerTimingGivesAnExitMoreTime(t *testing.T) {
	for heartbeat, want := range map[time.Duration]time.Duration{100 * time.Millisecond: 2 * time.Second, time.Second: 8 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			s, o, end := runOwner(t, w, kernel{w}, func(c *Config) {
				c.Settings = func() Settings { return Settings{HeartbeatTimeout: heartbeat} }
			})
			w.set(stands(3))
			settle()
			o.Resign(t.Context())
			if err := end(); err != nil || s.exitTime != want {
				t.Errorf("heartbeat timeout %v: the transfer had %v, want %v; error %v", heartbeat, s.exitTime, want, err)
			}
		})
	}
}

// The listeners close when Resign returns, and a service manager waits for the exit.
func TestResignReturnsAsSoonAsTheAddressesAreGone(t *testing.T) {
	refuse := func() error { return errors.New("no successor") }
	for _, c := range []struct {
		name      string
		prepare   func(*surroundings)
		wantAsked bool // for a transfer
		wantDrain bool
	}{
		{name: "a standby", prepare: func(*surroundings) {}},
		{name: "a holder with a successor", prepare: (*surroundings).holdTerm3, wantAsked: true, wantDrain: true},
		{name: "a holder without a successor", prepare: func(s *surroundings) {
			s.holdTerm3()
			s.refuseExit = refuse
		}, wantAsked: true},
		{name: "another transfer begins first", prepare: func(s *surroundings) {
			s.holdTerm3()
			s.refuseExit = func() error {
				s.set(cluster.Lease{Term: 3, Transferring: true})
				time.AfterFunc(beat/10, func() { s.lead(4) })
				return refuse()
			}
		}, wantAsked: true, wantDrain: true},
		{name: "the successor of another transfer leads already", prepare: func(s *surroundings) {
			s.holdTerm3()
			s.set(cluster.Lease{Term: 3, Transferring: true})
			time.Sleep(beat / 10)
			s.set(cluster.Lease{})
			time.AfterFunc(beat/10, func() { s.lead(4) })
		}, wantDrain: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			s, o, end := runOwner(t, w, kernel{w}, func(c *Config) { c.Drain = awaitedDrain{notedDrain{w}} })
			defer end()
			c.prepare(s)
			start := time.Now()
			o.Resign(t.Context())
			if took, got := time.Since(start), (kernel{w}).State(); took > beat || !got.Clear {
				t.Errorf("%s: got %v after %v, want the addresses removed within %v", c.name, got, took, beat)
			}
			if got := s.exitTime > 0; got != c.wantAsked {
				t.Errorf("%s: asks for a transfer: got %t, want %t", c.name, got, c.wantAsked)
			}
			beforeWait, _, _ := strings.Cut(w.lines(), "wait")
			if got := strings.Contains(beforeWait, "drain"); got != c.wantDrain {
				t.Errorf("%s: waits for a drain: got %t, want %t", c.name, got, c.wantDrain)
			}
		})
	}
}

func TestResignDoesNotWaitForAFailedTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		defer end()
		s.successorFails = true
		w.holdTerm3()
		time.AfterFunc(beat/10, func() { w.set(stands(5)) })
		start := time.Now()
		o.Resign(t.Context())
		if took, got := time.Since(start), (kernel{w}).State(); took > beat || got.Answering {
			t.Errorf("got %v after %v, want no answers within %v", got, took, beat)
		}
	})
}

// lineCounter counts the lines of a log.
type lineCounter struct{ atomic.Int32 }

func (c *lineCounter) Write(line []byte) (int, error) {
	c.Add(1)
	return len(line), nil
}

// The loops run up to 200 times a second, so a line in each round would flood the journal.
func TestALastingStateLogsNothing(t *testing.T) {
	for name, c := range map[string]struct {
		anycast bool
		reach   func(*two)
	}{
		"a standby":                  {reach: func(*two) {}},
		"a standby without a quorum": {reach: func(p *two) { p.change(func() { p.seen.Silence = time.Minute }) }},
		"a holder":                   {reach: (*two).holdTerm3},
		"a holder in fallback":       {reach: (*two).becomeIncumbent},
		"a suspended holder": {reach: func(p *two) {
			p.becomeIncumbent()
			p.change(func() { p.dark = true })
		}},
		"an anycast node": {anycast: true, reach: func(*two) {}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var lines lineCounter
			p := newPair(newWorld())
			mode := asPair(p)
			if c.anycast {
				mode = asAnycast(p.world)
			}
			_, _, end := runOwner(t, p.world, nil, mode, func(cfg *Config) { cfg.Log = slog.New(slog.NewTextHandler(&lines, nil)) })
			defer end()
			c.reach(p)
			settle()
			lines.Store(0)
			settle()
			if got := lines.Load(); got != 0 {
				t.Errorf("%s: got %d lines, want none", name, got)
			}
		})
	}
}
