package reach

import (
	"context"
	"net/netip"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"pen/internal/health"
	"pen/state"
)

// serviceAt is a service with a server at each of the addresses.
func serviceAt(name string, addrs ...string) *state.Service {
	s := &state.Service{Name: name, Settings: state.Defaults()}
	for _, a := range addrs {
		at := netip.MustParseAddrPort(a)
		s.Servers = append(s.Servers, state.Server{Host: at.Addr().String(), IP: at.Addr(), Port: at.Port()})
	}
	return s
}

// network is servers that do as their addresses say: .1 answers, .2 lets everybody wait, .3
// refuses, .4 is far, and at .5 nobody can tell.
type network struct {
	view            *state.View
	passed          map[string]bool // the last checks, by service
	tries, now, max atomic.Int32
}

const far = 300 * time.Millisecond

func (n *network) TryServer(ctx context.Context, service string, server int) error {
	n.tries.Add(1)
	n.max.Store(max(n.max.Load(), n.now.Add(1)))
	defer n.now.Add(-1)
	wait := time.Millisecond
	switch n.view.Service(service).Servers[server].Host {
	case "10.0.0.2":
		wait = time.Hour
	case "10.0.0.3":
		return syscall.ECONNREFUSED
	case "10.0.0.4":
		wait = far
	case "10.0.0.5":
		return health.ErrUnable
	}
	select {
	case <-time.After(wait):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (n *network) LastCheck(service string, _ int) (passed, known bool) {
	passed, known = n.passed[service]
	return passed, known
}

func (n *network) probe() *Probe {
	return NewProbe(func() *state.View { return n.view }, func() state.Time { return 1 }, n)
}

// TestServerProbe: what a node finds out when it has to.
func TestServerProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clear, same, out := serviceAt("clear", "10.0.0.1:80"), serviceAt("same", "10.0.0.1:80"), serviceAt("out", "10.0.0.1:80")
		clear.Transparent, same.Source, out.Servers[0].OutUntil = true, netip.MustParseAddr("10.0.0.9"), 2
		n := &network{view: &state.View{Services: []*state.Service{
			out, serviceAt("web", "10.0.0.2:80", "10.0.0.2:81", "10.0.0.1:80"), serviceAt("lost", "10.0.0.2:80"), serviceAt("shut", "10.0.0.3:80"),
			serviceAt("far", "10.0.0.4:80"), serviceAt("unable", "10.0.0.5:80"), serviceAt("none"), clear, same,
		}}}
		p := n.probe()
		for _, c := range []struct {
			patience time.Duration
			want     reachability
		}{
			{quickProbeTimeout(0), reachability{Reached: []string{"web"}, Servers: []int{2}, Unreached: []string{"lost", "shut", "far"}}},
			{maxProbeTimeout, reachability{Reached: []string{"web", "far"}, Servers: []int{2, 0}, Unreached: []string{"lost", "shut"}}},
		} {
			began := time.Now()
			got := p.probeAll(t.Context(), c.patience, false)
			got.Took = nil
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("what is reached in %v (-want +got):\n%s", c.patience, diff)
			}
			if took := time.Since(began); took != c.patience {
				t.Errorf("it took %v, want %v", took, c.patience)
			}
		}
	})
}

func TestAServerThatIsOutIsNoGain(t *testing.T) {
	db := serviceAt("db", "10.0.0.1:80", "10.0.0.1:81")
	db.Servers[1].OutUntil = state.Forever
	p := (&network{view: &state.View{Services: []*state.Service{db}}}).probe()
	lacksDB := reachability{Reached: []string{"web"}, Unreached: []string{"db"}}
	for name, c := range map[string]struct {
		servers []int
		mine    reachability
		counts  bool
	}{
		"in use":                    {[]int{0}, lacksDB, true},
		"taken out":                 {[]int{1}, lacksDB, false},
		"removed":                   {[]int{2}, lacksDB, false},
		"malformed":                 {[]int{-1}, lacksDB, false},
		"without the servers":       {nil, lacksDB, true},
		"a move for another reason": {[]int{1}, reachability{Reached: []string{"db"}, Unreached: []string{"web"}}, true},
		"the holder serves nothing": {[]int{1}, reachability{Unreached: []string{"db"}}, true},
	} {
		got := p.withoutFalseGains(reachability{Reached: []string{"db"}, Took: []int{1}, Servers: c.servers}, holderReachability{reachability: c.mine})
		if counts := len(got.Reached) == 1; counts != c.counts {
			t.Errorf("%s: the answer counts: %v, want %v", name, counts, c.counts)
		}
	}
}

// TestAnswerAtOnce: what a node has checked lately it confirms, and does not find out. So the
// holder has its answer as quickly as a server answers, also if there are some that never do.
func TestAnswerAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{
			view:   &state.View{Services: []*state.Service{serviceAt("web", "10.0.0.1:80"), serviceAt("lost", "10.0.0.2:80"), serviceAt("back", "10.0.0.1:80")}},
			passed: map[string]bool{"web": true},
		}
		p := n.probe()
		for _, c := range []struct {
			known map[string]bool
			want  reachability
			took  time.Duration
		}{
			{map[string]bool{"web": true, "lost": false, "back": false}, reachability{Reached: []string{"web", "back"}, Took: []int{1, 1}, Servers: []int{0, 0}, Unreached: []string{"lost"}}, lostProbeTimeout},
			{nil, reachability{Reached: []string{"web", "back"}, Took: []int{1, 1}, Servers: []int{0, 0}, Unreached: []string{"lost"}}, maxProbeTimeout},
		} {
			n.passed = c.known
			began := time.Now()
			if diff := cmp.Diff(c.want, p.probeAll(t.Context(), maxProbeTimeout, true)); diff != "" {
				t.Errorf("the answer (-want +got):\n%s", diff)
			}
			if took := time.Since(began); took != c.took {
				t.Errorf("it took %v, want %v", took, c.took)
			}
		}
		n.view.Services = n.view.Services[:1]
		began := time.Now()
		p.probeAll(t.Context(), maxProbeTimeout, true)
		if took := time.Since(began); took != time.Millisecond {
			t.Errorf("it took %v to hear that all is reached", took)
		}
	})
}

// TestServerProbeBound: a dead network and thousands of servers cost so many tries
// at once and so much time, and what there was no time for is not known.
func TestServerProbeBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{view: &state.View{}}
		for range 300 {
			s := serviceAt("dead")
			for range 100 {
				s.Servers = append(s.Servers, serviceAt("", "10.0.0.2:80").Servers...)
			}
			n.view.Services = append(n.view.Services, s)
		}
		p := n.probe()
		began := time.Now()
		var looks [3]reachability
		done := make(chan struct{})
		for i := range looks { // all are served by one look
			go func() {
				looks[i] = p.probeAll(t.Context(), maxProbeTimeout, false)
				done <- struct{}{}
			}()
		}
		for range looks {
			<-done
		}
		if took := time.Since(began); took != maxProbeTimeout {
			t.Errorf("it took %v, want %v", took, maxProbeTimeout)
		}
		if got := n.max.Load(); got != maxServerProbes {
			t.Errorf("%d tries at once, want %d", got, maxServerProbes)
		}
		if diff := cmp.Diff([3]reachability{}, looks); diff != "" {
			t.Errorf("what there was no time for (-want +got):\n%s", diff)
		}
	})
}
