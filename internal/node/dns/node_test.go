package dns

import (
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/config"
	"pen/state"
)

// noSuchName is what a zone has for a name whose existence the name server denies.
const noSuchName = "!nxdomain"

// fakeNode is a Node without a data plane.
type fakeNode struct {
	mu     sync.Mutex
	local  config.Local
	failed map[int]bool
}

func (n *fakeNode) Local() *config.Local {
	n.mu.Lock()
	defer n.mu.Unlock()
	return new(n.local)
}

func (n *fakeNode) Failed(*state.Service) map[int]bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.failed
}

// fail sets the slots whose servers have failed.
func (n *fakeNode) fail(slots ...int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.failed = map[int]bool{}
	for _, slot := range slots {
		n.failed[slot] = true
	}
}

// join makes the node n1 of a cluster, with a second address beside that in `peers`.
func (n *fakeNode) join() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.local.Cluster = "pen"
	n.local.Peers = []config.Peer{{Addr: netip.MustParseAddrPort("10.9.0.2:7946")}, {Addr: netip.MustParseAddrPort("10.9.0.1:7946")}}
	n.local.Machine = &config.Machine{
		HostNames: []string{"n1"},
		Addresses: func() []netip.Addr { return addrs("127.0.0.1 10.9.0.1 10.8.0.1") },
	}
}

func listenOn(text string) state.Op {
	return state.Set{Option: state.OptListen, Value: state.Bind(state.Listen{Text: text, Addr: netip.MustParseAddrPort(text)})}
}

// round has the Refresher look up all names once.
func (z *zone) round() { z.refresh(z.t.Context(), z.machine.View().Services[0]) }

func (z *zone) must(ops ...state.Op) {
	z.t.Helper()
	if err := z.apply(ops...); err != nil {
		z.t.Fatal(err)
	}
}

func TestOnlyAFailedServerWithoutANameLosesItsAddress(t *testing.T) {
	for _, c := range []struct {
		answer    string
		hasFailed bool
		want      string
	}{
		{noSuchName, true, "withdrawn"},
		{noSuchName, false, "10.0.0.1"},
		{"!servfail", true, "10.0.0.1"},
		{"10.0.0.1", true, "10.0.0.1"},
		{"0.0.0.0", true, "withdrawn"},
		{"255.255.255.255", false, "10.0.0.1"},
		{"10.0.0.80", true, "withdrawn"}, // a wildcard record leads to pen
		{"10.0.0.80", false, "10.0.0.1"},
		{"10.0.0.80 10.0.0.90", false, "10.0.0.90"},
	} {
		z := newZone(t, 5, "www=10.0.0.1", "app=10.0.1.1")
		z.must(listenOn("10.0.0.80:80"))
		z.name("www", c.answer)
		z.name("app", noSuchName)
		if c.hasFailed {
			z.here.fail(0)
		}
		z.round()
		z.want(c.answer, c.want+" 10.0.1.1")
		if got := strings.Contains(z.log.String(), "10.0.0.80:80 is pen's own listener"); got != strings.HasPrefix(c.answer, "10.0.0.80") {
			t.Errorf("%s: the log has:\n%s", c.answer, z.log.String())
		}
	}
}

// A former primary that lost its address would return as a new server, and get writes beside its successor.
func TestSinglePrimaryKeepsTheVerdictOfAServerWithoutAName(t *testing.T) {
	for isSingle, want := range map[bool]string{true: "10.0.0.1", false: "withdrawn"} {
		z := newZone(t, 5, "db1=10.0.0.1", "db2=10.0.0.2")
		z.must(
			state.Set{Option: state.OptSinglePrimary, Value: state.Bool(isSingle)},
			state.SetServer{Fields: state.FieldDown, Server: state.Server{Down: state.Down{Since: 1, Reason: "connection refused"}}},
		)
		z.name("db1", noSuchName)
		z.name("db2", "10.0.0.2")
		z.here.fail(0)
		z.round()
		z.want("the name has gone", want+" 10.0.0.2")
		if isDown := z.machine.View().Services[0].Servers[0].Down.Since != 0; isDown != isSingle {
			t.Errorf("single_primary %v: got down %v, want %[1]v", isSingle, isDown)
		}
	}
}

func TestAServerReturnsWithItsNameAndStaysDisabled(t *testing.T) {
	for _, address := range []string{"10.0.0.1", "2001:db8::2"} {
		synctest.Test(t, func(t *testing.T) {
			z := newZone(t, 300, "www=10.0.0.1")
			z.must(state.SetServer{Fields: state.FieldOutUntil, Server: state.Server{OutUntil: state.Forever}})
			z.name("www", noSuchName)
			z.here.fail(0)
			z.start()
			z.pass(time.Hour)
			z.want("the name has gone", "withdrawn")
			if n := z.Moves.Load(); n != 1 {
				t.Errorf("got %d moves, want 1", n)
			}
			z.name("www", address)
			z.pass(2 * unresolvedRetry * time.Second)
			z.want("the name is back", address)
			if out := z.machine.View().Services[0].Servers[0].OutUntil; out != state.Forever {
				t.Errorf("the server is out until %v", out)
			}
		})
	}
}

func TestNoMergeBringsAWithdrawnAddressBack(t *testing.T) {
	z := newZone(t, 5, "www=10.0.0.1")
	file := z.machine.View()
	z.name("www", noSuchName)
	z.here.fail(0)
	z.round()
	reverted, err := KeepAddresses(file, z.machine.View())
	if err != nil || reverted.Services[0].Servers[0].Usable() {
		t.Errorf("got %+v, %v, want no address", reverted.Services[0].Servers[0], err)
	}
}

