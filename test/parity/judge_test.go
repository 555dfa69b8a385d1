//go:build linux

package parity

import (
	"fmt"
	"slices"
)

// Deadlines, in rounds.
const (
	inFlight    = 4   // a message may meet what happens this much later
	settle      = 24  // for a proxy to notice that a server has failed or is back
	blacklisted = 120 // without a check, for it to try a UDP server again
)

// outcome is what became of a message or a command. Each has exactly one.
type outcome string

const (
	served      outcome = "served"
	movedAway   outcome = "served after its server failed or was taken out"
	movedBack   outcome = "served after leaving the emergency server"
	movedByMark outcome = "served after leaving a server that was still blacklisted"
	stayed      outcome = "stayed on a server that is taken out, for lack of another"
	lostToFault outcome = "lost to a failed server"
	lostAfter   outcome = "lost just after a server returned"
	lostToClose outcome = "lost to the operator's close"
	obeyed      outcome = "command worked"

	// These fail the seed unless the message's twin has the same outcome at the peer.
	lost    outcome = "LOST although its server works"
	broken  outcome = "SESSION BROKEN although its server works"
	demoted outcome = "SENT TO A SPARE although a better server works"

	// These contradict the manual, and fail the seed whatever the peer does.
	garbled   outcome = "GARBLED or repeated"
	stuck     outcome = "NO FAILOVER although another server works"
	intruded  outcome = "SENT TO A SERVER THAT IS TAKEN OUT"
	forgotten outcome = "RETURNING CLIENT MOVED although its server works"
	disobeyed outcome = "COMMAND FAILED"
)

func (o outcome) fails(twin outcome) bool {
	return slices.Contains([]outcome{garbled, stuck, intruded, forgotten, disobeyed}, o) ||
		slices.Contains([]outcome{lost, broken, demoted}, o) && o != twin
}

type finding struct {
	outcome outcome
	round   int
	detail  string
}

// tally counts outcomes at pen and at the peer.
type tally map[outcome][2]int

func (t tally) add(o outcome, pen, peer int) { t[o] = [2]int{t[o][0] + pen, t[o][1] + peer} }

// verdict judges all that has happened so far, and returns the failures in the order of time.
func (w *world) verdict() (counts tally, failures []finding) {
	w.mu.Lock()
	defer w.mu.Unlock()
	counts, peerPlan := tally{}, w.forPeer()
	for twins := range slices.Chunk(w.messages, 2) {
		m := twins[0]
		ours, theirs := w.judge(m), peerPlan.judge(twins[1])
		counts.add(ours, 1, 0)
		counts.add(theirs, 0, 1)
		if ours.fails(theirs) {
			detail := fmt.Sprintf("%s, %s: %s, before that %s; the peer: %s", m.name, m.addr, m.place(), m.lastArrival().place(), theirs)
			failures = append(failures, finding{ours, m.sent, detail})
		}
	}
	for _, f := range w.commands {
		counts.add(f.outcome, 1, 0)
		if f.outcome.fails(obeyed) {
			failures = append(failures, f)
		}
	}
	slices.SortStableFunc(failures, func(a, b finding) int { return a.round - b.round })
	return counts, failures
}

// forPeer returns the plan as the peer knows it: nginx has no checks, commands or memory of clients.
func (p *plan) forPeer() *plan {
	peer := *p
	if p.udp() {
		peer.check, peer.method = "", "roundrobin"
		for round, servers := range p.status {
			peer.status[round] = nil
			for _, s := range servers {
				peer.status[round] = append(peer.status[round], status{fault: s.fault})
			}
		}
	}
	return &peer
}

// lastArrival returns the client's latest earlier message that reached a server, or nil.
func (m *message) lastArrival() *message {
	last := m.before
	for last != nil && last.server == nowhere {
		last = last.before
	}
	return last
}

func (m *message) place() string {
	if m == nil || m.server == nowhere {
		return "no server"
	}
	return fmt.Sprintf("server %d via port %d", m.server, m.via.Port())
}

// judge follows the manual, and knows only the plan and what clients and servers have seen. The
// proxies choose different servers, so each message is judged by the fate of its own.
func (p *plan) judge(m *message) outcome {
	last := m.lastArrival()
	answered := p.dns && last != nil && last.done && !last.deaf && last.via != m.via // which has ended its flow
	continues := last != nil && last.link == m.link && !answered
	switch {
	case m.garbled:
		return garbled
	case p.udp() && m.server != nowhere && p.always(m.server, m.sent, m.arrived, status.leaving):
		if continues && last.server == m.server && !p.hasServer(emergency, m.sent, m.arrived) {
			return stayed
		}
		return intruded
	case !m.done && m.server == nowhere && continues:
		return p.judgeLoss(m, last.server)
	case !m.done:
		return p.judgeLoss(m, m.server)
	case continues && last.server == m.server && last.via == m.via:
		return served
	case continues && p.ever(last.server, last.sent-settle, m.arrived, p.endsSessions):
		return movedAway
	case continues && p.roles[last.server] == emergency && m.server != last.server:
		return movedBack // as the reference says of its clients
	case continues && p.mayLeaveMark(m) && !p.hasLeftMark(last):
		return movedByMark
	case continues:
		return broken
	case m.session && !answered && last != nil && last == m.before && last.done && !p.ever(last.server, last.opened-inFlight, last.ended, p.endsSessions):
		return broken // while it was idle, so that no message was lost
	}
	return p.judgeChoice(m, last)
}

