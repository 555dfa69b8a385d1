package vip

import (
	"net/netip"
	"time"
)

// A Gateway is the host whose replies show that this node is connected.
type Gateway struct {
	Addr netip.Addr // invalid: the router of the default route on the interface of the addresses
	None bool       // ask no host, and count as connected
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

// gatewayReplies tracks the requests to the gateway and its replies.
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

// nextRequest returns when to send the next request. A lost one is retried quickly, but a dead
// gateway is asked no more often than a live one, because some switches rate-limit ARP.
func (g *gatewayReplies) nextRequest() time.Time {
	if g.isWaiting() && g.unanswered < maxGatewayRetries {
		return g.asked.Add(gatewayRetry)
	}
	return g.asked.Add(askEvery)
}

// isWaiting reports whether the last request is unanswered.
func (g *gatewayReplies) isWaiting() bool { return !g.asked.IsZero() && g.answered.Before(g.asked) }

// next records a new request and reports whether the previous one was lost.
func (g *gatewayReplies) next(now time.Time) (lost bool) {
	if lost = g.isWaiting(); lost {
		g.unanswered++
	}
	g.asked = now
	return lost
}
