package holder

import (
	"errors"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/internal/node/reach"
	"pen/state"
	"pen/vip"
)

// flapping is the problem of a node whose only link is in hold-down.
var flapping = []vip.AddressProblem{{Why: "lost its carrier 2 times", Flapping: true}}

func TestWhichLeaderTakesTheAddresses(t *testing.T) {
	for _, c := range []struct {
		name                       string
		claim                      cluster.Claim
		drained, impaired, barred  bool
		hesitates, flaps, wantTake bool
	}{
		{name: "eligible", wantTake: true},
		{name: "the last holder still has its connections", claim: cluster.Claim{Defers: true}},
		{name: "a better holder may turn up", hesitates: true},
		{name: "a mandatory check fails", barred: true},
		{name: "drained", drained: true},
		{name: "drained during the move", drained: true, claim: cluster.Claim{OverridesDrain: true}, wantTake: true},
		{
			name:    "drained during the move, beside a better node",
			drained: true, claim: cluster.Claim{OverridesDrain: true, Outdone: true}, wantTake: true,
		},
		{name: "impaired", impaired: true, wantTake: true},
		{name: "impaired and drained", impaired: true, drained: true},
		{name: "impaired, beside a better node", impaired: true, claim: cluster.Claim{Outdone: true}},
		{name: "in hold-down, alone", flaps: true, wantTake: true},
		{name: "in hold-down, beside a peer", flaps: true, claim: cluster.Claim{Contested: true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			if c.flaps {
				w.state.Problems = flapping
			}
			s, o, end := runOwner(t, w, kernel{w}, func(cfg *Config) {
				cfg.Hesitates = func() bool { return c.hesitates }
				cfg.BeforeServe = func(term uint64) { notedDrain{w}.note("prepare %d", term) }
				if c.barred {
					cfg.Mandatory = func() error { return errors.New("check down") }
				}
			})
			defer end()
			s.setDrained(c.drained)
			s.locked(func() { s.claim = c.claim })
			if c.impaired {
				o.Impairment(SourceDoctor)("port 80 is dropped")
			}
			w.set(stands(3))
			settle()
			var want string
			if c.wantTake {
				want = "adopt\nprepare 3\nserve\nwant hold true answer true"
			}
			if got := w.lines(); got != want {
				t.Errorf("%s: got %q, want %q", c.name, got, want)
			}
		})
	}
}

// The hold-down is meant to prevent a move. It must not cause one, or keep the last holder from resuming.
func TestAHoldDownCountsOnlyAgainstANodeWithoutClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, _, end := runOwner(t, w, kernel{w})
		defer end()
		all := cluster.Capacity{All: true, Addresses: 1}
		w.holdTerm3()
		s.locked(func() { w.state.Problems = flapping })
		settle()
		s.wantCapacity(t, all, "")
		w.set(cluster.Lease{})
		settle()
		s.wantCapacity(t, all, "")
		w.lead(4)
		settle()
		s.wantCapacity(t, cluster.Capacity{}, flapping[0].Why)
	})
}

// Transfers wait for Holding, the next leader hands the addresses back for Suspension, and `cluster`
// warns of the connections of a node that Keeps them.
func TestWhatTheOtherNodesAreToldThroughTwoTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newWorld())
		p.seen.Pair = false
		w := p.world
		s, _, end := runOwner(t, w, nil, asPair(p))
		defer end()
		s.locked(func() { s.failed = []string{"web"} }) // only anycast nodes report these
		wantStatus := func(when string, want cluster.HolderStatus) {
			t.Helper()
			time.Sleep(beat / 10)
			s.locked(func() {
				got := s.published
				got.Suspension.Since = time.Time{}
				if got != want {
					t.Errorf("%s: got %+v, want %+v", when, got, want)
				}
			})
		}
		wantStatus("standby", cluster.HolderStatus{Missing: "eth1"})

		began := time.Now()
		w.freezeKernel(addressesClear)
		w.set(stands(3))
		wantStatus("the kernel does not have the address yet", cluster.HolderStatus{})
		w.freezeKernel(addressesHeld)
		wantStatus("holder", cluster.HolderStatus{Holding: true, Since: began})
		s.locked(func() { w.stuck = false })

		w.set(cluster.Lease{})
		wantStatus("the lease is lost", cluster.HolderStatus{Keeps: true, Suspension: cluster.Suspension{Term: 3}})
		w.set(stands(5))
		time.Sleep(beat)
		w.set(cluster.Lease{Term: 5, Transferring: true})
		wantStatus("in a transfer", cluster.HolderStatus{Keeps: true, Missing: "eth1"})
		w.lead(6)
		time.Sleep(beat)
		wantStatus("after the transfer", cluster.HolderStatus{Missing: "eth1"})
	})
}

func TestUnreplicatedClientsOfAllServicesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		defer end()
		s.locked(func() { s.view = &state.View{Services: []*state.Service{{Name: "mail"}, {Name: "db"}}} })
		if got := o.Status().Published; got.Unreplicated != 6 || got.UnreplicatedAge != 4*time.Second {
			t.Errorf("got %d clients for %v, want 6 for 4s", got.Unreplicated, got.UnreplicatedAge)
		}
	})
}

// `notify fault` pages somebody.
func TestAConditionThatIsUnmetAtTheStartIsNoFault(t *testing.T) {
	for _, c := range []struct {
		name  string
		unmet error
		want  string // the reason of the fault
	}{
		{"the node is starting", ErrNotOpen, ""},
		{"a condition is unmet", errors.New("check down"), "check down"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			s, o, end := runOwner(t, w, kernel{w})
			defer end()
			s.locked(func() { s.unmet[0] = c.unmet })
			settle()
			status := o.Status()
			if got := status.Role.Reason; got != c.want {
				t.Errorf("%s: got the reason %q, want %q", c.name, got, c.want)
			}
			if got := status.UnmetByFault(); (got != nil) != (c.want != "") {
				t.Errorf("%s: got the fault %v, want %q", c.name, got, c.want)
			}
		})
	}
}

func TestStandingBackIsNoFaultAndHidesNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		defer end()
		for _, step := range []struct {
			name   string
			change func()
			want   State
		}{
			{"it stands back", func() { o.StandBackFor("upgrade")("it has just started") }, Standby},
			{"and is impaired", func() { o.Impairment(SourceDoctor)("port 80 is dropped") }, Fault},
			{"the impairment ends", func() { o.Impairment(SourceDoctor)("") }, Standby},
			{"a condition is unmet", func() { s.locked(func() { s.unmet[0] = errors.New("check down") }) }, Fault},
		} {
			step.change()
			settle()
			if got := o.Status(); got.Role.State != step.want || got.Eligible() {
				t.Errorf("%s: got %q, eligible %t; want %q, not eligible", step.name, got.Role, got.Eligible(), step.want)
			}
		}
	})
}

// In a rolling restart, the addresses must not move to a node that reaches no server.
func TestANewNodeStandsBackUntilItHasComparedItselfWithTheHolder(t *testing.T) {
	for name, hasAddresses := range map[string]bool{"a standby": true, "a witness": false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			s, o, end := startOwner(t, w, nil, func(c *Config) {
				if hasAddresses {
					c.Announcer = kernel{w}
				}
			})
			defer end()
			setLeader := func(m cluster.MemberStatus) {
				s.locked(func() { s.members = []cluster.MemberStatus{{Self: true}, m} })
			}
			wantStandsBack := func(when string, want bool) {
				t.Helper()
				if got := s.Impairment(); (got.Text != "") != want {
					t.Errorf("%s, %s: got %+v, want an impairment: %t", name, when, got, want)
				}
			}
			setLeader(cluster.MemberStatus{Leader: true})
			o.SettingsKnown()
			settle()
			wantStandsBack("the leader has not reported", hasAddresses)
			setLeader(cluster.MemberStatus{Leader: true, Holding: true, Heard: time.Now()})
			settle()
			wantStandsBack("after the comparison", false)
			o.SettingsKnown()
			wantStandsBack("after another change of the settings", false)
		})
	}
}

