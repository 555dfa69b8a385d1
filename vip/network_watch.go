package vip

import (
	"errors"
	"fmt"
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

// A Gateway is who has to answer.
type Gateway struct {
	Addr netip.Addr // invalid: the router of the default route on the interface of the addresses
	None bool       // nobody is asked, and that counts as an answer
}

// String is what the configuration says.
func (g Gateway) String() string {
	switch {
	case g.None:
		return "none"
	case g.Addr.IsValid():
		return g.Addr.String()
	}
	return "auto"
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

// gatewayReplies is the questions to the gateway and its answers.
type gatewayReplies struct {
	asked, answered, steadySince time.Time
	unanswered                   int // in a row
}

// onReply notes an answer.
func (g *gatewayReplies) onReply(at time.Time) {
	if !at.After(g.answered) {
		return
	}
	if at.Sub(g.answered) > maxSteadyGap {
		g.steadySince = at
	}
	g.answered, g.unanswered = at, 0
}

// nextRequest is when to ask the next time: a lost question is soon made up for, but who is
// gone is not asked more often than who is there, as some switches count.
func (g *gatewayReplies) nextRequest() time.Time {
	if g.isWaiting() && g.unanswered < maxGatewayRetries {
		return g.asked.Add(gatewayRetry)
	}
	return g.asked.Add(askEvery)
}

// isWaiting reports whether the last question has no answer.
func (g *gatewayReplies) isWaiting() bool { return !g.asked.IsZero() && g.answered.Before(g.asked) }

// next begins another question. It reports whether the last one was lost.
func (g *gatewayReplies) next(now time.Time) (lost bool) {
	if lost = g.isWaiting(); lost {
		g.unanswered++
	}
	g.asked = now
	return lost
}

// probeSeries is the probes for the addresses, as RFC 5227 2.1.1 has them but for the
// time between them: a living holder's kernel answers at once.
type probeSeries struct {
	interval    time.Duration
	began, next time.Time
	sent        int
	endedLate   bool      // this process was late to end it
	whole, over time.Time // beginning and end of the last one
}

// shouldProbe reports whether a probe is to be sent now.
func (p *probeSeries) shouldProbe(now time.Time, every time.Duration) bool {
	if every != p.interval {
		*p = probeSeries{interval: every}
	}
	if now.Before(p.next) {
		return false
	}
	if p.sent == probeTimes && !p.endedLate && now.Sub(p.next) > readTimeout {
		// This process was not running, and an answer may wait to be read.
		p.endedLate, p.next = true, now.Add(readTimeout)
		return false
	}
	if p.sent == probeTimes { // the last one had its time; who asked decides before the next series
		p.endedLate = false
		p.whole, p.over, p.sent, p.next = p.began, now, 0, now.Add(every)
		return false
	}
	if p.sent == 0 {
		p.began = now
	}
	p.sent++
	p.next = now.Add(every)
	return true
}

// free reports whether a whole series has just ended and nobody has claimed an
// address since it began.
func (p *probeSeries) free(now, claimed time.Time) bool {
	return !p.over.IsZero() && now.Sub(p.over) < freeFor && claimed.Before(p.whole)
}

func (p *probeSeries) stop() { *p = probeSeries{} }

// route is a default route.
type route struct {
	Link    int
	Gateway netip.Addr
	Metric  int
}

// ErrNoGateway says that `auto` finds no router to ask.
var ErrNoGateway = errors.New("gateway auto: no default route on the interface of the address: name a router with the word gateway")

// gatewayOf finds whom to ask on which link: what was named, or the router of the
// best default route on the link of an address.
func gatewayOf(g Gateway, targets []target, links []link, routes []route) (on link, addr netip.Addr, err error) {
	var best *route
	for _, t := range targets {
		for _, l := range links {
			if l.Name != t.Link {
				continue
			}
			if g.Addr.IsValid() {
				if t.Addr.Is4() == g.Addr.Is4() || len(targets) == 1 {
					return l, g.Addr, nil
				}
				continue
			}
			for i := range routes {
				r := &routes[i]
				if r.Link == l.Index && r.Gateway.Is4() == t.Addr.Is4() && (best == nil || r.Metric < best.Metric) {
					best, on = r, l
				}
			}
		}
	}
	switch {
	case best != nil:
		return on, best.Gateway, nil
	case g.Addr.IsValid():
		return on, addr, fmt.Errorf("gateway %v: no interface to ask it on", g.Addr)
	}
	return on, addr, ErrNoGateway
}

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
