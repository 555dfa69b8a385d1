package backend

import (
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"pen/proxy/internal/affinity"
	"pen/proxy/internal/localports"
	"pen/state"
)

// BenchmarkScale is all that a known client's connection does in this package, on every processor at
// once. A "recent" client is only looked up, and the visit of a "returning" one is recorded. "apart"
// is the control: each processor has its own service. Compare -cpu 1,2, and see -mutexprofile.
func BenchmarkScale(b *testing.B) {
	const clients = 10_000
	at := time.Now()
	ports := new(localports.Ports).Current(at)
	for _, c := range []struct {
		name     string
		later    state.Time
		separate bool
	}{{"recent", 0, false}, {"returning", 5000, false}, {"apart", 0, true}} {
		b.Run(c.name, func(b *testing.B) {
			var worlds []*world
			for len(worlds) == 0 || c.separate && len(worlds) < runtime.GOMAXPROCS(0) {
				w := newWorld(b, 3)
				w.set(state.OptClientsMax, state.Int(clients))
				for i := range clients {
					w.affinity.SetServer(clientN(i), i%3, affinity.ByTurn, w.now)
				}
				w.affinity.Flush(b.Context())
				worlds = append(worlds, w)
			}
			var started atomic.Int64
			b.ResetTimer()
			b.RunParallel(func(pb *testing.PB) {
				n := int(started.Add(1))
				for w, i := worlds[n%len(worlds)], 1000*n; pb.Next(); {
					i = (i + 7919) % clients
					client, now := clientN(i), w.now+c.later
					sel := w.Select(client, 1, now)
					v, _ := w.NextNow(&sel, client, now)
					v.FromLocalPort(ports, at, func(uint16) bool { return false })
					w.Connecting(&sel, v, client, now)
					w.Connected(v, now)
					v.CountTraffic(100, 1000)
					w.CountTraffic(&sel, client, 1000, 100)
					w.Release(v)
				}
			})
		})
	}
}
