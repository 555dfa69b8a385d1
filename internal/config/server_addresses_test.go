package config

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"pen/state"
)

func addressList(text string) (all []netip.Addr) {
	for a := range strings.FieldsSeq(text) {
		all = append(all, netip.MustParseAddr(a))
	}
	return all
}

var machineN1 = &Machine{
	HostNames: []string{"n1", "n1.example.com", "localhost"},
	Addresses: func() []netip.Addr { return addressList("127.0.0.1 10.9.0.1 10.8.0.1 2001:db8::1") },
}

// planOnN1 plans lines that are separated by " / " on machineN1, where every name has the addresses in answer.
func planOnN1(t *testing.T, p Planner, lines, answer string) (*Plan, error) {
	t.Helper()
	statements, err := ParseReader("pen.conf", strings.NewReader(strings.ReplaceAll(lines, " / ", "\n")))
	if err != nil {
		t.Fatal(err)
	}
	p.Local.Machine = machineN1
	p.Resolve = func(context.Context, string) ([]netip.Addr, error) { return addressList(answer), nil }
	return p.Plan(t.Context(), statements)
}

const clusterOfN1 = "cluster pen / peers 10.9.0.2 10.9.0.1 10.9.0.3 / vip 10.9.0.10/24 / "

func TestWhichAddressOfItsNameAServerGets(t *testing.T) {
	for _, c := range []struct{ lines, answer, want string }{
		{"listen 80 / server a www:80", "127.0.0.1", "127.0.0.1:80 is pen's own listener 80"},
		{"listen 80 / server a www:81", "0.0.0.0", "0.0.0.0 is no address that a server can have"},
		{"listen 80 / server a www:80", "10.8.0.1", "10.8.0.1:80 is pen's own listener 80"},
		{"listen 80 / server a www:80", "10.8.0.1 10.0.0.7", "10.0.0.7"},
		{"listen 80 / server a www:81", "10.8.0.1", "10.8.0.1"},
		{"listen 10.9.0.1:80 / server a www:80", "10.8.0.1", "10.8.0.1"},
		{"listen :::80 / server a www:80", "2001:db8::1", "is pen's own listener"},
		{"listen 0.0.0.0:80 / server a www:80", "2001:db8::1", "2001:db8::1"},
		{"listen 80 / server a www:91 / service b / listen 90-92", "10.8.0.1", "is pen's own listener"},
		{"listen 80 / server a www:53 / service b / listen 53 / protocol udp", "10.8.0.1", "10.8.0.1"},
		{"control 9000 / listen 80 / server a www:9000", "127.0.0.1", "is pen's own control port"},
		{"metrics *:9100 / listen 80 / server a www:9100", "10.8.0.1", "is pen's own port for metrics"},
		{"dsr_if eth0 / listen 10.0.0.80:80 / server a www:0", "10.0.0.80", "the address that clients talk to"},
		{clusterOfN1 + "listen 80 / server a www:80", "10.9.0.10", "is pen's own listener"},
		{clusterOfN1 + "listen 80 / server a www:80", "10.9.0.1", "10.9.0.1"},
		{clusterOfN1 + "listen 0.0.0.0:80 / server a www:80", "10.9.0.3", "is pen's own listener"},

		{clusterOfN1 + "listen 80 / server a n1:81", "127.0.1.1", "10.9.0.1"},
		{clusterOfN1 + "listen 80 / server a N1.example.com.:81", "::1 127.0.0.1", "10.9.0.1"},
		{clusterOfN1 + "listen 80 / server a n1:81", "127.0.1.1 10.8.0.1", "10.8.0.1"},
		{clusterOfN1 + "listen 80 / server a localhost:81", "127.0.0.1", "127.0.0.1"},
		{clusterOfN1 + "listen 80 / server a sidecar:81", "127.0.0.2", "127.0.0.2"},
		{"listen 80 / server a n1:81", "127.0.1.1", "127.0.1.1"},
	} {
		plan, err := planOnN1(t, Planner{}, c.lines, c.answer)
		got := fmt.Sprint(err)
		if err == nil {
			got = plan.View.Services[0].Servers[0].IP.String()
		}
		if _, notAddress := netip.ParseAddr(c.want); !strings.Contains(got, c.want) || (err == nil) != (notAddress == nil) {
			t.Errorf("%s with the answer %s: got %s, want %s", c.lines, c.answer, got, c.want)
		}
	}
}

func TestAWildcardRecordStopsNoStartAndNoChange(t *testing.T) {
	const lines = "listen 80 / server a www:80"
	plan, err := planOnN1(t, Planner{AllowUnresolved: true}, lines, "127.0.0.1")
	if err != nil || plan.View.Services[0].Servers[0].HasIP() || len(plan.Unresolved) != 1 {
		t.Fatalf("a start: got %+v, %v, want a server without an address", plan, err)
	}
	before, err := planOnN1(t, Planner{}, lines, "10.0.0.7")
	if err != nil {
		t.Fatal(err)
	}
	plan, err = planOnN1(t, Planner{InForce: before.View}, lines, "127.0.0.1")
	if err != nil || len(plan.Unresolved) != 1 || plan.Unresolved[0].Last.String() != "10.0.0.7" {
		t.Errorf("a change: got %+v, %v, want the last address", plan, err)
	}
}

func TestANodesOwnNameKeepsTheAddressThatAnotherNodeFound(t *testing.T) {
	plan, err := planOnN1(t, Planner{}, clusterOfN1+"listen 80 / source n1 / server a n1:81", "127.0.1.1")
	if err != nil {
		t.Fatal(err)
	}
	for ip, want := range map[string]bool{"10.8.0.1": true, "10.9.0.1": true, "127.0.1.1": false, "10.0.0.7": false} {
		if got := plan.Lists(state.DefaultService, state.Address{Host: "n1", IP: netip.MustParseAddr(ip)}); got != want {
			t.Errorf("%s: got %v, want %v", ip, got, want)
		}
	}
	if got := plan.View.Services[0].Source.String(); got != "127.0.1.1" {
		t.Errorf("the source is %s, but only servers get another address", got)
	}
}
