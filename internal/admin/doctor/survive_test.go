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
		{"", vip.InterfaceReport{Name: "eth0", Attached: true, LRO: []string{"eth0"}}, []string{"large receive offload is on for eth0"}},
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

func TestACardWithLROIsReportedOnceForAllItsVLANs(t *testing.T) {
	links := []vip.InterfaceReport{
		{Name: "bond0.7", Attached: true, LRO: []string{"eth1"}},
		{Name: "bond0.8", Attached: true, LRO: []string{"eth1"}},
	}
	got := what(kernelPathFindings(&config.Local{}, "", links))
	want := "large receive offload is on for eth1 > ethtool -K eth1 lro off, and in the network configuration"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
