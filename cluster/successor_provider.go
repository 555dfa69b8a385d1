package cluster

import (
	"net/netip"

	"pen/cluster/internal/succession"
)

// Standing is how a node has fared with the provider that moves the addresses.
type Standing = succession.Standing

// The values of Standing. A caller that sets Failing also sets an impairment.
const (
	Trusted  = succession.Trusted
	Unproven = succession.Unproven
	Failing  = succession.Failing
)

// SetStanding sets this node's standing.
func (s *Self) SetStanding(now Standing) {
	if was := s.status.update(func(own *ownStatus) { own.standing = now }); was.standing != now {
		s.core.announce()
	}
}

// tenure is a term in which a node has held the addresses. Every node reports the newest that it
// knows, so the last holder is remembered across its own restart.
type tenure struct {
	Node ID     `json:"node"`
	Term uint64 `json:"term"`
	// Addr is the node's cluster address.
	Addr netip.AddrPort `json:"addr,omitzero"`
}

// wasOn reports whether the tenure was on the machine of the node with that id and address. A
// reinstalled node has a new id, but the provider that moves the addresses still sends the clients to
// its machine.
func (t tenure) wasOn(id ID, addr netip.AddrPort) bool {
	return t.Node == id || (t.Addr.IsValid() && t.Addr == addr)
}

// heldLast reports whether the node reports that it was itself the last holder.
func (p peer) heldLast() bool { return p.LastHeld.wasOn(p.hello.Node, p.hello.Addr) }

func (s *Self) recordTenure(t tenure) {
	s.status.update(func(own *ownStatus) {
		if t.Term > own.lastHeld.Term || (t.Term == own.lastHeld.Term && t.Addr.IsValid()) {
			own.lastHeld = t
		}
	})
}
