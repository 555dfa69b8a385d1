package simulation

import "time"

// This file judges, at every moment, who gives up the addresses and who takes them.

// steady is how long a condition must have held before no earlier fault can still take effect.
const steady = 5 * time.Second

// moveGap is the longest time without a holder in a move: what a client's retransmission bridges,
// plus the syncs of a transfer and an election.
func (s *site) moveGap() time.Duration { return 3*time.Second + 10*s.slowestSync }

// since keeps t at the time from which a condition has held; zero: it does not hold.
func since(t time.Time, holds bool) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case t.IsZero():
		return time.Now()
	}
	return t
}

// note keeps t at the time at which a condition has last held.
func note(t *time.Time, holds bool) {
	if holds {
		*t = time.Now()
	}
}

func wasSteady(from, until time.Time) bool { return !from.IsZero() && until.Sub(from) >= steady }

// hasNoReasonToStop reports whether m runs, passes its tracks, reaches its clients and a server, and
// is in touch with a majority or needs none. Its disk and its certificate do not matter.
func (m *machine) hasNoReasonToStop() bool {
	s := m.site
	return wasSteady(m.soundSince, time.Now()) && (s.is("anycast") || m.fallsBack() && m.canVote() || s.any(m.keepsInTouch))
}

// keepsInTouch reports whether o renews m's lease. A node that cannot store a new term does so only
// in the term that it knew when its disk broke.
func (m *machine) keepsInTouch(o *machine) bool {
	for _, d := range []disk{m.disk, o.disk} {
		if !d.stores() && (!wasSteady(m.heardSince[o], d.brokeAt) || d.brokeAt.Sub(m.since) < time.Second+4*m.site.slowestSync) {
			return false
		}
	}
	return wasSteady(m.heardSince[o], time.Now()) && !o.blank && !m.site.grown
}

// judgeHolding demands that a holder without a reason to stop leaves the addresses only to a successor.
func (s *site) judgeHolding() {
	s.noteTenures()
	for _, m := range s.machines {
		m.soundSince = since(m.soundSince, m.listens() && !m.upgrading && m.passes() && m.isSound())
		m.storingSince = since(m.storingSince, m.runs() && m.hasWorkingDisk() && !m.blank)
		note(&m.answeredAt, m.answers())
		note(&m.mayResetAt, m.mayReset())
		for _, o := range s.machines {
			m.heardSince[o] = since(m.heardSince[o], m.hears(o) && o.listens())
		}
	}
	if s.any((*machine).answers) {
		s.incumbent, s.answeredAt = nil, time.Now()
		for _, m := range s.machines {
			if m.answers() && m.hasNoReasonToStop() {
				s.incumbent = m
			}
		}
		return
	}
	// A fault that comes when a move is already decided may keep the successor from being elected.
	overtaken := s.answeredAt.Sub(s.faultAt) < 10*latency+4*s.slowestSync
	if s.incumbent == nil || !s.incumbent.hasNoReasonToStop() || overtaken {
		s.incumbent = nil
		return
	}
	s.demand(servesOn, time.Since(s.answeredAt) <= s.moveGap(), "%s has given the addresses to nobody", s.incumbent)
}

// judgeTake is called when m begins to answer. A drained node may only finish a move that was under
// way, resume as the last holder, or serve where the provider still sends the clients.
func (s *site) judgeTake(m *machine) {
	excused := time.Since(m.drainedAt) <= s.moveGap() || s.isLastKnownHolder(m.process) || s.provider[virtual[0]] == m
	s.demand(staysDrained, m.drained != yes || excused, "%s is drained, and takes the addresses", m)
	if last := s.lastHolder; last != nil && last != m.process && !s.is("anycast") {
		getsClients := s.is("exec") && s.provider[virtual[0]] == m
		s.demand(goesOn, getsClients || last.mayBeReplaced(), "%s takes the addresses, although %s could go on", m, last.machine)
	}
	s.lastHolder, s.holderBefore = m.process, s.lastHolder
}

// isLastKnownHolder reports whether p has held last, or its successor has died before it could tell anybody.
func (s *site) isLastKnownHolder(p *process) bool {
	last := s.lastHolder
	return last == p || s.holderBefore == p && last.dead && last.answeredAt.Sub(last.since) < 10*latency
}

// mayBeReplaced reports whether there has been a reason for a move since shortly before p last answered.
func (p *process) mayBeReplaced() bool {
	s := p.site
	lately := func(t time.Time, d time.Duration) bool { return t.After(p.answeredAt.Add(-d - 20*s.slowestSync)) }
	if p.dead || p.mayHaveGivenUp() {
		return true
	}
	return p.machine.hasFlaw() || lately(p.flawAt, reaction) || lately(p.rivalAt, steady) || lately(s.orderedAt, steady)
}

// noteReasonsToMove is not called within a line, so a fault of all nodes begins and ends at once.
func (s *site) noteReasonsToMove() {
	for _, m := range s.all((*machine).runs) {
		// Failed checks of the provider are excused only while the node keeps connections.
		note(&m.flawAt, m.hasFlaw() || s.is("exec") && m.isolated && m.mayHaveGivenUp())
		note(&m.rivalAt, m.hasRival())
	}
}

// hasFlaw reports whether another node may be the better holder, even if all are connected.
func (m *machine) hasFlaw() bool {
	leaves := m.stopping || m.upgrading || m.drained != no || m.site.is("preempt") && m.name != "n1"
	lacksAddress := !m.has(virtual[1]) && m.site.any(func(o *machine) bool { return o.has(virtual[1]) })
	return leaves || lacksAddress || !m.passes() || m.noServers || m.noRoute || m.noToken || m.badCertificate || m.disk != m.site.newDisk()
}

// hasRival reports whether a node that does not hear m could take the addresses.
func (m *machine) hasRival() bool {
	return m.site.any(func(o *machine) bool {
		return o.runs() && !o.wiredTo(m) && (o.mayHoldAlone() || m.site.any(o.hears))
	})
}
