//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pen/test/lib/lab"
)

// What must never be, in numbers.
const (
	heartbeat = 200 * time.Millisecond // of `timing lan`
	holdTime  = 4 * heartbeat          // the limit of a judge
	known     = time.Second            // who had a server for that long keeps it
	evidence  = time.Second            // what one of two nodes needs to take the place of the other, beside the limit
)

// judge looks at what was seen from outside.
type judge struct {
	limit     time.Duration // until somebody holds the address, where somebody can
	since     time.Time     // when it looked last
	born      time.Time     // when the cluster of these clients began
	servers   map[int]*belonging
	outages   []outage      // of servers
	illnesses []illness     // of tracked programs
	bound     time.Duration // until a node whose check is down answers no more
	pair      bool          // the cluster has two nodes
	// served means that all clients are to be answered whose servers can be.
	served bool
}

// belonging is the server that a client has, since when, and when it last was there.
type belonging struct {
	server      string
	since, last time.Time
	before      string // the one that it had for so short that one of two nodes alone may know; empty: none
}

// forget is for clients of a cluster that begins anew.
func (j *judge) forget() { j.servers, j.born = nil, time.Now() }

// verdict is what a look has brought.
type verdict struct {
	wrong    []string
	worst    span            // the longest span without a holder where one was due
	taken    time.Duration   // the same where one of two nodes had to find out that it is alone
	doubles  int             // times in which two answered, which was to be expected
	void     int             // spans that would be too long if the observer had run
	duties   int             // spans in which a holder was required
	answered []time.Time     // when clients were
	stalls   []lab.Stall     // of the observers
	owners   map[string]bool // who answered for the address
	missed   []string        // requests that had to be answered

	packets, voidPackets int // from the address
}

// look judges all that was seen since the last one.
func (j *judge) look(s lab.Sight, duties []duty, excuses []span, to time.Time) verdict {
	v := verdict{stalls: s.Stalls, duties: len(duties), owners: map[string]bool{}}
	if s.Err != nil {
		v.wrong = append(v.wrong, "the observers are not to be trusted: "+s.Err.Error())
	}
	for _, a := range s.Answers {
		for _, n := range a.Nodes {
			v.owners[n] = true
		}
		switch {
		case len(a.Nodes) < 2:
		case excused(a, excuses):
			v.doubles += a.Questions
		default:
			v.wrong = append(v.wrong, fmt.Sprintf("two nodes answered for the address: %s, the same %d questions, from %s to %s",
				strings.Join(a.Nodes, " and "), a.Questions, clock(a.From), clock(a.To)))
		}
	}
	v.wrong = append(v.wrong, heldWhileIll(s.Answers, j.illnesses, j.bound)...)
	for _, d := range duties {
		v.held(d, s, j.limit)
	}
	if j.servers == nil {
		j.servers = map[int]*belonging{}
	}
	for _, x := range s.Visits {
		for ; len(s.Missed) > 0 && s.Missed[0].Ended.Before(x.Ended); s.Missed = s.Missed[1:] {
			j.miss(s.Missed[0], s, &v)
		}
		if x.Began.Before(j.born) {
			continue
		}
		v.answered = append(v.answered, x.Ended)
		if moved := j.visit(x); moved != "" {
			v.wrong = append(v.wrong, moved)
		}
	}
	for _, m := range s.Missed {
		j.miss(m, s, &v)
	}
	if len(v.missed) > 0 {
		v.wrong = append(v.wrong, fmt.Sprintf("%d requests were not answered whose servers answer: %s", len(v.missed), strings.Join(v.missed[:min(len(v.missed), 5)], "; ")))
	}
	j.since = to
	return v
}

func clock(t time.Time) string { return t.Format("15:04:05.000") }

// held looks for the longest span without a holder in one in which there must be
// one. Where the observers themselves did not run for a part of it, it is void.
func (v *verdict) held(required duty, s lab.Sight, limit time.Duration) {
	gap := unheld(required.span, s.Answers)
	if required.need == reunion {
		limit += neighbourRetry + limit/2
	}
	switch {
	case required.need == late:
		limit += evidence
		v.taken = max(v.taken, gap.length())
	case gap.length() > v.worst.length():
		v.worst = gap
	}
	if gap.length() <= limit {
		return
	}
	if gap.length()-stalled(gap, s.Stalls) <= limit {
		v.void++
		return
	}
	v.wrong = append(v.wrong, fmt.Sprintf("nobody held the address for %d ms, from %s on, where somebody could (due from %s to %s)",
		gap.length().Milliseconds(), clock(gap.from), clock(required.from), clock(required.to)))
}

