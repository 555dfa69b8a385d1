package backend

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"pen/state"
)

// TestWhatAClientWouldGetIsWhatItGets: the answer to a question is what the next connection
// shows, and asking changes nothing.
func TestWhatAClientWouldGetIsWhatItGets(t *testing.T) {
	for _, c := range []struct {
		name   string
		set    func(*world)
		client string
		want   string // the server, and why
	}{
		{"by turn", func(*world) {}, "10.0.0.1", "B roundrobin"},
		{"known", func(w *world) { w.connect("10.0.0.9"); w.connect("10.0.0.1") }, "10.0.0.1", "C known"},
		{"its server is out", func(w *world) {
			w.connect("10.0.0.1")
			w.apply(state.SetLevel{Level: 3}, state.SetServer{Index: 1, Fields: state.FieldOutUntil, Server: state.Server{OutUntil: state.Forever}})
		}, "10.0.0.1", "C failover"},
		{"its server is full", func(w *world) { w.limits(1, 1, 1); w.connect("10.0.0.1") }, "10.0.0.1", "C failover"},
		{"hash", func(w *world) { w.set(state.OptHash, state.Int(int(state.HashCompat))) }, "10.0.0.1", "C hash"},
		{"weight", func(w *world) {
			w.server(2, func(srv *state.Server) { srv.Weight = 1 }, state.FieldWeight)
			w.set(state.OptWeight, state.Bool(true))
		}, "10.0.0.1", "C weight"},
		{"prio", func(w *world) { w.set(state.OptPrio, state.Bool(true)) }, "10.0.0.1", "A prio"},
		{"denied", func(w *world) { w.deny(0, "10.0.0.1") }, "10.0.0.1", "none denied"},
		{"abuse", func(w *world) {
			w.deny(1, "10.0.0.1")
			w.set(state.OptClientACL, state.Int(1))
			w.special(state.Abuse)
		}, "10.0.0.1", "abuse abuse"},
		{"all are full", func(w *world) {
			for i := range 3 {
				w.limits(i, 1, 1)
				w.connect(fmt.Sprintf("10.0.1.%d", i))
			}
		}, "10.0.0.1", "none none"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 3)
			c.set(w)
			client := netip.MustParseAddr(c.client)
			for range 2 {
				known := w.affinity.ServerOf(client, w.now)
				next, why := w.Preview(client, known, w.now)
				if got := serverName(next) + " " + why.String(); got != c.want {
					t.Fatalf("got %s, want %s", got, c.want)
				}
			}
			next, _ := w.Preview(client, w.affinity.ServerOf(client, w.now), w.now)
			got := state.None
			if _, v := w.connect(c.client); v != nil {
				got = v.index
			}
			if got != next {
				t.Errorf("it got %s, and would get %s", serverName(got), serverName(next))
			}
		})
	}
}

// TestSinceWhenAClientHasItsServer: through the overlay into the table, and by a failover.
func TestSinceWhenAClientHasItsServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		w.now = present()
		client := netip.MustParseAddr("10.0.0.1")
		first := w.now / 1000
		check := func(when, want string) {
			t.Helper()
			c, known := w.affinity.Find(client, w.now)
			if got := fmt.Sprintf("%v %s %v +%d", known, serverName(c.Server), c.Choice.Reason, state.Time(c.Choice.At)-first); got != want {
				t.Errorf("%s: got %s, want %s", when, got, want)
			}
		}
		if _, known := w.affinity.Find(client, w.now); known {
			t.Error("known before it came")
		}
		w.connect("10.0.0.1")
		check("at once", "true B roundrobin +0")
		w.affinity.Flush(t.Context())
		check("in the table", "true B roundrobin +0")
		time.Sleep(10 * time.Second)
		w.now = present()
		w.connect("10.0.0.1")
		check("again", "true B roundrobin +0")
		w.affinity.Flush(t.Context())
		w.down[1] = true
		w.connect("10.0.0.1")
		check("after a failure", "true C failover +10")
		w.affinity.Flush(t.Context())
		check("and in the table", "true C failover +10")
		w.set(state.OptTracking, state.Int(60))
		w.now += 61_000
		if _, known := w.affinity.Find(client, w.now); known {
			t.Error("known although its time is over")
		}
	})
}

// TestTheLogNamesServers: those that have a name, as it is now.
func TestTheLogNamesServers(t *testing.T) {
	w := newWorld(t, 2)
	w.apply(state.SetLevel{Level: 3}, state.SetServer{Index: 1, Fields: state.FieldName, Server: state.Server{Name: "web2"}})
	cfg := w.config.Load()
	for i, want := range []string{"=[server=0 backend=10.0.1.10:80]", "=[server=1 server_name=web2 backend=10.0.1.11:80]"} {
		if got := cfg.slots[i].server.Attrs().String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
