package dns

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/base/wait"
	"pen/state"
)

// registry is a running Discoverer over a real state, with records that change.
type registry struct {
	*Discoverer
	t       *testing.T
	machine *state.Machine
	follows atomic.Bool // another node leads
	here    fakeNode

	mu    sync.Mutex
	hosts map[string]string // addresses, or "!" for a failure
	srvs  []*net.SRV
}

func inRegistry(t *testing.T, d state.Discovery, f func(*registry)) {
	synctest.Test(t, func(t *testing.T) {
		r := &registry{t: t, machine: state.New(), hosts: map[string]string{}}
		propose := func(_ context.Context, ops []state.Op) error { return r.machine.Apply(state.Command{Ops: ops}).Err }
		if err := propose(t.Context(), []state.Op{state.SetLevel{Level: 5}, state.SetDiscovery{Discovery: d}}); err != nil {
			t.Fatal(err)
		}
		r.Discoverer = NewDiscoverer(r.machine, &r.here, func() bool { return !r.follows.Load() }, func() state.Time { return state.At(time.Now()) }, propose, slog.New(slog.DiscardHandler))
		r.records = records{srv: r.srv, host: r.host}
		go r.Run(t.Context())
		f(r)
	})
}

func (r *registry) srv(context.Context, string) ([]*net.SRV, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]*net.SRV(nil), r.srvs...), nil
}

func (r *registry) host(_ context.Context, name string, _ state.Family, _ []netip.Addr) ([]netip.Addr, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if text := r.hosts[name]; text == "" || text == "!" {
		return nil, &net.DNSError{Name: name, Err: "failed", IsNotFound: text == ""}
	}
	return addrs(r.hosts[name]), nil
}

func (r *registry) say(name, addresses string) {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hosts[name] = addresses
}

// after lets that many lookups pass, and compares the slots: "-" is a vacant one.
func (r *registry) after(lookups uint64, want string) {
	r.t.Helper()
	for until := r.Lookups.Load() + lookups; r.Lookups.Load() < until; synctest.Wait() {
		time.Sleep(emptyRetry / 2)
	}
	var got []string
	for _, v := range r.machine.View().Service("").Servers {
		switch {
		case !v.Usable():
			got = append(got, "-")
		case v.Port == 80:
			got = append(got, v.IP.String())
		default:
			got = append(got, fmt.Sprintf("%s=%v:%d/%d/%d", v.Host, v.IP, v.Port, v.Prio, v.Weight))
		}
	}
	if got := strings.Join(got, " "); got != want {
		r.t.Errorf("got %q, want %q", got, want)
	}
}

var threeSlots = state.Discovery{Name: "app", Port: 80, First: 1, Last: 3}

func TestTargetsKeepTheirSlots(t *testing.T) {
	inRegistry(t, threeSlots, func(r *registry) {
		r.say("app", "::2 10.0.0.1 0.0.0.0 10.0.0.1")
		r.after(1, "- 10.0.0.1 ::2")
		r.say("app", "::2")
		r.after(2, "- 10.0.0.1 ::2")
		r.say("app", "10.0.0.1 ::2") // the count begins again
		r.after(1, "- 10.0.0.1 ::2")
		r.say("app", "::2")
		r.after(2, "- 10.0.0.1 ::2")
		r.after(1, "- - ::2")
		r.say("app", "::2 10.0.0.3") // it gets the slot that is vacant longest
		r.after(1, "- - ::2 10.0.0.3")
		r.say("app", "::2 10.0.0.3 10.0.0.1 9.0.0.9") // the former slot, although another comes first
		r.after(1, "- 10.0.0.1 ::2 10.0.0.3")
		if got := r.Troubles(); len(got) != 1 || got[0].Unplaced != 1 || got[0].Err != nil {
			t.Errorf("troubles: %+v", got)
		}
		r.say("app", "::2 10.0.0.3 9.0.0.9")
		r.after(3, "- 9.0.0.9 ::2 10.0.0.3")
		if got := r.Troubles(); len(got) != 0 {
			t.Errorf("troubles: %+v", got)
		}
	})
}

func TestAllTargetsAreReplacedAtOnce(t *testing.T) {
	inRegistry(t, threeSlots, func(r *registry) {
		r.say("app", "10.0.0.1 10.0.0.2 10.0.0.3")
		r.after(1, "- 10.0.0.1 10.0.0.2 10.0.0.3")
		r.say("app", "10.0.1.1 10.0.1.2 10.0.1.3")
		r.after(1, "- 10.0.1.1 10.0.1.2 10.0.1.3")
	})
}

