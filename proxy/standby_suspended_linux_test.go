package proxy

import (
	"net/netip"
	"os/exec"
	"testing"

	"pen/state"
	"pen/test/lib/tier"
)

func TestSuspendedConnections(t *testing.T) {
	onDownReset := state.Set{Option: state.OptOnDown, Value: state.Int(int(state.OnDownReset))}
	banned := state.New()
	if r := banned.Apply(state.Command{Ops: banOps("127.0.0.1/32", state.Forever)}); r.Err != nil {
		t.Fatal(r.Err)
	}
	for name, end := range map[string]func(*testProxy, *redisLike){
		"another node holds":     func(s *testProxy, _ *redisLike) { s.SetMode(Standby) },
		"the client is banned":   func(s *testProxy, _ *redisLike) { s.CloseBanned(banned.View()) },
		"the primary is demoted": func(_ *testProxy, server *redisLike) { server.become("") },
	} {
		t.Run(name, func(t *testing.T) {
			server := newRedisLike(t)
			s := newTestProxy(t, Options{}, server.at)
			s.checked("redis primary", onDownReset)
			client := s.dial()
			defer client.Close()
			exchange(t, client, "before")
			s.SetMode(Suspended)
			if !s.OwnsConnections() || s.serving() {
				t.Errorf("owns its connections: %t, serves: %t", s.OwnsConnections(), s.serving())
			}
			s.SetMode(Serving)
			exchange(t, client, "after")
			s.SetMode(Suspended)
			end(s, server)
			awaitReset(t, client)
		})
	}
}

// A move leaves the connections of survive to the successor, so the next term must inherit them.
func TestASuspensionAfterAFailedMoveOwnsNoConnections(t *testing.T) {
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	s.SetMode(Draining)
	if s.SetMode(Suspended); s.OwnsConnections() {
		t.Error("it owns the connections that it has left")
	}
	if s.SetMode(Serving); !s.OwnsConnections() {
		t.Error("it serves, and owns no connections")
	}
}

func TestAConnectBehindTheFenceBlamesNoServer(t *testing.T) {
	needNativeSockets(t)
	tier.NeedProgram(t, "nft")
	if !inOwnNetwork(t) {
		return
	}
	const fence = "table ip fence { chain input { type filter hook input priority 0; ip saddr 127.0.0.9 drop; }; }"
	if out, err := exec.Command("nft", fence).CombinedOutput(); err != nil {
		t.Fatalf("nft: %v: %s", err, out)
	}
	s := newTestProxy(t, Options{Virtual: []netip.Addr{netip.MustParseAddr("127.0.0.9")}}, startServer(t, "127.0.0.3:9000", echo))
	s.apply(state.SetLevel{Level: state.NewestLevel}, state.Set{Option: state.OptSurvive, Value: state.Bool(true)})
	s.set(state.OptTimeout, state.Int(600))
	client := s.dial()
	defer client.Close()
	eventually(t, "the connect has begun", func() bool { return s.Servers("")[0].Attempts == 1 })
	s.SetMode(Suspended)
	exchange(t, client, "hello")
	if got := s.Servers("")[0]; got.Attempts != 2 || got.Failures != 0 {
		t.Errorf("got %d attempts and %d failures, want 2 and 0", got.Attempts, got.Failures)
	}
}
