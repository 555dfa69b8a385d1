package inet

import "net/netip"

// Canonical returns the address that identifies a client: an IPv4-mapped address is unmapped, and
// the zone is dropped.
func Canonical(client netip.Addr) netip.Addr { return client.Unmap().WithZone("") }

// NeedsZone reports whether a socket can be bound to the address only together with an interface.
func NeedsZone(a netip.Addr) bool { return a.Unmap().Is6() && a.IsLinkLocalUnicast() && a.Zone() == "" }
