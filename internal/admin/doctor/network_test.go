package doctor

import "testing"

func TestADefaultRouteOfAnotherTableLeadsBeyondTheSubnets(t *testing.T) {
	const (
		subnet = "eth0 0000000A 00000000 0001 0 0 0 00FFFFFF 0 0 0\n"
		routed = "eth0 007100CB 0100000A 0003 0 0 0 00FFFFFF 0 0 0\n"
	)
	for _, c := range []struct {
		name, mainTable string
		inVRF, want     bool
	}{
		{"only the subnet", subnet, false, false},
		{"a route through a router", subnet + routed, false, true},
		{"a default route in a VRF", subnet, true, true},
	} {
		m := kernel(t, map[string]string{"net/route": c.mainTable})
		m.routing = &Routing{LacksDefaultRoute: func(ipv6 bool) bool { return ipv6 || !c.inVRF }}
		got, err := m.hasRouteBeyondSubnets()
		if got != c.want || err != nil {
			t.Errorf("%s: got %t, %v, want %t", c.name, got, err, c.want)
		}
	}
}
