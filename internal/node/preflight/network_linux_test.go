package preflight

import (
	"cmp"
	"net/netip"
	"strings"
	"testing"

	"pen/internal/config"
)

func TestAPairWithTwoNetworksIsRefused(t *testing.T) {
	const (
		inside  = "peers 10.0.1.1 10.0.1.2\n"
		outside = "peers 10.0.0.1 10.0.0.2\n"
		vip     = "vip 10.0.0.10/24\n"
		server  = "listen 80\nserver a 10.0.1.21:80\n"
		both    = "vip 10.0.1.10/24\n" + vip + "listen 80\nserver a 10.0.0.21:80\n"
		note    = "keeps 10.0.0.10 on eth0: the pair does not fail over"
	)
	linkTo := func(a netip.Addr) string { return [...]string{"eth0", "eth1", "eth2"}[a.As4()[2]] }
	for _, c := range []struct{ name, file, want string }{
		{"peers and servers inside", inside + vip + server, note},
		{"an address on each side", inside + "vip 10.0.1.10/24\n" + vip + server, note},
		{"an address on each side, servers outside", inside + both, "loses the other node and its address there, but " + note},
		{"the same with peers outside", outside + both, ""},
		{"the same with the gateway inside", inside + "gateway 10.0.1.254\n" + both, ""},
		{"the same with a gateway on each side", inside + "gateway 10.0.1.254 10.0.0.254\n" + both, note},
		{"the same without a gateway", inside + "gateway none\n" + both, note},
		{"peers outside, the gateway inside", outside + "gateway 10.0.1.254\n" + both, "keeps 10.0.1.10 on eth1"},
		{"another link is tracked", inside + vip + "track link eth0\n" + server, "use `track link eth1`, but never track a direct cable"},
		{"the link does not release", inside + vip + "track link eth1\ntrack_all_down serve\n" + server, "with `track_all_down release`"},
		{"the link is tracked", inside + vip + "track link eth1\n" + server, ""},
		{"peers outside", outside + vip + server, ""},
		{"one network", inside + "vip 10.0.1.10/24\n" + server, ""},
		{"a direct cable", "peers 10.0.2.1 10.0.2.2\n" + vip + server, ""},
		{"a direct cable to a server on the other node", inside + vip + "listen 80\nserver a 10.0.1.2:81\n", ""},
		{"a witness", "peers 10.0.1.1 10.0.1.2 10.0.1.3:witness\n" + vip + server, ""},
	} {
		statements, err := config.ParseReader("pen.conf", strings.NewReader("cluster a\n"+c.file))
		if err != nil {
			t.Fatal(err)
		}
		plan, err := config.Planner{}.Plan(t.Context(), statements)
		if err != nil {
			t.Fatal(err)
		}
		var gatewayLinks []string
		for word := range strings.FieldsSeq(cmp.Or(plan.Local.Gateway, "10.0.0.254")) {
			if gateway, err := netip.ParseAddr(word); err == nil {
				gatewayLinks = append(gatewayLinks, linkTo(gateway))
			}
		}
		got := ""
		if err := checkPair(&plan.Local, plan.View, network{gatewayLinks, linkTo, linkTo}); err != nil {
			got = err.Error()
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// The kernel gives packets for 127.0.0.2 the source 127.0.0.1, as it does for a neighbour on any subnet.
func TestLinkTowardsGoesByTheSourceAddress(t *testing.T) {
	own, neighbour := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")
	all := links{{"eth0", netip.MustParsePrefix("127.0.0.9/8")}, {"eth1", netip.PrefixFrom(own, 8)}}
	if got := all.towards(neighbour); got != "eth1" {
		t.Errorf("a neighbour: got %q, want eth1", got)
	}
	if got := all.towards(own); got != "" {
		t.Errorf("this machine: got %q, want none", got)
	}
}
