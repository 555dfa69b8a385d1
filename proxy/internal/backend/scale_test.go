package backend

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"pen/proxy/internal/affinity"
	"pen/proxy/internal/localports"
	"pen/state"
)

// BenchmarkScale is all that a known client's connection does in this package, on every processor at
// once. A "recent" client is only looked up, and the visit of a "returning" one is recorded. Compare
// -cpu 1,2, and see -mutexprofile.
func BenchmarkScale(b *testing.B) {
	const clients = 50_000
	for _, c := range []struct {
		name  string
		later state.Time
	}{{"recent", 0}, {"returning", 5000}} {
		b.Run(c.name, func(b *testing.B) {
			w := newWorld(b, 3)
			w.set(state.OptClientsMax, state.Int(clients))
			for i := range clients {
				w.affinity.SetServer(clientN(i), i%3, affinity.ByTurn, w.now)
			}
			w.affinity.Flush(b.Context())
			at := time.Now()
			ports := new(localports.Ports).Current(at)
			connect := func(client netip.Addr, now state.Time) {
				sel := w.Select(client, 1, now)
				v, _ := w.NextNow(&sel, client, now)
				v.FromLocalPort(ports, at, func(uint16) bool { return false })
				w.Connecting(&sel, v, client, now)
				w.Connected(v, now)
				v.CountTraffic(100, 1000)
				w.CountTraffic(&sel, client, 1000, 100)
				w.Release(v)
			}
			var start atomic.Int64
			b.ResetTimer()
			b.RunParallel(func(pb *testing.PB) {
				for i := int(start.Add(1000)); pb.Next(); {
					i = (i + 7919) % clients
					connect(clientN(i), w.now+c.later)
				}
			})
		})
	}
}
