package cluster

import (
	"math/rand/v2"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pen/state"
	"pen/test/lib/racedetector"
)

const stateHour = state.Time(time.Hour / time.Millisecond)

func appAt(host int) state.Address {
	return state.Address{Host: "app.test", IP: netip.AddrFrom4([4]byte{10, 0, 0, byte(host)})}
}

func setApp(slot, host int) state.Op {
	return state.SetServer{Index: slot, Fields: state.FieldAddress, Server: state.Server{Address: appAt(host)}}
}

func rotationOf(v *state.View, key byte) state.Op {
	o := state.RotateTickets{Key: [32]byte{key}}
	if keys := v.Tickets(); len(keys) > 0 {
		o.Was = keys[0].Since
	}
	return o
}

// A node finds host 3 and makes the keys 1 to 3 in the hours 11 to 13, while the others commit host 2
// and key 9.
func TestObservationsOutlastTheReturnOfAQuorum(t *testing.T) {
	for name, tt := range map[string]struct {
		othersAt, returnsAt state.Time
		host                int
		keys                []byte
	}{
		"the others were earlier": {10, 20, 3, []byte{3, 2, 1, 9}},
		"the others were later":   {15, 20, 2, []byte{3, 2, 1, 9}},
		"after a week":            {160, 170, 2, []byte{9}},
	} {
		t.Run(name, func(t *testing.T) {
			racedetector.BubbleOrSkip(t, func(t *testing.T) {
				c, epoch := newTestCluster(t, 3), state.At(time.Now())
				for i := range 3 {
					c.start(i)
				}
				await(t, "three members", time.Minute, c.members(3))
				commit := func(hour state.Time, ops ...state.Op) {
					t.Helper()
					must(t, c.nodes[c.holder()].proposer(t.Context())(state.Command{Time: epoch + hour*stateHour, Ops: ops}))
				}
				commit(1, state.SetLevel{Level: state.NewestLevel}, state.SetSeed{Seed: []byte("seed")}, setApp(0, 1))
				time.Sleep(time.Second)
				c.kill(1)
				c.kill(2)
				time.Sleep(5 * time.Second)
				keep := func(hour state.Time, o state.Op) {
					must(t, c.nodes[0].Fallback.Keep(state.Command{Time: epoch + hour*stateHour, Ops: []state.Op{o}}))
				}
				keep(11, state.UpdateServerIP{Was: appAt(1), To: appAt(3).IP})
				for i := range byte(3) {
					keep(11+state.Time(i), rotationOf(c.nodes[0].View(), 1+i))
				}
				c.kill(0)
				c.start(1)
				c.start(2)
				commit(tt.othersAt, state.UpdateServerIP{Was: appAt(1), To: appAt(2).IP}, state.RotateTickets{Key: [32]byte{9}})
				commit(tt.returnsAt)
				back := c.start(0)
				await(t, "all are proposed", time.Minute, func() bool { return back.Fallback.Forced() == 0 })
				time.Sleep(time.Second)
				for i, n := range c.nodes {
					var keys []byte
					for _, k := range n.View().Tickets() {
						keys = append(keys, k.Key[0])
					}
					if got := n.View().Service("").Servers[0].Address; got != appAt(tt.host) || !cmp.Equal(keys, tt.keys) {
						t.Errorf("node %d has %v and the keys %v, want %v and %v", i, got.IP, keys, appAt(tt.host).IP, tt.keys)
					}
				}
			})
		})
	}
}

func TestMergingChangesNoSettings(t *testing.T) {
	base, err := state.New().View().Preview(state.Command{Ops: []state.Op{
		state.SetLevel{Level: state.NewestLevel},
		setApp(0, 1), setApp(1, 1),
		state.SetDiscovery{Name: "app.test", Port: 80, First: 2, Last: 3},
	}})
	must(t, err)
	settings := func(v *state.View) (all []any) {
		for _, s := range v.Service("").Servers {
			all = append(all, s.IP.String(), s.Weight)
		}
		return append(all, v.Certificates(), v.Tickets())
	}
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		addressesAt := state.Time(r.IntN(2)) * 1000 * stateHour // with and without refresh
		var merged []state.Command
		want := base
		for step := range byte(40) {
			c := state.Command{Time: want.Time + stateHour}
			c.Ops = []state.Op{drawChange(r, want, step)}
			c = withRequestID(c)
			want, err = want.Preview(c)
			must(t, err)
			if IsObservation(c) {
				merged = withObservation(base, addressesAt, merged, c)
			} else {
				merged = append(merged, c)
			}
			if got := settings(previewForced(base, addressesAt, merged)); !reflect.DeepEqual(got, settings(want)) {
				t.Fatalf("seed %d, step %d, %v (-unmerged +merged):\n%s", seed, step, c.Ops[1], cmp.Diff(settings(want), got))
			}
		}
	}
}

// drawChange returns an observation that follows from v or, rarely, an operator's change.
func drawChange(r *rand.Rand, v *state.View, step byte) state.Op {
	slot, host := r.IntN(2), 1+r.IntN(4)
	switch n := r.IntN(26); {
	case n == 0:
		return setApp(slot, host)
	case n == 1:
		return state.SetServer{Index: slot, Fields: state.FieldWeight, Server: state.Server{Weight: host}}
	case n%4 == 0:
		return state.UpdateServerIP{Index: slot, Was: v.Service("").Servers[slot].Address, To: appAt(host).IP}
	case n%4 == 1:
		return state.SetTarget{Discovery: "app.test", Slot: 2 + slot, Address: appAt(host), Port: 80, Since: v.Time, Gone: host == 1}
	case n%4 == 2:
		return rotationOf(v, step)
	}
	old := v.Certificate([]string{"a.test", "b.test"}[slot])
	next := state.Certificate{Name: old.Name} // removes it
	if host > 1 {
		next.Version, next.Failures = old.Version+1, int(step)
	}
	return state.PutCertificate{Was: old.Version, Certificate: next}
}
