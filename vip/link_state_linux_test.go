package vip

import "testing"

func TestADormantInterfaceIsDown(t *testing.T) {
	a := newLab(t).host(11)
	a.startSteady("10.9.0.100/24")
	for _, state := range []string{"dormant", "up"} {
		a.run("ip", "link", "set", "eth0", "mode", "dormant")
		eventually(t, "the interface "+state, func() (ok bool) {
			a.run("ip", "link", "set", "eth0", "state", state) // ignored until the kernel has noticed the carrier
			a.inside(func() { ok = (LinkUp("eth0") == nil) == (state == "up") })
			return ok
		})
		a.until(state, func(s State) bool { return s.Carrier == (state == "up") })
	}
}
