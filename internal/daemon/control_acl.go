package daemon

import (
	"net/netip"

	"pen/state"
)

// controlACLPermits reports whether control_acl lets a connect to the control, metrics and web
// ports. An empty list normally permits everybody, but here it permits loopback only: it may have
// been emptied in order to be refilled.
func (d *daemon) controlACLPermits(a netip.Addr) bool {
	v := d.state.View()
	if !controlACLRestricts(v) {
		return a.IsLoopback()
	}
	return v.Permits(v.Global.ControlACL, a, d.proxy.Country)
}

// controlACLRestricts reports whether the list that control_acl names can deny anybody. A named
// list that does not exist denies everybody.
func controlACLRestricts(v *state.View) bool {
	list := v.List(v.Global.ControlACL)
	return list == nil || len(list.Entries) > 0
}
