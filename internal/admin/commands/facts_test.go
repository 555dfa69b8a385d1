package commands

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"testing"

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
