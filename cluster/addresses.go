package cluster

import (
	"net/netip"
	"slices"
)

// Addresses is what a node reports about the virtual addresses. This package only passes it on.
type Addresses struct {
	Own []netip.Addr `json:"own,omitempty"` // the node's virtual addresses that its configuration file still lists
	// Expected are the addresses that a holder should have, as far as the node knows.
	Expected []netip.Addr `json:"expected,omitempty"`
	// Confirmed are the addresses in Own that the last holder known to the node has reported as
	// expected.
	Confirmed []netip.Addr `json:"confirmed,omitempty"`
	// Unheld are the addresses that the node could not serve as the holder: it lacks them in its
	// configuration, or has a problem with them.
	Unheld []netip.Addr `json:"unheld,omitempty"`
}

// maxReportedAddresses limits the length of each list in Addresses. It is twice the number of virtual
// addresses that one node may have.
const maxReportedAddresses = 128

// bounded returns a with each list cut to maxReportedAddresses, and without invalid addresses or
// addresses with a zone. No node would report those, and a zone would be arbitrary text.
func (a Addresses) bounded() Addresses {
	bound := func(addrs []netip.Addr) (kept []netip.Addr) {
		for _, a := range addrs[:min(len(addrs), maxReportedAddresses)] {
			if a.IsValid() && a.Zone() == "" {
				kept = append(kept, a)
			}
		}
		return kept
	}
	return Addresses{bound(a.Own), bound(a.Expected), bound(a.Confirmed), bound(a.Unheld)}
}

func (a Addresses) equal(b Addresses) bool {
	return slices.Equal(a.Own, b.Own) &&
		slices.Equal(a.Expected, b.Expected) &&
		slices.Equal(a.Confirmed, b.Confirmed) &&
		slices.Equal(a.Unheld, b.Unheld)
}

// SetAddresses sets what the other nodes see as MemberStatus.Addresses. A change is sent at once.
func (s *Self) SetAddresses(a Addresses) {
	a = a.bounded()
	was := s.status.update(func(own *ownStatus) { own.addresses = a }).addresses
	if c := s.core.Load(); c != nil && !was.equal(a) {
		c.peers.pushReport()
	}
}
