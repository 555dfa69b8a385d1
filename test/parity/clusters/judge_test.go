//go:build linux

package clusters

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// kind is what a client can lose.
type kind string

const (
	established kind = "connection" // it has had a response
	visit       kind = "visit"      // the first request of a connection
	session     kind = "session"    // a user's server
)

type outcome string

const (
	kept        outcome = "kept"
	lostByPeers outcome = "lost by the peers too"
	takeover    outcome = "lost in a real takeover"
	stalled     outcome = "lost in a takeover after the test's machine stalled"
	pastConnect outcome = "lost at a limit: a request found its server away for too long"
	pastSilence outcome = "lost at a limit: its server alone was unreachable for too long, or lost power"
	lost        outcome = "LOST BY PEN ALONE"
)

// class identifies the stakes that are in the same position at both sites. It includes the server,
// because two proxies need not give a user the same one.
type class struct {
	kind          kind
	group, script int
	server        string
}

// stake is a connection, a visit or a session.
type stake struct {
	class
	life    span
	request span  // the one that has shown the loss
	loss    error // nil: it was kept
}

func (r *record) stakes(p *plan) (all []stake) {
	for _, u := range r.users {
		if p.groups[u.group].writes() { // see judgeEnds
			continue
		}
		for i, c := range u.connections {
			first := stake{class: class{visit, u.group, i, ""}}
			if c.server == "" {
				first.life, first.request, first.loss = c.span, c.span, c.err
			} else if len(p.groups[u.group].scripts[i]) > 1 {
				all = append(all, stake{class{established, u.group, i, c.server}, span{c.opened, c.to}, span{c.asked, c.to}, c.err})
			}
			all = append(all, first)
		}
		if len(u.answers) > 1 {
			all = append(all, u.session())
		}
	}
	return all
}

func (u *user) session() stake {
	s := stake{class: class{session, u.group, 0, u.answers[0].server}}
	if i := slices.IndexFunc(u.answers, func(a answer) bool { return a.server != s.server }); i >= 0 {
		a := u.answers[i]
		s.life, s.request, s.loss = span{u.answers[0].from, a.to}, a.span, fmt.Errorf("%s moved to %s", u.addr, a.server)
	}
	return s
}

// judgeStart requires of every contender that it works before the faults. Peers that do not would
// excuse every loss.
func (r *record) judgeStart() []failure {
	for _, u := range r.users {
		if c := u.connections[0]; c.from < firstFault/2 && c.server == "" {
			text := fmt.Sprintf("a client was not served before the first fault: %v\n%s\n%s", c.err, r, r.log)
			return []failure{{text, r.disturbed(c.span)}}
		}
	}
	return nil
}

// judge adds the outcome of every stake to counts, and describes those that pen alone has lost.
func judge(p *plan, pen, peer *record, counts tally) (failures []failure) {
	peersLost := map[class]bool{}
	for _, s := range peer.stakes(p) {
		o := kept
		if s.loss != nil {
			o, peersLost[s.class] = lostByPeers, true
		}
		counts.of(s.kind, o).peers++
	}
	for _, s := range pen.stakes(p) {
		o := kept
		if s.loss != nil && peersLost[s.class] {
			o = lostByPeers
		} else if s.loss != nil {
			o = pen.explain(p, s)
		}
		counts.of(s.kind, o).pen++
		if g := p.groups[s.group]; o == lost {
			text := fmt.Sprintf("lost %s (%s, port %d, server %q) from %.2f, asked at %.2f, ended at %.2f: %v",
				s.kind, g.name, g.port, s.server, s.life.from.Seconds(), s.request.from.Seconds(), s.life.to.Seconds(), s.loss)
			failures = append(failures, failure{text, pen.disturbed(s.life)})
		}
	}
	return failures
}

// explain looks for the exception that covers a loss. It goes by the faults themselves, and never
// by what pen or its checks have made of them.
func (r *record) explain(p *plan, s stake) outcome {
	limit := limitsOf(p.source)
	for _, f := range r.faults {
		hit := f.hits(s.server) || s.kind == visit && f.part == oneServer
		choosesServer := s.kind != established || p.groups[s.group].port != tcpPort && s.request.from >= f.from
		switch {
		case s.kind != session && f.part == holder && r.tookOver(f.span, s.life):
			return takeover
		case hit && choosesServer && limit.givesUp(f, s.request):
			return pastConnect
		case hit && limit.resets(f) && s.life.overlaps(f.span) && s.kind != session:
			return pastSilence
		}
	}
	if s.kind != session && slices.ContainsFunc(r.stalls, func(stall span) bool { return r.tookOver(stall, s.life) }) {
		return stalled
	}
	return lost
}

// election is how long one may last after the absence that has begun it.
const election = time.Second

// tookOver reports whether a connection was on a holder that was replaced because of an absence.
// Only the first move counts: the old holder's return is no reason for another.
func (r *record) tookOver(absence, life span) bool {
	i := slices.IndexFunc(r.moves, func(m move) bool { return m.at > absence.from })
	return i >= 0 && r.moves[i].at < absence.to+election && life.overlaps(span{absence.from, r.moves[i].at})
}

// limits says for how long pen's file lets a server be away.
type limits struct {
	refused     time.Duration // until a client's retries are used up
	connect     time.Duration // until an unanswered connect is given up, or health_all_down refuses it
	fall, rise  time.Duration // the least until the checks take it out, and the most until it is back
	unreachable time.Duration // until its connections are reset, if another server answers
}

func limitsOf(s source) limits {
	if s == imported {
		// Three retries a second apart; checks every 2 s, three to fall and two to rise; on_down_after.
		return limits{refused: 2 * time.Second, connect: 4 * time.Second, fall: 4 * time.Second, rise: 7 * time.Second, unreachable: 30 * time.Second}
	}
	// The recipe has the same. A connect sends its last SYN a second before its timeout of 3.
	return limits{refused: 2 * time.Second, connect: 2 * time.Second, fall: 4 * time.Second, rise: 7 * time.Second, unreachable: 30 * time.Second}
}

// givesUp reports whether a request came while its server had been away for longer than allowed.
func (l limits) givesUp(f fault, request span) bool {
	allowed := l.connect
	switch {
	case f.manner == refusing:
		allowed = l.refused
	case f.part == oneServer: // checks are a reason to leave only if another server is better
		allowed = l.fall
	}
	return f.length() >= allowed && request.overlaps(span{f.from + allowed, f.to + l.rise})
}

func (l limits) resets(f fault) bool {
	return f.silences() && (f.manner == off || f.length() >= l.unreachable)
}

// tally counts outcomes.
type tally map[string]*count

type count struct{ pen, peers int }

func (t tally) of(k kind, o outcome) *count {
	key := fmt.Sprint(k, " ", o)
	if t[key] == nil {
		t[key] = &count{}
	}
	return t[key]
}

func (t tally) String() string {
	text := "    pen   peers\n"
	for _, key := range slices.Sorted(maps.Keys(t)) {
		text += fmt.Sprintf("%7d %7d  %s\n", t[key].pen, t[key].peers, key)
	}
	return text
}
