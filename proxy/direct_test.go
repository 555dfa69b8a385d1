package proxy

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"pen/proxy/direct"
	"pen/state"
)

// The forwarder numbers the emergency and the abuse server after the regular ones.
func TestDirectServersAreNumberedForTheForwarder(t *testing.T) {
	machine := state.New()
	server := func(i int, addr string) state.Op {
		ip := netip.MustParseAddr(addr)
		return state.SetServer{Index: i, Fields: state.FieldAddress, Server: state.Server{Address: state.Address{Host: addr, IP: ip}}}
	}
	denied, other := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	p := New(Options{})
	configured := func(ops ...state.Op) direct.Service {
		t.Helper()
		if err := errors.Join(machine.Apply(state.Command{Ops: ops}).Err, p.Configure(machine.View(), Local{})); err != nil {
			t.Fatal(err)
		}
		c := direct.Service{Name: state.DefaultService}
		if !p.DirectServers(&c) {
			t.Fatal("the service is not found")
		}
		return c
	}
	check := func(c direct.Service, client netip.Addr, reachable []int, want int) {
		t.Helper()
		choice, _ := c.Choose(func(i int) bool { return slices.Contains(reachable, i) })
		if got := choice.Server(client, 0); got != want {
			t.Errorf("%v with %v reachable: got %d, want %d", client, reachable, got, want)
		}
	}
	c := configured(server(0, "10.0.0.1"), server(state.Emergency, "10.0.0.2"),
		state.AppendACL{List: 1, Entry: state.ACLEntry{Addr: denied}}, state.Set{Option: state.OptClientACL, Value: state.Int(1)})
	if got, want := fmt.Sprint(c.Servers), "[10.0.0.1 10.0.0.2 invalid IP]"; got != want {
		t.Errorf("servers %s, want %s", got, want)
	}
	check(c, other, []int{0, 1}, 0)
	check(c, other, []int{1}, 1)
	check(c, other, nil, direct.NoServer)
	check(c, denied, []int{0, 1}, direct.Denied)
	check(configured(server(state.Abuse, "10.0.0.3")), denied, []int{0, 1, 2}, 2)
	if p.DirectServers(&direct.Service{Name: "none"}) {
		t.Error("a service that does not exist is found")
	}
}
