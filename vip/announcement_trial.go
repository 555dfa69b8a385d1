package vip

import "net/netip"

// Only other machines on the segment can tell whether announcements reach them. In a trial one node
// announces its own address as it would a virtual one, and the other nodes count the frames.

// trialOffsets are the first burstOffsets: the announcements that a failover depends on.
var trialOffsets = burstOffsets[:4]

// An Announced is the result of a trial: the address, and how often it was announced.
type Announced struct {
	Addr  netip.Addr `json:"addr"`
	Count int        `json:"count"`
}
