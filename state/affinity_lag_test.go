package state

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
)

func TestReplicasRetainAndEvictTheSameClients(t *testing.T) {
	for _, level := range []Level{5, 6} {
		r, straight, restarted, retained := rand.New(rand.NewPCG(1, 2)), New(), New(), false
		c := Command{Time: 1e9, Ops: []Op{SetLevel{level}, SetServer{Index: 1}, Set{"", OptClientsMax, Int(8)}, Set{"", OptTracking, Int(60)}}}
		for range 300 {
			straight.Apply(c)
			restarted.Apply(c)
			restarted = restored(t, saved(t, restarted))
			equal(t, restarted, straight)
			s := straight.View().Service("")
			want := len(slices.Collect(s.clients.All()))
			if a, b := s.clients.Known(), restarted.View().Service("").clients.Known(); a != want || b != want {
				t.Fatalf("%d clients are known, and %d after a restart; want %d", a, b, want)
			}
			retained = retained || s.clients.Len() > want
			v := Visit{Client: netip.AddrFrom4([4]byte{10, 0, 0, byte(r.IntN(12))}), Server: []int{1, KeepServer}[r.IntN(2)]}
			c = Command{Time: c.Time + Time(r.IntN(1000<<r.IntN(11))), Ops: []Op{Visits{s.ID, []Visit{v}}}}
		}
		if retained != (level == 6) {
			t.Errorf("level %d: expired clients were retained: %t", level, retained)
		}
	}
}
