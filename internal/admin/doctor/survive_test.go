package doctor

import (
	"slices"
	"testing"

	"pen/internal/config"
	"pen/vip"
)

func TestKernelPathFindings(t *testing.T) {
	for _, c := range []struct {
		unavailable string
		link        vip.InterfaceReport
		want        []string
	}{
		{"", vip.InterfaceReport{Name: "eth0", Attached: true}, nil},
		{"", vip.InterfaceReport{Name: "eth0", Attached: true, LRO: true}, []string{"large receive offload is on for eth0"}},
		{"no capability", vip.InterfaceReport{Name: "eth0"}, []string{"survive: no capability"}},
		{"not attached", vip.InterfaceReport{Name: "eth0", ForeignIngress: true}, []string{"eth0 has the ingress qdisc of another program"}},
	} {
		var got []string
		for _, f := range kernelPathFindings(&config.Local{}, c.unavailable, []vip.InterfaceReport{c.link}) {
			got = append(got, f.Text)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%q, %+v: got %q, want %q", c.unavailable, c.link, got, c.want)
		}
	}
}
