package backend_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/health"
	"pen/proxy/internal/backend"
	"pen/state"
)

// triedNetwork is a Prober. Its servers accept at port 80 after 10 ms, drop packets at port 99, and refuse
// at any other.
type triedNetwork struct {
	backend.Prober // a try needs no other methods

	mu         sync.Mutex // guards the fields below
	connects   []string
	open, most int
}

func (*triedNetwork) Secure(*health.Server, *backend.Server) {}

func (n *triedNetwork) Dial(ctx context.Context, v *backend.Server, _, address string) (net.Conn, error) {
	if err := n.Probe(ctx, v, address); err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	far.Close()
	return near, nil
}

func (n *triedNetwork) Probe(ctx context.Context, _ *backend.Server, address string) error {
	n.count(address, 1)
	defer n.count(address, -1)
	switch {
	case strings.HasSuffix(address, ":80"):
		time.Sleep(10 * time.Millisecond)
		return nil
	case strings.HasSuffix(address, ":99"):
		<-ctx.Done()
		return ctx.Err()
	}
	return errors.New("refused")
}

func (n *triedNetwork) count(address string, step int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if step > 0 {
		n.connects = append(n.connects, address)
	}
	n.open += step
	n.most = max(n.most, n.open)
}

// triedService returns a service with a check, and a server a, b, ... for each port.
func triedService(check string, ports ...uint16) *state.Service {
	sv := &state.Service{Name: "site"}
	sv.Health = state.Health{Check: check, Timeout: 2000, AllDown: state.AllDownRefuse}
	for i, port := range ports {
		ip := netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})
		sv.Servers = append(sv.Servers, state.Server{Name: string(rune('a' + i)), Address: state.Address{Host: ip.String(), IP: ip}, Port: port})
	}
	return sv
}

func TestARoundTriesServersUntilOnePasses(t *testing.T) {
	with := func(sv *state.Service, change func(*state.Service)) *state.Service {
		change(sv)
		return sv
	}
	agent := func(sv *state.Service) { sv.Health.Port = 80 }
	slow := func(sv *state.Service) { sv.Health.Timeout = 60_000 }
	ignored := func(sv *state.Service) { sv.Health.AllDown = state.AllDownServe }
	for _, c := range []struct {
		name     string
		service  *state.Service
		want     string
		unable   bool
		connects int
		took     time.Duration
	}{
		{"the first passes", triedService("tcp", 80, 80, 80), "", false, 1, 10 * time.Millisecond},
		{"the first refuses", triedService("", 81, 80), "", false, 2, 10 * time.Millisecond},
		{"the first hangs", triedService("tcp", 99, 80), "", false, 2, 210 * time.Millisecond},
		{"none passes", triedService("tcp", 81, 99, 81), "a, c: health tcp: refused; b: health tcp: no answer in 2 s", false, 3, 2 * time.Second},
		{"many fail", triedService("", 81, 81, 81, 81, 81), "a, b, c, d, ...: refused", false, 5, 0},
		{"a long connect", triedService("", 81, 99), "a: refused; b: context deadline exceeded", false, 2, 8 * time.Second},
		{"no result", with(triedService("tcp", 81, 99), slow), "a: health tcp: refused; b: not checked in time", true, 2, 9 * time.Second},
		{"only the agent passes", with(triedService("tcp", 81), agent), "a: refused", false, 2, 10 * time.Millisecond},
		{"the check is ignored", with(triedService("redis", 80), ignored), "", false, 1, 10 * time.Millisecond},
		{"UDP without a check", with(triedService("", 81), func(sv *state.Service) { sv.Protocol = state.UDP }), "", false, 0, 0},
		{"a program that is not allowed", triedService("exec /bin/false", 80), "a: not checked: this node may not run /bin/false", true, 0, 0},
		{
			"a password that is not allowed", with(triedService("redis", 80), func(sv *state.Service) { sv.Health.PasswordFile = "/password" }),
			"a: not checked: this node's file does not name this server with this health_password_file: add it there and reload", true, 0, 0,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 9*time.Second)
				defer cancel()
				network, began, got := &triedNetwork{}, time.Now(), ""
				err := backend.NewRound(nil, nil).Try(ctx, c.service, backend.Candidates(c.service, 0), network)
				took := time.Since(began)
				if err != nil {
					got = err.Error()
				}
				time.Sleep(time.Minute) // tries that have begun go on
				synctest.Wait()
				if unable := errors.Is(err, health.ErrUnable); got != c.want || unable != c.unable {
					t.Errorf("got %q, unable: %t; want %q, %t", got, unable, c.want, c.unable)
				}
				if len(network.connects) != c.connects || took != c.took {
					t.Errorf("got connects to %v in %v, want %d in %v", network.connects, took, c.connects, c.took)
				}
			})
		})
	}
}

func TestARoundSparesAServerOfManyServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		round, network := backend.NewRound(nil, nil), &triedNetwork{}
		var tries sync.WaitGroup
		for range 250 {
			tries.Go(func() {
				if err := round.Try(t.Context(), triedService("tcp", 80), []int{0}, network); err != nil {
					t.Error(err)
				}
			})
		}
		tries.Wait()
		if network.most != 4 {
			t.Errorf("got %d connects at once, want 4", network.most)
		}
	})
}

func TestCandidates(t *testing.T) {
	sv := triedService("tcp", 80, 0, 80, 80, 80, 80, 80)
	sv.Servers[2].State = state.Drain
	sv.Servers[3].OutUntil = 2
	sv.Servers[4].Backup = state.BackupOn
	sv.Servers[5].Down = state.Down{Since: 1, Reason: "refused"}
	sv.Servers[6].Down = state.Down{Since: 1, Reason: health.ErrSecondPrimary.Error()}
	for _, c := range []struct {
		change func()
		want   []int
	}{
		{func() {}, []int{0, 4, 5, 6}},
		{func() { sv.Health.SinglePrimary = true }, []int{0, 4, 5}},
		{func() { sv.DirectLink = "eth0" }, []int{0, 1, 4, 5}},
		{func() { sv.Hash = state.HashOn }, []int{0, 1, 4, 5}},
		{func() { sv.Servers[0].Weight = 1 }, []int{0}},
	} {
		c.change()
		if got := backend.Candidates(sv, 1); !slices.Equal(got, c.want) {
			t.Errorf("got %v, want %v", got, c.want)
		}
	}
}