func TestARestoreKeepsWhatLookupsHaveFound(t *testing.T) {
	z := newZone(t, 5, "www=10.0.0.1", "app=10.0.1.1")
	restore := func(backup *state.View) {
		restored, err := KeepLookups(backup, z.machine.View())
		if err != nil {
			t.Fatal(err)
		}
		z.must(state.Diff(z.machine.View(), restored)...)
	}
	first := z.machine.View()
	z.name("www", noSuchName)
	z.name("app", "10.0.1.2")
	z.here.fail(0)
	z.round()
	second := z.machine.View()
	restore(first)
	z.want("a backup with former addresses", "withdrawn 10.0.1.2")

	z.name("www", "10.0.0.1")
	z.round()
	restore(second)
	z.want("a backup with a withdrawal", "10.0.0.1 10.0.1.2")

	pinned, err := first.Preview(state.Command{Ops: []state.Op{state.Set{Option: state.OptResolve, Value: state.Int(0)}}})
	if err != nil {
		t.Fatal(err)
	}
	restore(pinned)
	z.want("a backup with no resolve", "10.0.0.1 10.0.1.1")
}

func TestAPinnedServerKeepsItsAddress(t *testing.T) {
	z := newZone(t, 0, "www=10.0.0.1")
	z.unresolved = map[string]bool{"www": true}
	z.name("www", noSuchName)
	z.here.fail(0)
	z.round()
	z.want("no resolve", "10.0.0.1")
}

func TestAStoredLoopEndsEvenWithoutDNS(t *testing.T) {
	z := newZone(t, 5, "www=10.0.0.80")
	z.must(listenOn("10.0.0.80:80"))
	z.name("www", "!servfail")
	z.round()
	z.want("the server is pen", "withdrawn")
}

func TestANodeGivesItsOwnNameAnAddressForAll(t *testing.T) {
	z := newZone(t, 5, "n1=127.0.1.1", "localhost=127.0.0.1")
	z.name("n1", "127.0.1.1")
	z.name("localhost", "127.0.0.1")
	z.here.join()
	z.round()
	z.want("in a cluster", "10.9.0.1 127.0.0.1")
}

func TestAFailedTargetLeavesAtTheFirstMiss(t *testing.T) {
	inRegistry(t, threeSlots, func(r *registry) {
		r.say("app", "10.0.0.1 10.0.0.2 10.0.0.3")
		r.after(1, "- 10.0.0.1 10.0.0.2 10.0.0.3")
		r.here.fail(1, 2)
		r.after(2*missesToLeave, "- 10.0.0.1 10.0.0.2 10.0.0.3")
		r.say("app", "!")
		r.after(2*missesToLeave, "- 10.0.0.1 10.0.0.2 10.0.0.3")
		r.say("app", "10.0.0.2")
		r.after(1, "- - 10.0.0.2 10.0.0.3")
		r.say("app", "") // no such name
		r.after(2*missesToLeave, "- - - 10.0.0.3")
		r.here.fail()
		r.say("app", "10.0.0.2 10.0.0.3")
		r.after(1, "- - 10.0.0.2 10.0.0.3")
	})
}

func TestSinglePrimaryGivesAFailedTargetTheUsualTime(t *testing.T) {
	inRegistry(t, threeSlots, func(r *registry) {
		if err := r.propose(r.t.Context(), []state.Op{state.Set{Option: state.OptSinglePrimary, Value: state.Bool(true)}}); err != nil {
			r.t.Fatal(err)
		}
		r.say("app", "10.0.0.1 10.0.0.2")
		r.after(1, "- 10.0.0.1 10.0.0.2")
		r.here.fail(1)
		r.say("app", "10.0.0.2")
		r.after(1, "- 10.0.0.1 10.0.0.2")
		r.after(missesToLeave, "- - 10.0.0.2")
	})
}

func TestAFailedTargetLeavesWhenItsSRVRecordsGo(t *testing.T) {
	inRegistry(t, state.Discovery{Name: "_x._tcp.app", Last: 3}, func(r *registry) {
		setRecords := func(all ...*net.SRV) { r.mu.Lock(); r.srvs = all; r.mu.Unlock() }
		r.say("a.", "10.0.0.1 10.0.0.2")
		setRecords(&net.SRV{Target: "a.", Port: 80})
		r.after(1, "10.0.0.1 10.0.0.2")
		r.here.fail(0)
		setRecords()
		r.after(2*missesToLeave, "- 10.0.0.2")
	})
}

func TestPenDoesNotDiscoverItself(t *testing.T) {
	inRegistry(t, threeSlots, func(r *registry) {
		r.say("app", "10.0.0.1 10.0.0.80")
		r.after(1, "- 10.0.0.1 10.0.0.80")
		if err := r.propose(r.t.Context(), []state.Op{listenOn("10.0.0.80:80")}); err != nil {
			r.t.Fatal(err)
		}
		r.after(1, "- 10.0.0.1")
		r.after(2*missesToLeave, "- 10.0.0.1")
		if got := r.Troubles(); len(got) != 0 {
			t.Errorf("troubles although the name has a usable address: %+v", got)
		}
		r.say("app", "10.0.0.80")
		r.after(2*missesToLeave, "- 10.0.0.1")
		if got := r.Troubles(); len(got) != 1 || !strings.Contains(got[0].Err.Error(), "pen's own listener") {
			r.t.Errorf("troubles: %+v", got)
		}
	})
}

func TestANodeDiscoversItselfAtAnAddressForAll(t *testing.T) {
	inRegistry(t, state.Discovery{Name: "n1", Port: 80, Last: 1}, func(r *registry) {
		r.here.join()
		r.say("n1", "127.0.1.1")
		r.after(1, "10.9.0.1")
	})
}