func TestFailedOrEmptyAnswerChangesNothing(t *testing.T) {
	inRegistry(t, threeSlots, func(r *registry) {
		r.say("app", "10.0.0.1")
		r.after(1, "- 10.0.0.1")
		for _, answer := range []string{"!", "", "0.0.0.0"} {
			r.say("app", answer)
			r.after(2*missesToLeave, "- 10.0.0.1")
			if got := r.Troubles(); len(got) != 1 || got[0].Err == nil || got[0].Name != "app" {
				t.Errorf("troubles after %q: %+v", answer, got)
			}
		}
	})
}

func TestSRVRecords(t *testing.T) {
	inRegistry(t, state.Discovery{Name: "_x._tcp.app", Last: 3}, func(r *registry) {
		setRecords := func(all ...*net.SRV) { r.mu.Lock(); r.srvs = all; r.mu.Unlock() }
		r.say("a.", "10.0.0.1")
		r.say("b.", "10.0.0.2")
		setRecords(&net.SRV{Target: "a.", Port: 1, Priority: 20}, &net.SRV{Target: "b.", Port: 2, Priority: 10, Weight: 5}, &net.SRV{Target: ".", Port: 3})
		r.after(1, "b=10.0.0.2:2/10/5 a=10.0.0.1:1/20/1")

		r.say("a.", "!") // which keeps its server, and holds up no other change
		setRecords(&net.SRV{Target: "a.", Port: 1}, &net.SRV{Target: "b.", Port: 2, Weight: 6}, &net.SRV{Target: "b.", Port: 3})
		r.after(2*missesToLeave, "b=10.0.0.2:2/0/6 a=10.0.0.1:1/20/1 b=10.0.0.2:3/0/1")
		r.say("a.", "")
		r.after(missesToLeave, "b=10.0.0.2:2/0/6 - b=10.0.0.2:3/0/1")
	})
}

func TestAMissingTargetIsKeptAsLongAsAsked(t *testing.T) {
	inRegistry(t, threeSlots, func(r *registry) {
		if err := r.propose(r.t.Context(), []state.Op{state.Set{Option: state.OptDiscoverKeep, Value: state.Int(300)}}); err != nil {
			r.t.Fatal(err)
		}
		for range 2 { // an answer that lists it begins the time again
			r.say("app", "10.0.0.1 10.0.0.2")
			r.after(1, "- 10.0.0.1 10.0.0.2")
			r.say("app", "10.0.0.2")
			time.Sleep(299 * time.Second)
			r.after(0, "- 10.0.0.1 10.0.0.2")
		}
		time.Sleep(3 * defaultInterval)
		r.after(0, "- - 10.0.0.2")
	})
}

func TestSlowLookupsReachEveryTargetInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const targets = 5 * maxTargetLookups
		slow := records{
			srv: func(context.Context, string) (all []*net.SRV, _ error) {
				for i := range targets {
					all = append(all, &net.SRV{Target: fmt.Sprint("10.0.1.", i), Port: 80})
				}
				return all, nil
			},
			host: func(ctx context.Context, name string, _ state.Family, _ []netip.Addr) ([]netip.Addr, error) {
				if !wait.Sleep(ctx, lookupTimeout*2/5) {
					return nil, ctx.Err()
				}
				return addrs(name), nil
			},
		}
		found, next := map[netip.AddrPort]state.Target{}, 0
		for range 3 {
			s, d := &state.Service{}, state.Discovery{Name: "_x._tcp.app"}
			hosts, _ := slow.lookup(t.Context(), s, d, &next)
			maps.Copy(found, answerOf(hosts, &fakeNode{}, state.New().View(), s, d).targets)
		}
		if len(found) != targets {
			t.Errorf("got %d targets in three rounds, want %d", len(found), targets)
		}
	})
}

func TestOnlyTheLeaderDiscovers(t *testing.T) {
	inRegistry(t, threeSlots, func(r *registry) {
		r.follows.Store(true)
		time.Sleep(2 * leadPoll)
		r.say("app", "10.0.0.1")
		time.Sleep(time.Hour)
		r.after(0, "")
		if got := r.Troubles(); len(got) != 0 {
			t.Errorf("troubles of a standby: %+v", got)
		}
		r.follows.Store(false)
		time.Sleep(2 * leadPoll)
		r.after(0, "- 10.0.0.1")
	})
}
