package vip

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// A Gateway is the hosts of which one must reply to show that this node is connected.
type Gateway struct {
	Addrs []netip.Addr // empty: the default router on the addresses' interface, or else a neighbour
	None  bool         // ask no gateway; this node always counts as connected
}

// ParseGateway returns the Gateway for a valid value of the keyword `gateway`. Empty means auto.
func ParseGateway(value string) Gateway {
	g := Gateway{None: value == "none"}
	for word := range strings.FieldsSeq(value) {
		if addr, err := netip.ParseAddr(word); err == nil { // not auto or none
			g.Addrs = append(g.Addrs, addr)
		}
	}
	return g
}

// String returns g as the value of the keyword `gateway`.
func (g Gateway) String() string {
	switch {
	case g.None:
		return "none"
	case len(g.Addrs) > 0:
		return strings.Trim(fmt.Sprint(g.Addrs), "[]")
	}
	return "auto"
}

// afterLoss returns the hosts to ask next, after a request to current has got no reply. unanswered is
// the number of requests lost in a row. At first it returns all hosts, so that one replies before a
// holder in fallback has to give the addresses up. Later it returns one at a time, because some
// switches rate-limit ARP.
func (g Gateway) afterLoss(current netip.Addr, unanswered int) []netip.Addr {
	if unanswered <= maxGatewayRetries {
		return g.Addrs
	}
	next := (slices.Index(g.Addrs, current) + 1) % len(g.Addrs)
	return g.Addrs[next : next+1]
}

// gatewayReplies tracks the requests to the gateway and its replies.
type gatewayReplies struct {
	asked, answered, steadySince time.Time
	unanswered                   int // requests in a row without a reply
	losslessSince                time.Time
	sent                         [hurryBudget]time.Time // when the latest requests were sent, the oldest first
}

// onReply records a reply of the gateway. After too long a gap since the previous reply, it restarts
// steadySince or losslessSince, or both.
func (g *gatewayReplies) onReply(at time.Time) {
	if !at.After(g.answered) {
		return
	}
	if at.Sub(g.answered) > maxSteadyGap {
		g.steadySince = at
	}
	if at.Sub(g.answered) > maxLosslessGap {
		g.losslessSince = at
	}
	g.answered = at
	g.unanswered = 0
}

// nextRequest returns when to send the next request. A lost one is retried quickly, but a dead
// gateway is asked no more often than a live one, because some switches rate-limit ARP.
func (g *gatewayReplies) nextRequest(hurry bool) time.Time {
	usual, hurried := askEvery, hurriedAskEvery
	if g.isWaiting() && g.unanswered < maxGatewayRetries {
		usual, hurried = gatewayRetry, hurriedRetry
	}
	if !hurry {
		return g.asked.Add(usual)
	}
	affordable := g.sent[0].Add(time.Second).Sub(g.asked)
	return g.asked.Add(min(usual, max(hurried, affordable)))
}

// countPacket records the time of a request, so that nextRequest stops hurrying after hurryBudget
// requests in one second.
func (g *gatewayReplies) countPacket(now time.Time) {
	copy(g.sent[:], g.sent[1:])
	g.sent[hurryBudget-1] = now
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
