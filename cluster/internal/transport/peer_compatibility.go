package transport

import (
	"cmp"
	"fmt"
)

// The oldest and the newest wire protocol that this program speaks. ProtocolMin is the newest of the
// previous release.
const (
	ProtocolMin uint16 = 3
	ProtocolMax uint16 = 3
)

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
	case h.StateVersion < peer.Level:
		return no(OtherVersion, "%s", h.outdatedText(peer.Level))
	case peer.StateVersion < h.Level:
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
	return fmt.Sprintf("state level %d is in use, %s knows up to %d: install a newer version there", level, cmp.Or(h.Name, h.Node.String()), h.StateVersion)
}
