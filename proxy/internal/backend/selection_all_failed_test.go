package backend

import (
	"net/netip"
	"testing"
	"time"

	"pen/state"
)

// A client may find all servers marked, and the marks be cleared before that client has come to the
// last resort. The servers need never have failed here.
func TestMarksThatAreClearedDuringASelection(t *testing.T) {
	for name, clearMarks := range map[string]func(*checked){
		"by the retrier": func(w *checked) { w.goes(retryInterval) },
		"long ago":       func(w *checked) { w.goes(time.Minute) },
		"by another node": func(w *checked) {
			for i, srv := range w.machine.View().Service("").Servers {
				w.apply(state.ClearFailed{Index: i, Was: srv.Address, Port: srv.Port, FailedAt: srv.FailedAt})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			checking(t, 3, func(w *checked) {
				client := netip.MustParseAddr("10.0.0.1")
				w.marksOfAnother(0, 1, 2)
				sel := w.Select(client, 4711, w.now)
				clearMarks(w)
				if w.mark(0) != 0 {
					t.Fatal("the mark was not cleared")
				}
				if _, ok := w.NextNow(&sel, client, w.now); !ok {
					t.Error("no server, although all are back")
				}
			})
		})
	}
}

// Weight 0 is no failure: such a server is not the last resort, even just after it has recovered.
func TestAServerOfWeightZeroIsNoLastResort(t *testing.T) {
	checking(t, 2, func(w *checked) {
		w.set(state.OptWeight, state.Bool(true))
		w.server(1, func(srv *state.Server) { srv.Weight = 1 }, state.FieldWeight)
		w.fails(true, 1)
		w.marksOfAnother(0, 1)
		w.goes(retryInterval)
		if got, v := w.connect("10.0.0.1"); v != nil {
			t.Errorf("the client got %q, want no server", got)
		}
	})
}

// A connect may hang for longer than another server takes to come back.
func TestAServerThatComesBackDuringAConnect(t *testing.T) {
	for name, c := range map[string]struct {
		prepare     func(*checked)
		first, then string
	}{
		"behind one of weight 0": {func(w *checked) {
			w.set(state.OptWeight, state.Bool(true))
			w.server(1, func(srv *state.Server) { srv.Weight = 1 }, state.FieldWeight)
			w.special(state.Emergency)
			w.marksOfAnother(1)
		}, "emergency", "B"},
		"behind one that is full": {func(w *checked) {
			w.set(state.OptRoundRobin, state.Bool(false))
			w.limits(0, 1, 1)
			w.holds("10.0.0.7", "B")
			w.holds("10.0.0.8", "C")
			w.holds("10.0.0.9", "A")
			w.marksOfAnother(1)
		}, "C", "B"},
	} {
		t.Run(name, func(t *testing.T) {
			checking(t, 3, func(w *checked) {
				c.prepare(w)
				client := netip.MustParseAddr("10.0.0.1")
				sel := w.Select(client, 4711, w.now)
				if sel.index != state.None {
					sel.index = 0 // so that the round passes all servers
				}
				for _, want := range []string{c.first, c.then} {
					tg, ok := w.NextNow(&sel, client, w.now)
					if !ok || serverName(tg.index) != want {
						t.Fatalf("got server %d (found: %v), want %s", sel.index, ok, want)
					}
					w.Connecting(&sel, tg, client, w.now)
					w.goes(2 * retryInterval)
					w.Failed(tg, errRefused, w.now)
				}
			})
		})
	}
}

func TestADeniedClientHasNoLastResort(t *testing.T) {
	checking(t, 2, func(w *checked) {
		client := netip.MustParseAddr("10.0.0.1")
		w.special(state.Abuse)
		w.deny(1, client.String())
		w.set(state.OptClientACL, state.Int(1))
		w.marksOfAnother(0, 1)
		sel := w.Select(client, 4711, w.now)
		tg, ok := w.NextNow(&sel, client, w.now)
		if !ok || tg.index != state.Abuse {
			t.Fatalf("got server %d, want the abuse server", sel.index)
		}
		w.NoLocalPort(&sel, tg, errRefused)
		if tg, ok := w.NextNow(&sel, client, w.now); ok {
			t.Errorf("without a port for the abuse server, a denied client got %s", serverName(tg.index))
		}
	})
}
