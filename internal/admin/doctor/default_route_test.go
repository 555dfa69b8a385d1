package doctor

import (
	"net/netip"
	"testing"

	"pen/internal/config"
	"pen/state"
)

func TestMissingDefaultRouteImpairsBesideANodeWithOne(t *testing.T) {
	sound, same := hasImpairments(`null`).answers, hasImpairments(`["no IPv6 default route"]`).answers
	for _, c := range []struct {
		name, vip string
		other     otherNode
		want      string
	}{
		{"the other has one", "fd00::10/64", otherNode{level: 5, answers: sound}, noDefaultRoute6},
		{"a drained holder has one", "fd00::10/64", otherNode{level: 5, answers: sound, ineligible: true, drainedHolder: true}, noDefaultRoute6},
		{"another family", "10.0.0.10/24", otherNode{level: 5, answers: sound}, ""},
		{"no node has one", "fd00::10/64", otherNode{level: 5, answers: same}, ""},
	} {
		var l config.Local
		l.VIPs = []config.VIP{{Prefix: netip.MustParsePrefix(c.vip)}}
		d := New(Config{
			Local: func() *config.Local { return &l }, View: func() *state.View { return nil }, Cluster: c.other,
			Routing: &Routing{LacksDefaultRoute: func(ipv6 bool) bool { return ipv6 }},
		})
		if err := d.recheck(); err != nil {
			t.Fatal(err)
		}
		if got := d.impairment(t.Context(), askImpairments); got != c.want || len(d.Findings()) > 0 {
			t.Errorf("%s: got %q and findings %v, want %q and none", c.name, got, d.Findings(), c.want)
		}
	}
}
