package doctor

import (
	"net"
	"net/netip"
	"slices"
)

// Routing stands in for the network configuration of a machine with one interface.
type Routing struct {
	Interface string
	Subnets   []netip.Prefix // with the machine's addresses, not masked
	// Proc returns a file of /proc, such as net/route.
	Proc func(name string) (string, error)
	// LacksDefaultRoute may be nil if the machine has one for each family.
	LacksDefaultRoute func(ipv6 bool) bool
}

func (r *Routing) links() []link {
	return []link{{&net.Interface{Name: r.Interface, Flags: net.FlagUp}, r.Subnets}}
}

// checks returns the checks that need no more of the machine than r has; all if r is nil.
func (r *Routing) checks() []check {
	return slices.DeleteFunc(slices.Clone(machineChecks), func(c check) bool {
		return r != nil && c.name != "route" && c.name != "default route" && c.name != "announce"
	})
}
