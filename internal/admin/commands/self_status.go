package commands

import (
	"pen/cluster"
	"pen/internal/node/holder"
	"pen/vip"
)

// SelfStatus is this node's own view of its status as a member; zero on a standalone node.
type SelfStatus struct {
	holder.Readiness
	Address      vip.State             // in the kernel
	VIP          bool                  // there are addresses that it may hold
	Witness      bool                  // it never holds addresses
	Status       cluster.HolderStatus  // as published to the other nodes
	Lease        cluster.Lease         // of the cluster
	Fallback     *FallbackStatus       // nil: fallback is not configured
	HearsPeer    bool                  // see cluster.PeerEvidence.IsHeard
	Anycast      *holder.AnycastStatus // nil: there are no anycast addresses
	KeepReason   string                // why this node keeps the address although it does not reach everything
	UpgradeWaits string                // what an upgrade waits for; empty: none was requested
	Drain        DrainStatus           // read after the role, since a drain begins before the term has ended
	Survival     SurvivalStatus
}

// standsBy reports whether this node's clients are another node's.
func (s SelfStatus) standsBy() bool { return s.VIP && !s.Role.Holds() }

// DrainStatus is about the connections that a node serves after a planned move.
type DrainStatus struct {
	Draining bool
	Left     int    // connections, while it drains
	Kept     uint64 // connections at the start of all its drains
}

// SurvivalStatus is about the table of the connections that outlive their node.
type SurvivalStatus struct {
	Unavailable string       // why this node has no kernel path although it needs one
	Withheld    bool         // it promotes nothing, because no standby has one
	Copies      []cluster.ID // the nodes that have this node's whole table; only on the holder
}

// FallbackStatus is what a node of a two-node cluster has decided to do without its peer.
type FallbackStatus struct {
	Holder bool   `json:"holder"` // it holds the address without a quorum
	Act    string `json:"act"`    // wait, probe, take, keep, release
	Why    string `json:"why"`
	Count  uint64 `json:"count"` // how often it was holder without a quorum since it started
	// ClaimedBy is the MAC address of another machine that has just claimed the address.
	ClaimedBy string `json:"claimed_by,omitempty"`
}