// excused reports whether two may have answered: all of it is in a span in which
// nothing else was to be expected.
func excused(a lab.Answer, excuses []span) bool {
	return slices.ContainsFunc(excuses, func(e span) bool { return !a.From.Before(e.from) && !a.To.After(e.to) })
}

// unheld is the longest part of a required span without an answer.
func unheld(required span, answers []lab.Answer) (gap span) {
	last := required.from
	look := func(to time.Time) {
		if g := (span{last, to}); g.length() > gap.length() {
			gap = g
		}
	}
	for _, a := range answers {
		if len(a.Nodes) == 0 || a.To.Before(required.from) || a.From.After(required.to) {
			continue
		}
		look(a.From)
		if a.To.After(last) {
			last = a.To
		}
	}
	look(required.to)
	return gap
}

func stalled(in span, stalls []lab.Stall) (sum time.Duration) {
	for _, l := range stalls {
		if from := l.At.Add(-l.By); from.Before(in.to) && l.At.After(in.from) {
			sum += l.By
		}
	}
	return sum
}

// visit says what is wrong with an answer to a client.
func (j *judge) visit(x lab.Visit) string {
	b := j.servers[x.Client]
	switch {
	case b == nil:
		j.servers[x.Client] = &belonging{server: x.Server, since: x.Ended, last: x.Ended}
		return ""
	case b.server == x.Server:
		b.last = x.Ended
		return ""
	}
	had := *b
	*b = belonging{server: x.Server, since: x.Ended, last: x.Ended}
	if x.Began.Sub(had.since) <= known {
		b.before = had.server
		return ""
	}
	if j.pair && x.Server == had.before || slices.ContainsFunc(j.outages, func(o outage) bool { return o.shunned && o.hits(had.server, had.last, x.Ended) }) {
		return ""
	}
	return fmt.Sprintf("client %d, at %s since %s, came to %s through %s at %s", x.Client, had.server, clock(had.since), x.Server, x.Node, clock(x.Ended))
}

// miss looks whether somebody had to answer. Where nobody held the address for a moment,
// or the observer itself did not run, it is void.
func (j *judge) miss(m lab.Miss, s lab.Sight, v *verdict) {
	b := j.servers[m.Client]
	if !j.served || b == nil || m.Began.Before(j.born) || m.Began.Before(j.since) || slices.ContainsFunc(j.outages, func(o outage) bool { return o.hits(b.server, m.Began, m.Ended) }) {
		return
	}
	while := span{m.Began.Add(-heartbeat), m.Ended}
	if stalled(while, s.Stalls) > heartbeat || slices.ContainsFunc(s.Answers, func(a lab.Answer) bool {
		return len(a.Nodes) == 0 && a.To.After(while.from) && a.From.Before(while.to)
	}) {
		v.void++
		return
	}
	v.missed = append(v.missed, fmt.Sprintf("client %d of %s, %s at %s", m.Client, b.server, m.Why, clock(m.Began)))
}

// moved reports whether the address has. On a machine that does not run it may, and that
// is void.
func (v *verdict) moved() bool {
	if len(v.owners) < 2 {
		return false
	}
	if v.disturbed() {
		v.void++
		return false
	}
	return true
}

// disturbed reports whether the machine stood still for so long that a lease may have ended.
func (v *verdict) disturbed() bool {
	sum, most := time.Duration(0), time.Duration(0)
	for _, s := range v.stalls {
		sum, most = sum+s.By, max(most, s.By)
	}
	return sum > heartbeat || most > heartbeat/4
}

// gap is the longest span without an answer to any client.
func (v verdict) gap(from, to time.Time) time.Duration {
	gap, last := time.Duration(0), from
	for _, t := range v.answered {
		if t.After(from) && t.Before(to) {
			gap, last = max(gap, t.Sub(last)), t
		}
	}
	return max(gap, to.Sub(last))
}

func (v verdict) summary(from, healed, to time.Time) string {
	text := fmt.Sprintf("well %d ms after the last healing; clients waited %d ms at most",
		to.Sub(healed).Milliseconds(), v.gap(from, to).Milliseconds())
	if v.duties > 0 {
		text += fmt.Sprintf(", the address %d ms where a holder was due", v.worst.length().Milliseconds())
	}
	if v.taken > 0 {
		text += fmt.Sprintf(", %d ms where one of two was alone", v.taken.Milliseconds())
	}
	if v.doubles > 0 {
		text += fmt.Sprintf("; two answered %d times, as was to be expected", v.doubles)
	}
	if v.void > 0 {
		text += fmt.Sprintf("; %d void", v.void)
	}
	return text
}
