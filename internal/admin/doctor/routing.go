package doctor

import "slices"

// Routing stands in for the network configuration of a machine.
type Routing struct {
	LacksDefaultRoute func(ipv6 bool) bool
}

// checks returns the checks that need no more of the machine than r has; all if r is nil.
func (r *Routing) checks() []check {
	return slices.DeleteFunc(slices.Clone(machineChecks), func(c check) bool {
		return r != nil && c.name != "default route" && c.name != "announce"
	})
}
