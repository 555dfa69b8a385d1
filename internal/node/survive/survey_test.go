package survive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"pen/cluster"
)

// machine N has the addresses 10.0.0.N, known to the cluster, and 10.0.1.N. Its containers are in
// 172.16.N.0/24. Only the first network has a virtual address.
type machine struct {
	n                  byte
	kernelErr, callErr error
}

func (*machine) Start()       {}
func (m *machine) Err() error { return m.kernelErr }

func (m *machine) Locate(hosts []netip.Addr) (own []netip.Prefix, behind []netip.Addr, _ error) {
	shared := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 1, m.n}), 24)
	containers := netip.PrefixFrom(netip.AddrFrom4([4]byte{172, 16, m.n, 0}), 24)
	for _, host := range hosts {
		if shared.Contains(host) || containers.Contains(host) {
			behind = append(behind, host)
		}
	}
	return []netip.Prefix{shared}, behind, nil
}

func TestSurvey(t *testing.T) {
	var machines []*machine
	var members []cluster.MemberStatus
	for n := range byte(3) {
		machines = append(machines, &machine{n: n})
		members = append(members, cluster.MemberStatus{
			ID: cluster.ID{n}, Self: n == 0, Alive: true, Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, n}), 1),
		})
	}
	var onNodes string
	var withheld bool
	s := NewSurvey(SurveyConfig{
		Kernel: machines[0], Locator: machines[0],
		Call: func(_ context.Context, peer cluster.ID, request []byte) ([]byte, error) {
			m := machines[peer[0]]
			if m.callErr != nil {
				return nil, m.callErr
			}
			return NewSurvey(SurveyConfig{Kernel: m, Locator: m}).Answer(cluster.ID{}, request)
		},
		SetOnNodes: func(all map[netip.Addr]bool, _ ...netip.Prefix) {
			onNodes = fmt.Sprint(slices.SortedFunc(maps.Keys(all), netip.Addr.Compare))
		},
		Withhold: func(on bool) { withheld = on },
	})
	s.Configure(Needs{Table: true, Kernel: true}, []netip.Addr{
		netip.MustParseAddr("10.0.1.50"), netip.MustParseAddr("172.16.2.7"), netip.MustParseAddr("192.0.2.1"),
	})
	stop := func(n int) { members[n].Alive, machines[n].callErr = false, cluster.ErrNotAlive }
	const all = "[10.0.0.0 10.0.0.1 10.0.0.2 10.0.1.0 10.0.1.1 10.0.1.2 172.16.2.7]"
	for _, step := range []struct {
		name     string
		do       func()
		withheld bool
		onNodes  string
	}{
		{"one standby has no kernel path", func() { machines[1].kernelErr = errors.New("no CAP_BPF") }, false, all},
		{"the other is drained", func() { members[2].Drained = true }, true, all},
		{"it is back, and starts its own", func() { members[2].Drained, machines[2].kernelErr = false, ErrStarting }, false, all},
		{"it stops", func() { stop(2) }, true, all},
		{"no standby is left", func() { stop(1) }, true, all},
		{"a node is removed", func() { members = members[:2] }, true, "[10.0.0.0 10.0.0.1 10.0.1.0 10.0.1.1]"},
	} {
		step.do()
		q, _ := s.question()
		s.askAll(t.Context(), members, q)
		s.conclude(members)
		if withheld != step.withheld || onNodes != step.onNodes {
			t.Errorf("%s: got withheld %v and %s, want %v and %s", step.name, withheld, onNodes, step.withheld, step.onNodes)
		}
	}
}

func TestOnlyContainerNetworksAreUnshared(t *testing.T) {
	addr, subnet := netip.MustParseAddr, netip.MustParsePrefix
	members := []cluster.MemberStatus{{Self: true, Addr: netip.MustParseAddrPort("10.1.0.1:1")}, {ID: cluster.ID{1}}}
	want := []netip.Prefix{subnet("172.17.0.1/16"), subnet("172.18.0.1/16")}
	s := &Survey{
		subnets: append([]netip.Prefix{subnet("10.1.0.1/24"), subnet("10.0.1.1/24")}, want...),
		answers: map[cluster.ID]answer{{1}: {Hosted: []netip.Addr{addr("10.0.1.2"), addr("172.17.0.1")}}},
	}
	if got := s.unshared(members); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