// mayLeaveMark reports whether m is the move that the reference describes for a one-way
// sender. Without a check, UDP servers that were dead together leave the blacklist at different
// moments, and the sender may go from one that is still on it to one that is not.
func (p *plan) mayLeaveMark(m *message) bool {
	last := m.lastArrival()
	if !p.udp() || p.check != "" || !m.deaf || last == nil || last.server == m.server {
		return false
	}
	if p.ever(last.server, last.sent-settle, m.arrived, p.endsSessions) {
		return false // the server's fault explains the move
	}
	for round := max(m.sent-p.recovery(), 0); round < m.sent; round++ {
		if p.status[round][last.server].fault == dead && p.status[round][m.server].fault == dead {
			return true
		}
	}
	return false
}

// hasLeftMark reports whether the sender has made that move since its server was last dead, with m
// or earlier. It has no reason for a second one.
func (p *plan) hasLeftMark(m *message) bool {
	isDead := func(s status) bool { return s.fault == dead }
	for earlier := m; earlier != nil; earlier = earlier.lastArrival() {
		if p.ever(m.server, earlier.sent, m.arrived, isDead) {
			return false
		}
		if p.mayLeaveMark(earlier) {
			return true
		}
	}
	return false
}

// endsSessions reports whether a session need not outlast this status of its server.
func (p *plan) endsSessions(s status) bool {
	if s.fault == hung {
		return p.patroni || p.udp() && p.check != ""
	}
	return s.fault != "" || s.closed || p.udp() && s.leaving()
}

// judgeLoss judges a message that is not done. server is where it or its session went, if known.
func (p *plan) judgeLoss(m *message, server int) outcome {
	sent := m.sent
	if !p.udp() {
		sent = m.opened
	}
	if !p.udp() && server != nowhere {
		switch {
		case p.ever(server, sent, m.ended, func(s status) bool { return s.closed }):
			return lostToClose
		case p.ever(server, sent-inFlight, m.ended, p.endsSessions):
			return lostToFault
		}
		return broken
	}
	failsInService := func(s status) bool { return s.fault != "" && s.command == "" }
	result := lost
	for suspect := range p.roles {
		if server != nowhere && server != suspect || !p.ever(suspect, sent-settle, max(sent, m.arrived)+inFlight, failsInService) {
			continue
		}
		switch {
		case !p.ever(suspect, sent, max(sent, m.arrived)+inFlight, failsInService):
			return lostAfter
		case !p.mustAvoid(suspect, m, sent):
			return lostToFault
		}
		result = stuck
	}
	return result
}

// judgeChoice judges the server that a new connection or flow has got.
func (p *plan) judgeChoice(m, last *message) outcome {
	returns := p.remembers() && m.before != nil
	closedToIt := func(s status) bool { return s.leaving() || s.command == drain && !returns }
	sheds := func(s status) bool { return s.leaving() || s.fault != "" }
	switch {
	case p.always(m.server, m.opened, m.arrived, closedToIt):
		return intruded
	case p.mustAvoid(m.server, m, m.opened):
		return stuck
	case p.hasServer(p.roles[m.server]-1, m.opened, m.arrived):
		return demoted
	case returns && last != nil && last.server != m.server && p.roles[last.server] == regular:
		if !p.ever(last.server, last.opened-p.recovery(), m.arrived, sheds) {
			return forgotten
		}
		return movedAway
	}
	return served
}

// mustAvoid reports whether by a round the proxy has had the means and the time to notice the
// server's fault, and has another server.
func (p *plan) mustAvoid(server int, m *message, round int) bool {
	detectable := map[fault]bool{
		dead: p.check != "" || !p.udp() || m.session,
		off:  p.check != "" && !p.patroni,
		hung: p.checksAnswers() && !p.patroni,
	}
	end := max(round, m.arrived)
	return p.always(server, round-settle, end, func(s status) bool { return detectable[s.fault] }) && p.hasServer(emergency, round, end)
}

// hasServer reports whether a server of this role or a better one is known to be available from one
// round to another.
func (p *plan) hasServer(worst role, from, to int) bool {
	for server, role := range p.roles {
		died := p.ever(server, from-p.recovery(), to, func(s status) bool { return s.fault == dead && s.command == "" })
		if role <= worst && !died && p.always(server, from-settle, to, status.available) {
			return true
		}
	}
	return false
}

// recovery returns for how many rounds a proxy may avoid a server whose port was closed.
func (p *plan) recovery() int {
	if p.udp() && p.check == "" {
		return blacklisted + settle
	}
	return settle
}

// ever reports whether the server's status meets cond in any round from the first to the last.
func (p *plan) ever(server, first, last int, cond func(status) bool) bool {
	for round := max(first, 0); round <= min(last, rounds-1); round++ {
		if cond(p.status[round][server]) {
			return true
		}
	}
	return false
}

func (p *plan) always(server, first, last int, cond func(status) bool) bool {
	return !p.ever(server, first, last, func(s status) bool { return !cond(s) })
}
