package vip

import (
	"net/netip"
	"time"
)

// A ProbeResult is what a NetworkWatch sees of the network.
type ProbeResult struct {
	// Asked is who is asked whether this machine is on the network, or why nobody is.
	Asked string
	// Gateway tells that an answer has come within the last half second.
	Gateway bool
	// LastAnswer is when an answer came last, SteadySince since when they have come without a
	// break; zero: none came. NotRequired tells that the configuration wants no question.
	LastAnswer, SteadySince time.Time
	NotRequired             bool
	// NoRouter tells that there is no router, and whoever is on the network is asked.
	NoRouter bool
	// Claimed is when another machine last claimed one of the addresses; zero: never.
	Claimed time.Time
	// By is that machine.
	By string
	// Free tells that the last series of probes has ended within the last second,
	// and that nobody has claimed an address since it began.
	Free bool
	// RepliesUnheard is when another machine last asked for an address for the third time in
	// a second: it does not hear the answers.
	RepliesUnheard time.Time
}

// ProbeTasks is what a NetworkWatch does beside listening.
type ProbeTasks struct {
	Gateway     bool          // ask the gateway every 200 ms
	Probe       time.Duration // ask for the addresses so often, three times and over again; zero: not
	Beacon      bool          // ask for the addresses every second, to find another who answers
	WatchHolder bool          // ask for them every second where the nodes do not talk to each other, see HolderMissing
}

const (
	askEvery          = 200 * time.Millisecond
	gatewayRetry      = 100 * time.Millisecond // where an answer is missing, some times
	maxGatewayRetries = 3
	probeTimes        = 3
	beaconEvery       = time.Second
	freeFor           = time.Second
	readTimeout       = 10 * time.Millisecond  // to read what has come
	maxSteadyGap      = 500 * time.Millisecond // longer without an answer is a break
)

// askFrom is the address of ours from which a neighbour may be asked; unspecified
// where there is none.
func askFrom(l link, have []kernelAddr, to netip.Addr) netip.Addr {
	for _, k := range have {
		from := k.Prefix.Addr()
		near := k.Prefix.Contains(to) || to.Is6() && from.Is6() && from.IsLinkLocalUnicast()
		if k.Link == l.Index && !k.isOurs() && near && from != to {
			return from
		}
	}
	if to.Is6() {
		return netip.IPv6Unspecified()
	}
	return netip.IPv4Unspecified()
}
