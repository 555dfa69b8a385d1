package daemon

import (
	"net/netip"

	"pen/state"
)

// controlACLPermits reports whether control_acl lets a connect to the control, metrics and web ports.
// Another machine needs a matching permit entry. A list that admits unlisted clients, such as a block
// list or one that has been emptied in order to be refilled, admits only loopback by that rule.
func (d *daemon) controlACLPermits(a netip.Addr) bool {
	v := d.state.View()
	if a.IsLoopback() {
		return v.Permits(v.Global.ControlACL, a, d.proxy.Country)
	}
	list := v.List(v.Global.ControlACL)
	if list == nil {
		return false
	}
	entry, permit := list.Decide(a, d.proxy.Country)
	return permit && entry >= 0
}

// controlACLRestricts reports whether the list that control_acl names can deny anybody. A named
// list that does not exist denies everybody.
func controlACLRestricts(v *state.View) bool {
	list := v.List(v.Global.ControlACL)
	return list == nil || len(list.Entries) > 0
}
