package daemon

import (
	"net/netip"

	"pen/state"
)

// permits reports whether the control port's access list lets a in. While the list has no entries,
// which permits everybody, the control port is for this machine alone: it may have been emptied to
// be filled anew.
func (d *daemon) permits(a netip.Addr) bool {
	v := d.state.View()
	if !restricted(v) {
		return a.IsLoopback()
	}
	return v.Permits(v.Global.ControlACL, a, d.proxy.Country)
}

// restricted reports whether control_acl keeps anybody out. A list that is not there,
// by name, keeps everybody out.
func restricted(v *state.View) bool {
	list := v.List(v.Global.ControlACL)
	return list == nil || len(list.Entries) > 0
}
