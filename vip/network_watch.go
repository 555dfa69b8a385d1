package vip

import (
	"net/netip"
	"time"
)

// A ProbeResult is what a NetworkWatch sees of the network.
type ProbeResult struct {
	// Asked describes the host that is asked to test connectivity, or why there is none.
	Asked string
	// Gateway means that the gateway has replied within the last half second, or that no reply is
	// required.
	Gateway bool
	// LastAnswer is the time of the gateway's last reply, and SteadySince the start of its current
	// unbroken run of replies; zero: no reply since ProbeTasks.Gateway was set. NotRequired means that
	// no reply is required (`gateway none`).
	LastAnswer, SteadySince time.Time
	NotRequired             bool
	// LosslessSince is the start of the current run in which no reply of the gateway was missing or
	// late.
	LosslessSince time.Time
	// NoRouter means that there is no router, and neighbours are asked instead.
	NoRouter bool
	// SeparateLink means that a virtual address is on an interface that carries no cluster traffic,
	// as VIP.OnSeparateLink reports.
	SeparateLink bool
	// Claimed is when another machine last claimed one of the addresses; zero: never. While this node
	// probes, a probe from a machine with a lower MAC counts as a claim too.
	Claimed time.Time
	// ClaimedBy is the MAC of the machine whose claim or probe last set Claimed.
	ClaimedBy string
	// Free means that a probe series ended within the last second, and no machine has claimed an
	// address since that series began.
	Free bool
	// RepeatedProbes is when another machine last probed for the same address three times within
	// probeSpan, or twice just before it claimed an address. If the probes were answered, that machine
	// does not hear the replies. Zero: never.
	RepeatedProbes ProbeRun
	// ProbedAgain is when another machine last repeated its probe for an address, within half of
	// probeSpan.
	ProbedAgain time.Time
}

// ProbeRun is when the first and the last of several probes of one machine arrived.
type ProbeRun struct{ First, Last time.Time }

// ProbeTasks selects what a NetworkWatch sends. With the zero value it does not listen either.
type ProbeTasks struct {
	Gateway     bool          // ask the gateway every 200 ms
	Hurry       bool          // ask the gateway sooner: up to three times within 200 ms of its last reply
	Probe       time.Duration // probe for the addresses at this interval, in repeated series of three; zero: off
	Beacon      bool          // probe for the addresses every second, to detect a second holder
	WatchHolder bool          // send ARP or NDP requests for the addresses every second on links without cluster traffic, see HolderMissing
}

const (
	askEvery          = 200 * time.Millisecond
	gatewayRetry      = 100 * time.Millisecond // time until an unanswered request to the gateway is repeated
	maxGatewayRetries = 3
	probeTimes        = 3
	beaconEvery       = time.Second
	freeFor           = time.Second
	readTimeout       = 10 * time.Millisecond  // extra time for a late process to read replies to its probes
	maxSteadyGap      = 500 * time.Millisecond // a longer gap between gateway replies restarts ProbeResult.SteadySince
	maxLosslessGap    = askEvery + 25*time.Millisecond

	// With ProbeTasks.Hurry, these shorter intervals replace askEvery and gatewayRetry.
	hurriedAskEvery = 140 * time.Millisecond
	hurriedRetry    = 30 * time.Millisecond
	hurryBudget     = 10 // after this many requests to the gateway in one second, Hurry has no effect
)

// senderAddr returns a non-virtual address of the link to use as the sender of a request for to: one
// whose subnet contains to, or in IPv6 a link-local one. If there is none, it returns the unspecified
// address.
func senderAddr(l link, have []kernelAddr, to netip.Addr) netip.Addr {
	for _, k := range have {
		from := k.Prefix.Addr()
		near := k.Prefix.Contains(to) || (to.Is6() && from.Is6() && from.IsLinkLocalUnicast())
		if k.Link == l.Index && !k.isOurs() && near && from != to {
			return from
		}
	}
	if to.Is6() {
		return netip.IPv6Unspecified()
	}
	return netip.IPv4Unspecified()
}
