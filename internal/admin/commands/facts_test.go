package commands

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/proxy"
	"pen/proxy/direct"
	"pen/state"
	"pen/state/standalone"
)

// looker is a node alone with a service of four servers, and so many known clients.
func looker(t testing.TB, clients int) *Handler {
	t.Helper()
	store, err := standalone.Open("", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ops := []state.Op{state.Set{Option: state.OptClientsMax, Value: state.Int(max(clients, 1000))}}
	for i := range 4 {
		address := state.Address{Host: "10.0.0.1", IP: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})}
		ops = append(ops, state.SetServer{Index: i, Fields: state.FieldAddress | state.FieldPort, Server: state.Server{Address: address, Port: 80}})
	}
	if r, err := store.Propose(t.Context(), state.Command{Ops: ops}); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	client := netip.AddrFrom4([4]byte{11, 0, 0, 0})
	for id := store.View().Services[0].ID; clients > 0; {
		visits := make([]state.Visit, min(clients, 10_000))
		for i := range visits {
			visits[i] = state.Visit{Client: client, Server: i % 4}
			client = client.Next()
		}
		clients -= len(visits)
		if r, err := store.Propose(t.Context(), state.Command{Time: 1000, Ops: []state.Op{state.Visits{Service: id, Clients: visits}}}); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	return New(Config{
		Daemon: alone{}, State: store, Clock: state.NewClock(func() state.Time { return 0 }), Log: slog.New(slog.DiscardHandler),
		Proxy: proxy.New(proxy.Options{}), Direct: direct.New(direct.Options{Log: slog.New(slog.DiscardHandler)}),
	})
}

// BenchmarkFacts is a look for all browsers. There is one each second.
func BenchmarkFacts(b *testing.B) {
	h := looker(b, 1_000_000)
	if n := h.Facts(b.Context()).Services[0].Clients; n != 1_000_000 {
		b.Fatalf("%d clients", n)
	}
	for b.Loop() {
		if _, err := json.Marshal(h.Facts(context.Background())); err != nil {
			b.Fatal(err)
		}
	}
}

func TestProblems(t *testing.T) {
	up := facts.Condition{State: "up"}
	failed := facts.Condition{State: "failed", Seconds: 5, Why: "refused"}
	server := func(n int, c facts.Condition) facts.Server {
		return facts.Server{Number: n, Address: "10.0.0.1:80", Condition: c, Text: c.Text(time.Now())}
	}
	for _, tt := range []struct {
		name      string
		service   facts.Service
		emergency bool
		want      []facts.Problem
	}{
		{"all is well", facts.Service{State: "open", Usable: 1, Servers: []facts.Server{server(0, up)}}, false, []facts.Problem{}},
		{"one is wanted so", facts.Service{State: "open", Usable: 1, Servers: []facts.Server{server(0, up), server(1, facts.Condition{State: "drain"})}}, false, []facts.Problem{}},
		{
			"one has failed",
			facts.Service{State: "open", Usable: 1, Servers: []facts.Server{server(0, up), server(1, failed)}},
			false,
			[]facts.Problem{{Service: "web", Text: "server 1 (10.0.0.1:80) failed 5 s ago: connection refused"}},
		},
		{
			"all have",
			facts.Service{State: "open", Servers: []facts.Server{server(0, failed), server(1, failed)}},
			false,
			[]facts.Problem{{Severe: true, Service: "web", Text: "not served: none of 2 servers gets clients; server 0 (10.0.0.1:80) failed 5 s ago: connection refused"}},
		},
		{
			"the emergency server helps",
			facts.Service{State: "open", Servers: []facts.Server{server(0, failed)}},
			true,
			[]facts.Problem{{Service: "web", Text: "served by the emergency server alone; server 0 (10.0.0.1:80) failed 5 s ago: connection refused"}},
		},
		{
			"full",
			facts.Service{State: "full", Usable: 1, Connections: 5, Limit: 5, Waiting: 2, Servers: []facts.Server{server(0, up)}},
			false,
			[]facts.Problem{{Severe: true, Service: "web", Text: "full: 5 of 5 connections are taken, and 2 clients wait"}},
		},
	} {
		tt.service.Name = "web"
		tt.service.Text = servedText(&tt.service, tt.emergency)
		got := problems(&facts.Node{Services: []facts.Service{tt.service}}, nil)
		if len(got) != len(tt.want) || len(got) > 0 && got[0] != tt.want[0] {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
	many := facts.Service{Name: "web", State: "open", Usable: 1}
	for i := range 100 {
		many.Servers = append(many.Servers, server(i, failed))
	}
	got := problems(&facts.Node{Services: []facts.Service{many}}, nil)
	if len(got) != maxProblems+1 || got[maxProblems].Text != "and 80 more" {
		t.Errorf("%d problems, the last %+v", len(got), got[len(got)-1])
	}
}

func TestFactsOfACluster(t *testing.T) {
	s := three()
	s.dropStaleHolders()
	severe, other := s.problems()
	if len(severe) > 0 || len(other) > 0 {
		t.Errorf("healthy: %+v %+v", severe, other)
	}
	s.Members[2].Alive, s.Members[2].Heard = false, s.Now.Add(-7*time.Second)
	s.Quorum, s.LiveVoters = false, 1
	severe, other = s.problems()
	if len(severe) != 1 || !strings.Contains(severe[0].Text, "no quorum, 1 of 3 alive") {
		t.Errorf("without a quorum: %+v", severe)
	}
	if len(other) != 1 || other[0].Text != "node pen3 is silent for 7s" {
		t.Errorf("a node is silent: %+v", other)
	}
}
