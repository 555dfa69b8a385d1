package transport

import (
	"cmp"
	"fmt"
)

// ProtocolMin is the oldest wire protocol that this program speaks. Two nodes use
// the newest that both speak, see Stream.Protocol.
const ProtocolMin uint16 = 1

// ProtocolMax is the newest wire protocol that this program speaks. 2 adds queries to other nodes,
// see Node.Query, and 3 adds PurposeRecords. When adding a protocol, keep supporting those of the
// released versions, see state.NewestLevel.
const ProtocolMax uint16 = 3

// RecordsProtocol is the first wire protocol with PurposeRecords.
const RecordsProtocol uint16 = 3

// CheckCompatible returns why two nodes must not talk to each other, or nil. It uses only the two
// hellos.
func (h Hello) CheckCompatible(peer Hello) *RefusedError {
	no := func(r Reason, format string, args ...any) *RefusedError {
		return &RefusedError{Reason: r, Detail: fmt.Sprintf(format, args...), Hello: peer}
	}
	switch {
	case h.Cluster != peer.Cluster:
		return no(OtherCluster, "ours %s, theirs %s", h.Cluster, peer.Cluster)
	case h.Max < peer.Min || peer.Max < h.Min:
		return no(OtherVersion, "ours %d to %d, theirs %d to %d", h.Min, h.Max, peer.Min, peer.Max)
	case max(h.StateVersion, 1) < peer.Level:
		return no(OtherVersion, "%s", h.outdatedText(peer.Level))
	case max(peer.StateVersion, 1) < h.Level:
		return no(OtherVersion, "%s", peer.outdatedText(h.Level))
	case h.Node == peer.Node && h.Boot == peer.Boot:
		return no(Itself, "")
	case h.Node == peer.Node:
		return no(DuplicateNode, "%s is ours", peer.Node)
	case h.Formation.IsZero() || peer.Formation.IsZero():
		return nil
	case h.Formation != peer.Formation:
		return no(OtherFormation, "ours %s, theirs %s", h.Formation, peer.Formation)
	case h.Generation != peer.Generation:
		return no(OtherFormation, "%s", h.generationMismatch(peer))
	}
	return nil
}

// outdatedText explains that the node's version is too old for the state level.
func (h Hello) outdatedText(level uint32) string {
	return fmt.Sprintf("state level %d is in use, %s knows up to %d: install a newer version there", level, cmp.Or(h.Name, h.Node.String()), max(h.StateVersion, 1))
}
