//go:build linux

package clusters

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file judges what must end. The manual promises that whatever the peers do, so their outcomes
// are only counted.

const (
	stranded kind = "request in a server's outage"
	write    kind = "write"
	command  kind = "command"
)

const (
	freed    outcome = "ended within the bound"
	returned outcome = "waited until the server was back, within the bound"
	orphaned outcome = "was on a holder that was replaced"
	hung     outcome = "HUNG BEYOND THE BOUND"

	inOrder   outcome = "arrived in order"
	overtaken outcome = "ARRIVED AFTER A NEWER ONE"

	refused outcome = "failed, or timed out"
	warned  outcome = "warned of connections that it could not see"
	final   outcome = "was followed by no data"
	untrue  outcome = "WAS FOLLOWED BY DATA"
)

// A verdict is the outcome of one request, write or command.
type verdict struct {
	kind    kind
	outcome outcome
	detail  string
	void    bool // it has missed its deadline by no more than the machine stalled
}

// judgeEnds adds all verdicts to counts, and describes those that fail pen.
func judgeEnds(p *plan, pen, peer *record, counts tally) (failures []failure) {
	for _, v := range peer.verdicts(p) {
		counts.of(v.kind, v.outcome).peers++
	}
	for _, v := range pen.verdicts(p) {
		counts.of(v.kind, v.outcome).pen++
		if v.outcome == hung || v.outcome == overtaken || v.outcome == untrue {
			failures = append(failures, failure{fmt.Sprintf("%s %s: %s", v.kind, v.outcome, v.detail), v.void})
		}
	}
	return failures
}

func (r *record) verdicts(p *plan) []verdict {
	return slices.Concat(r.judgeWaits(p), r.judgeOrder(p), r.judgeReports(p))
}

// noticing is what the checks need to find a dead server, with some seconds for a busy machine.
const noticing = 8 * time.Second

// freedAfter is the manual's bound for the clients of a dead server, see `on_down_after`.
// A server on the holder is a control after 30 seconds, unless a pair has heard its gateway without a gap.
func (r *record) freedAfter(p *plan) time.Duration {
	after := limitsOf(p.source).unreachable
	if heardGateway := p.shape == pair && len(p.faults) == 1 && len(r.stalls) == 0; p.colocated && !heardGateway {
		after = max(after, 30*time.Second)
	}
	return noticing + after
}

// judgeWaits covers the requests of a dead server's clients, and those of new clients in its outage.
func (r *record) judgeWaits(p *plan) (all []verdict) {
	for _, u := range r.users {
		for _, c := range u.connections {
			for _, w := range c.waits {
				for _, f := range r.faults {
					if g := p.groups[u.group]; f.silences() && w.overlaps(f.span) && (w.server == f.server || w.server == "") {
						detail := fmt.Sprintf("%s, port %d, server %q, from %.2f to %.2f: %v", g.name, g.port, w.server, w.from.Seconds(), w.to.Seconds(), c.err)
						void := r.lateByStalls(span{min(f.from, w.from), min(w.to, f.to)}, r.deadline(p, f, w))
						all = append(all, verdict{stranded, r.judgeWait(p, f, c.span, w), detail, void})
					}
				}
			}
		}
	}
	return all
}

// deadline returns when a wait in a server's outage must have ended.
func (r *record) deadline(p *plan, f fault, w waiting) time.Duration {
	return max(f.from+r.freedAfter(p), max(w.from, w.due)+noticing)
}

func (r *record) judgeWait(p *plan, f fault, life span, w waiting) outcome {
	bound := r.deadline(p, f, w)
	replaced := func(absence span) bool { return r.tookOver(absence, life) }
	switch {
	case w.to <= min(bound, f.to):
		return freed
	case f.to <= bound:
		return returned
	case slices.ContainsFunc(r.faults, func(o fault) bool { return o.part == holder && replaced(o.span) }), slices.ContainsFunc(r.stalls, replaced):
		return orphaned // no node can tell a client that only waits
	}
	return hung
}

// judgeOrder relies on this: a writer sends a number only after a response or an error for the last one.
func (r *record) judgeOrder(p *plan) (all []verdict) {
	newest := map[int]arrival{}
	for _, a := range r.arrivals {
		v := verdict{kind: write, outcome: inOrder}
		if n := newest[a.user]; a.number < n.number {
			v.outcome, v.detail = overtaken, fmt.Sprintf("%s, after %d at %.2f", r.describe(p, a), n.number, n.at.Seconds())
		} else {
			newest[a.user] = a
		}
		all = append(all, v)
	}
	return all
}

func (r *record) judgeReports(p *plan) (all []verdict) {
	const lastBytes = time.Second // the 0.3 seconds of `close`, and the server's time to read them
	for _, c := range r.reports {
		var last arrival
		for _, a := range r.arrivals {
			if a.server == c.server && p.groups[r.users[a.user].group].port == c.port {
				last = a
			}
		}
		v := verdict{kind: command, outcome: final}
		switch {
		case c.failed:
			v.outcome = refused
		case strings.Contains(c.reply, "warning: "), strings.Contains(c.reply, "no answer from"):
			v.outcome = warned
		case last.at > c.at+lastBytes:
			v.outcome, v.detail = untrue, fmt.Sprintf("%s at %.2f, and then %s", c.command, c.at.Seconds(), r.describe(p, last))
			v.void = r.lateByStalls(span{c.at, last.at}, c.at+lastBytes)
		}
		all = append(all, v)
	}
	return all
}

func (r *record) describe(p *plan, a arrival) string {
	g := p.groups[r.users[a.user].group]
	return fmt.Sprintf("%s got %d (%s, port %d) at %.2f", a.server, a.number, g.name, g.port, a.at.Seconds())
}
