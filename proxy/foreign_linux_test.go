package proxy

import (
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"pen/state"
)

// holderAndDraining returns two nodes with the same settings. The second has two clients from
// 127.0.0.1 on server 0, and the first counts them.
func holderAndDraining(t *testing.T, ops ...state.Op) (holder, draining *testProxy, clients []duplex) {
	server := startServer(t, loopback, echo)
	holder, draining = newUnstartedProxy(t, Options{}, 0, server), newUnstartedProxy(t, Options{}, 0, server)
	for _, s := range []*testProxy{holder, draining} {
		s.apply(append([]state.Op{state.SetLevel{Level: state.NewestLevel}}, ops...)...)
		s.start()
	}
	for range 2 {
		clients = append(clients, draining.dial())
		exchange(t, clients[len(clients)-1], "hello")
	}
	draining.SetMode(Draining)
	holder.count(draining)
	return holder, draining, clients
}

func (s *testProxy) count(other *testProxy) {
	s.t.Helper()
	if err := s.SetForeign("other", other.Usage()); err != nil {
		s.t.Fatal(err)
	}
}

func TestForeignConnectionsFillAServer(t *testing.T) {
	holder, draining, clients := holderAndDraining(t, state.Set{Option: state.OptQueue, Value: state.Int(5)},
		state.SetServer{Fields: state.FieldSoft, Server: state.Server{Soft: 2}})
	holder.count(draining) // again, which changes nothing
	st, v := holder.Stats(""), holder.Servers("")[0]
	if got := fmt.Sprint(st.Used, st.Foreign, v.Conns, v.Foreign, holder.ConnsLeft(), string(holder.Usage())); got != "2 2 2 2 0{}" {
		t.Errorf("used, foreign, the server's, foreign, own, usage = %s", got)
	}
	c := holder.dial()
	eventually(t, "the client is queued", func() bool { return holder.Stats("").Queued == 1 })
	clients[0].Close()
	eventually(t, "one is left", func() bool { return draining.ConnsLeft() == 1 })
	holder.count(draining)
	exchange(t, c, "my turn")
	c.Close()
	holder.SetForeign("other", nil)
	eventually(t, "the client has gone", func() bool { return holder.engine.conns.Load() == 0 })
	holder.spotless()
}

func TestForeignConnectionsFillAService(t *testing.T) {
	holder, _, _ := holderAndDraining(t)
	holder.leave(2)
	holder.set(state.OptRoundRobin, state.Bool(true))
	c := holder.dial()
	eventually(t, "the client waits", func() bool { return holder.Stats("").Saturated == 1 })
	holder.SetForeign("other", nil)
	exchange(t, c, "my turn")
}

func TestForeignFlowsDoNotFillAService(t *testing.T) {
	s := newUDP(t, Options{}, 0, startUDPPeerServer(t, "127.0.0.3:0"))
	s.set(state.OptConnMax, state.Int(500))
	if err := s.SetForeign("other", []byte(`{"default":{"conns":500}}`)); err != nil {
		t.Fatal(err)
	}
	defer s.SetForeign("other", nil)
	s.call().seenAs()
	if st := s.Stats(""); st.Used != 501 || st.Foreign != 500 {
		t.Errorf("%d flows, %d of them foreign; want 501 and 500", st.Used, st.Foreign)
	}
}

func TestForeignConnectionsCountForTheirClient(t *testing.T) {
	holder, _, _ := holderAndDraining(t, state.Set{Option: state.OptClientConnMax, Value: state.Int(2)})
	at := holder.Address("")
	turnedAway(t, "127.0.0.1", at)
	exchange(t, dialFrom(t, "127.0.1.1", at), "another client")
	holder.set(state.OptClientPrefix, state.Text("24 64")) // a new table
	turnedAway(t, "127.0.0.3", at)
	holder.SetForeign("other", nil)
	exchange(t, holder.dial(), "first")
	exchange(t, holder.dial(), "second")
	turnedAway(t, "127.0.0.1", at)
}

func TestForeignConnectionsOfAReplacedServer(t *testing.T) {
	holder, _, _ := holderAndDraining(t)
	was := holder.frontend("").backend.Server(0).String()
	for _, step := range []struct {
		server string
		want   int
	}{{refusing(t), 0}, {was, 2}} {
		holder.server(0, step.server, nil)
		if got := holder.Servers("")[0].Conns; got != step.want {
			t.Errorf("%s has %d connections, want %d", step.server, got, step.want)
		}
	}
	if err := holder.SetForeign("other", []byte(`{"default":{"conns":-1}}`)); err == nil || holder.Stats("").Foreign != 2 {
		t.Errorf("got %v and %d connections, want an error and no change", err, holder.Stats("").Foreign)
	}
}

func TestUsageIsBounded(t *testing.T) {
	s := &serviceUsage{Conns: 1 << 20, Clients: map[netip.Addr]uint32{local4: 9}}
	for i := range 30_000 {
		s.Clients[netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})] = 1
		s.Servers = append(s.Servers, serverUsage{Index: i, Address: "[2001:db8::1]:443", Conns: uint32(1 + i/29_999)})
	}
	u, err := parseUsage(usage{"web": s}.encode())
	if err != nil {
		t.Fatal(err)
	}
	if got := u["web"]; got.Conns != 1<<20 || got.Clients[local4] != 9 || got.Servers[0].Index != 29_999 {
		t.Errorf("the largest counts are lost: %d, %d, %v", got.Conns, got.Clients[local4], got.Servers[0])
	}
}

func FuzzSetForeign(f *testing.F) {
	f.Add([]byte(`{"default":{"conns":3,"servers":[{"index":0,"address":"127.0.0.1:1","conns":2}],"clients":{"10.0.0.1":2,"::1":1}}}`))
	f.Add([]byte(`{"default":null}`))
	f.Add([]byte(`{"default":{"servers":[{"index":-9,"conns":4294967295}],"clients":{"":1}}}`))
	machine, s := state.New(), New(Options{})
	server := state.SetServer{Fields: state.FieldAddress | state.FieldPort}
	server.Server.Host, server.Server.IP, server.Server.Port = "127.0.0.1", netip.MustParseAddr("127.0.0.1"), 1
	ops := []state.Op{state.SetLevel{Level: state.NewestLevel}, state.Set{Option: state.OptClientConnMax, Value: state.Int(1)}, server}
	if err := errors.Join(machine.Apply(state.Command{Ops: ops}).Err, s.Configure(machine.View(), Local{})); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		s.SetForeign("other", b)
		front := s.frontend("")
		if front.conns.Load() < 0 || front.backend.Server(0).Conns() < 0 {
			t.Error("a count is negative")
		}
		s.SetForeign("other", nil)
		if front.conns.Load() != 0 || front.backend.Server(0).Conns() != 0 || front.previewLimits(netip.MustParseAddr("10.0.0.1")) != causeUnset {
			t.Error("something is still counted")
		}
	})
}

func TestForeignConnectionsCountAsUnprotected(t *testing.T) {
	s := newTestProxy(t, Options{})
	s.apply(state.SetLevel{Level: state.NewestLevel}, state.Set{Option: state.OptSurvive, Value: state.Bool(true)})
	for _, n := range []int{2, 0} {
		must(t, s.SetForeign("other", usage{state.DefaultService: {Conns: uint32(n)}}.encode()))
		if got := s.SurvivalStats("").Unprotected; got[reasonDraining] != n {
			t.Errorf("got %v, want %d draining", got, n)
		}
	}
}
