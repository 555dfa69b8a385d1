//go:build !linux

package preflight

import "net/netip"

// PortOwner finds no owner on this system.
func PortOwner(netip.AddrPort, ...uint16) error { return nil }
