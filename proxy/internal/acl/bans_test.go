package acl

import (
	"math/rand/v2"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"pen/state"
)

// Nested bans are made, lifted and left to end, and are compared with a plain map.
func TestBansFollowAModel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		random, machine, model := rand.New(rand.NewPCG(1, 2)), state.New(), map[netip.Prefix]state.Time{}
		address := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}) }
		var lists *Lists
		for step := range 1000 {
			now := state.At(time.Now())
			prefix, _ := address(random.IntN(16)).Prefix(29 + random.IntN(4))
			model[prefix] = []state.Time{0, 0, now + 1000, now + 5000, now + 30_000}[random.IntN(5)]
			o := state.SetBan{Prefix: prefix, Until: model[prefix], Now: now}
			if r := machine.Apply(state.Command{Ops: []state.Op{state.SetLevel{Level: 5}, o}}); r.Err != nil {
				t.Fatal(r.Err)
			}
			lists = lists.Compile(machine.View(), nil)
			time.Sleep(time.Duration(random.IntN(3)) * time.Second)
			for n := range 17 {
				want := false
				for p, until := range model {
					want = want || p.Contains(address(n)) && time.Now().Before(until.Time())
				}
				if got := lists.Bans.Has(netip.AddrFrom16(address(n).As16())); got != want {
					t.Fatalf("step %d: %v is banned: %t, want %t", step, address(n), got, want)
				}
			}
		}
	})
}