// The holder moves the addresses to a node that reaches more, which a witness must never seem to be.
func TestOnlyANodeWithAddressesSaysWhatItReaches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		_, standby, endStandby := runOwner(t, w, kernel{w})
		defer endStandby()
		if _, err := standby.AnswerReach(t.Context(), reach.Query); err != nil {
			t.Errorf("a standby: got %v, want an answer", err)
		}

		s, witness, endWitness := runOwner(t, newWorld(), nil)
		defer endWitness()
		if _, err := witness.AnswerReach(t.Context(), reach.Query); !errors.Is(err, ErrNoAddresses) {
			t.Errorf("a witness: got %v, want %v", err, ErrNoAddresses)
		}
		other := cluster.MemberStatus{ID: cluster.ID{2}, Fitness: cluster.Fitness{Capacity: cluster.Capacity{All: true}}}
		s.locked(func() { s.members = []cluster.MemberStatus{other} })
		if _, err := witness.AnswerReach(t.Context(), reach.Query+" of "+other.ID.String()); err != nil {
			t.Errorf("a witness that is asked about another node: got %v, want that node's answer", err)
		}
	})
}

// Other nodes go by these addresses if they have missed a change of the files.
func TestAnOwnerPublishesTheAddressesThatAreInForceAndInItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		defer end()
		wantOwn := func(when string, want int) {
			t.Helper()
			settle()
			s.locked(func() {
				if got := s.addresses.Own; len(got) != want {
					t.Errorf("%s: got %v, want %d addresses", when, got, want)
				}
			})
		}
		wantOwn("at the start", 1)
		o.ExpectAddresses(vips("10.0.0.11/24"))
		wantOwn("the file has another address", 0)
		if err := o.SetAddresses(vips("10.0.0.11/24")); err != nil {
			t.Fatal(err)
		}
		wantOwn("that address is in force", 1)
	})
}

// guardedKernel is an Announcer with a guard. Its fields are guarded by world.mu.
type guardedKernel struct {
	watchingKernel
	handovers []int // how many connections the guard got each time
	released  func(term uint64) []byte
}

func (k *guardedKernel) GuardConns(conns []*os.File, released func(term uint64) []byte) {
	for _, c := range conns {
		c.Close()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.handovers = append(k.handovers, len(conns))
	k.released = released
}

// With these connections, a crash costs milliseconds instead of a heartbeat timeout.
func TestTheGuardGetsThePeersConnectionsAndReleasesOnlyElectedTerms(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	connectTo := func(peer byte) cluster.ReleaseConn {
		conn, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return cluster.ReleaseConn{Peer: cluster.ID{peer}, Conn: conn}
	}
	second, third, thirdAgain := connectTo(2), connectTo(3), connectTo(3)

	synctest.Test(t, func(t *testing.T) {
		p := newPair(newWorld())
		k := &guardedKernel{watchingKernel: watchingKernel{kernel{p.world}, p}}
		s, _, end := runOwner(t, p.world, nil, asPair(p), func(c *Config) { c.Announcer = k })
		defer end()
		for _, conns := range [][]cluster.ReleaseConn{{second}, {second, third}, {third, second}, {second, thirdAgain}} {
			s.locked(func() { s.releaseConns = conns })
			settle()
		}
		var handovers []int
		var released func(uint64) []byte
		s.locked(func() {
			handovers = k.handovers
			released = k.released
		})
		if want := []int{1, 2, 2}; !slices.Equal(handovers, want) {
			t.Fatalf("got handovers of %v connections, want %v", handovers, want)
		}
		p.becomeChallenger()
		for term, want := range map[uint64]string{5: "released 5", 7: ""} {
			if got := string(released(term)); got != want {
				t.Errorf("as the challenger of term 7, for term %d: got %q, want %q", term, got, want)
			}
		}
	})
}

func TestOwnerAnnouncesAgainWhenOneOfSeveralMembersIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, _, end := runOwner(t, w, kernel{w})
		defer end()
		start := time.Now()
		for _, want := range []string{"", "announce"} {
			s.locked(func() {
				s.members = []cluster.MemberStatus{
					{ID: cluster.ID{2}, AliveSince: time.Now()},
					{ID: cluster.ID{3}, AliveSince: start},
				}
			})
			settle()
			expect(t, w.takeLines(), want)
		}
	})
}
