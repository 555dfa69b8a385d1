package simulation

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"
)

// An invariant is a promise of the manual. README.md spells them out.
type invariant string

const (
	oneHolder     invariant = "1 one holder"
	checkBound    invariant = "2 bound of track"
	durable       invariant = "3 commands"
	plannedIsSafe invariant = "4 planned steps"
	served        invariant = "5 served"
	follows       invariant = "6 follows"
	pointsAtIt    invariant = "7 notify and provider"
	ordersEnd     invariant = "8 orders end"
	quiet         invariant = "9 quiet"
	reported      invariant = "10 reported"
	adviceWorks   invariant = "11 advice"
	survives      invariant = "12 survival"
	servesOn      invariant = "13 serves on"
	staysDrained  invariant = "14 stays drained"
	identity      invariant = "15 identity"
	replies       invariant = "16 replies"

	connectionLives invariant = "17 connections"
	keepsServer     invariant = "18 steady clients"
	goesOn          invariant = "19 last holder"

	staysEmpty invariant = "20 close and wait"
	catchesUp  invariant = "21 returning holder"
	onePrimary invariant = "22 one primary"

	trueMoves invariant = "23 moves"

	runs invariant = "unexpected exit"
)

// demand ends the history unless ok.
func (s *site) demand(i invariant, ok bool, format string, args ...any) {
	if !ok {
		s.end(string(i), fmt.Sprintf(format, args...))
	}
}

// limit ends the history unless the timer is stopped within a minute.
func (s *site) limit(i invariant, detail string) *time.Timer {
	return time.AfterFunc(time.Minute, func() {
		s.mu.Lock()
		s.end(string(i), detail+"\n"+stacks(func(stack string) bool {
			return strings.Contains(stack, "simulation.(*machine)") || strings.Contains(stack, "(*process).Do")
		}))
	})
}

// eventually demands that fault returns "" by the deadline.
func (s *site) eventually(i invariant, deadline time.Time, fault func() string) {
	began := time.Now()
	for why := fault(); why != ""; why = fault() {
		if !time.Now().Before(deadline) {
			for _, m := range s.all((*machine).runs) {
				m.do("cluster")
			}
			s.end(string(i), why)
		}
		s.sleep(max(time.Second, time.Since(began)/10))
	}
}

// judgeAnswers is called at every change of a kernel or the network.
func (s *site) judgeAnswers() {
	s.judgeHolding()
	if s.isSplit() {
		s.splitAt = time.Now()
	}
	all := s.all((*machine).answers)
	overlap := reunion
	if s.any(func(m *machine) bool { return m.answers() && m.isolated }) {
		overlap = holdTime
	}
	s.demand(oneHolder, len(all) < 2 || s.is("anycast") || time.Since(s.splitAt) < overlap, "%v answer", all)
	for _, m := range all {
		s.demand(checkBound, !s.tracks() || time.Since(m.lastPass) <= trackBound, "%s answers although its check fails", m)
	}
}

// judgeEvent notices the outages that are too short for watchClients.
func (s *site) judgeEvent(event string) {
	outage := strings.Contains(event, "lease lost") || strings.Contains(event, `transferring the address reason="reaches no server`)
	s.demand(plannedIsSafe, !s.protected || !outage, "%s", event)
}

// watchClients demands that planned steps leave no gap that a client's retransmission does not
// bridge. It never returns.
func (s *site) watchClients() {
	for range time.Tick(time.Second / 4) {
		s.mu.Lock()
		progress.Add(1)
		s.judgeHolding()
		s.noteReasonsToMove()
		s.spreadTenures()
		if s.is("database") {
			s.usePool()
		}
		if slices.ContainsFunc(s.entries(virtual[0]), func(m *machine) bool { return m.reachesServers() && !m.noRoute }) {
			s.servedAt = time.Now()
		}
		s.demand(plannedIsSafe, !s.protected || time.Since(s.servedAt) <= s.moveGap(), "clients are no longer served")
		s.mu.Unlock()
	}
}

// form starts a new cluster.
func (s *site) form() {
	for _, m := range s.all((*machine).isMember) {
		m.start()
	}
	applyRevision(s.machines[0])
	s.sleep(steady)
	s.eventually(served, s.deadline(), s.unserved)
	if s.is("clients") {
		addClients(s)
		go s.runClients()
		s.sleep(2 * time.Second)
	}
	s.endRest()
}

// rest leaves every fault in place, and demands what the manual promises for them.
func (s *site) rest() {
	deadline := s.settle()
	s.eventually(oneHolder, deadline, s.unentitled)
	s.eventually(identity, deadline, s.admittedClone)
	if s.repeatReloads() {
		deadline = s.settle()
	}
	if s.followAdvice() {
		deadline = s.settle()
	}
	s.eventually(follows, deadline, s.wrongServer)
	s.eventually(follows, deadline, s.wrongLocalServer)
	s.eventually(onePrimary, deadline, s.wrongPrimary)
	s.noteSuccessor()
	s.judgeSessions()
	if s.waitingUpgrade() != "" {
		s.eventually(ordersEnd, s.deadline().Add(time.Minute), s.waitingUpgrade)
		deadline = s.settle()
	}
	if s.waitingDrain() != "" {
		s.eventually(ordersEnd, deadline, s.waitingDrain)
		deadline = s.settle()
	}
	// The pause between orders is up to half of the time since the expiry, which the site's age bounds.
	s.eventually(follows, deadline.Add(max(2*time.Minute, time.Since(s.began)/2)), s.missingCertificate)
	s.eventually(follows, deadline, s.wrongCertificate)
	s.eventually(pointsAtIt, deadline, s.wrongPointer)
	s.eventually(durable, deadline, s.wrongSettings)
	s.eventually(durable, deadline, s.tornRevision)
	s.eventually(reported, deadline, s.unreported)
	s.eventually(trueMoves, deadline, s.wrongMoves)
	s.endRest()
}

func (s *site) endRest() {
	s.dropBroken()
	s.openSessions()
	for _, m := range s.all((*machine).runs) {
		m.knowsHeld = slices.ContainsFunc(s.entries(virtual[1]), func(h *machine) bool { return h == m || h.hears(m) })
		m.ordered = m.ordered && !m.hasQuorum() // an order ends when the other node is back
	}
	s.atRest, s.protected = true, s.isServed(virtual[0])
}

// settle waits until clients are served and nothing happens any more. It returns the time by which
// everything else must be right.
func (s *site) settle() time.Time {
	const (
		silence  = 5 * time.Second
		noticing = 14 * time.Second // standbys test the servers every ten, and then ask the holder
	)
	began, deadline := time.Now(), s.deadline()
	s.eventually(served, deadline, s.unserved)
	s.eventually(quiet, deadline.Add(2*time.Minute), func() string {
		if min(time.Since(began), time.Since(s.lastEventAt)) < silence || time.Since(s.faultAt) < noticing {
			return "events go on: " + s.lastEvent
		}
		return ""
	})
	s.eventually(identity, deadline, s.notJoined)
	s.eventually(served, deadline, s.unserved)
	return deadline
}

func (s *site) unentitled() string {
	all := s.all((*machine).answers)
	for _, m := range all {
		switch {
		case s.is("anycast"):
		case !s.any(m.hears) && !m.mayHoldAlone() && !m.isOnlyVoter():
			return m.name + " answers without a quorum"
		case len(all) > 1 && m.status().Quorum:
			return fmt.Sprintf("%v answer, although %s has a quorum", all, m)
		}
	}
	return ""
}

func (s *site) unserved() string {
	for _, a := range virtual {
		able := s.all(func(m *machine) bool {
			return (m.couldServe(a) || (m == s.incumbent || m.couldResume()) && m.has(a)) && m.expects(a)
		})
		if len(able) > 0 && !s.isStuck() && !s.isServed(a) {
			return fmt.Sprintf("%s is not served, although %v could", a, able)
		}
	}
	for _, m := range s.machines {
		if s.is("anycast") && m.couldServe(virtual[0]) && m.hasValidFile() && !m.answers() {
			return m.name + " does not announce"
		}
	}
	return ""
}

// repeatReloads repeats those that were refused, and reports whether there were any. The files
// differ only in local keywords, which need no quorum, but a disk and the certificate files.
func (s *site) repeatReloads() bool {
	behind := s.all(func(m *machine) bool {
		return m.runs() && m.loaded != m.file && !s.servers.dnsFails && s.disksWork() && m.hasValidFile() && m.status().Settled
	})
	for _, m := range behind {
		reply, ok := m.reload()
		s.demand(served, ok, "%s refuses to reload: %s", m, reply)
	}
	return len(behind) > 0
}

func (s *site) wrongServer() string {
	for _, m := range s.entries(virtual[0]) {
		if !m.isSound() {
			continue
		}
		if why := s.missesPrimary(m, virtual[0]); why != "" {
			return why
		}
		for _, c := range s.sessions {
			// Those to an earlier address "continue". A draining node has its verdicts from the log.
			informed := c.peer == nil || c.peer.machine == m || s.disksWork() || m.hasQuorum() && c.peer.machine.canVote()
			if informed && c.reply.Addr() == s.servers.addr(1-s.servers.primary) && c.works() {
				return fmt.Sprintf("%s keeps a connection to the former primary", c.peer.machine)
			}
		}
	}
	return ""
}

// wrongLocalServer demands that `serve_standby` works in every role, with or without a quorum. The
// third node of a pair may never have got the settings.
func (s *site) wrongLocalServer() (why string) {
	for _, m := range s.all((*machine).listens) {
		if s.is("local") && m.isSound() && !m.isWitness() && (!s.grown && !m.blank && !m.isStuckInStart() || m.status().Settled) {
			why += s.missesPrimary(m, localService.Addr())
		}
	}
	return why
}

func (s *site) missesPrimary(m *machine, a netip.Addr) string {
	got, want := s.serverThrough(m, a), s.servers.addr(s.servers.primary)
	if !got.IsValid() || s.servers.isReplica(got) || got != want && !s.servers.dnsFails {
		return fmt.Sprintf("%s sends clients of %s to %s instead of %s", m, a, got, want)
	}
	return ""
}

func (s *site) missingCertificate() string {
	couldRelieve := func(m *machine) bool { return m.runs() && !m.isWitness() && m.hasWorkingDisk() }
	if s.is("acme") && !s.any(couldRelieve) && s.any(func(m *machine) bool { return m.runs() && m.isWitness() && m.status().Leader == m.status().Self }) {
		return ""
	}
	for _, m := range s.entries(virtual[0]) {
		if s.is("acme") && s.ca.failing == "" && m.canStoreChanges() && m.isSound() && (!s.is("anycast") || m.hearsLeader()) && !s.hasCertificate(m) {
			return m.name + " has no valid certificate"
		}
	}
	return ""
}

// judgeSessions demands that planned steps have kept all connections, which only ARP can, and only if
// the election takes less than a drain waits.
func (s *site) judgeSessions() {
	for _, c := range s.dropBroken() {
		s.demand(plannedIsSafe, !s.protected || !s.is("arp") || s.slowestSync >= time.Second, "a session to %s is lost", c.remote)
	}
}

// waitingUpgrade also ends the drains, for which an upgrade may wait an hour.
func (s *site) waitingUpgrade() string {
	// The new program may be why a node lacks a service, so the others wait for it.
	if !s.isWhole() || !s.canSpareAVote() || s.any((*machine).isPartlyEligible) || s.any((*machine).startedWithoutCertificate) {
		return ""
	}
	for _, m := range s.machines {
		if m.runs() && m.upgrading && (!m.answers() || m.hasSuccessor()) {
			s.endDrains()
			return fmt.Sprintf("%s does not restart: %s", m, m.status().UpgradeWaits)
		}
	}
	return ""
}

func (s *site) endDrains() {
	for _, m := range s.all(func(m *machine) bool { return m.holds() && !m.answers() && s.is("arp") }) {
		m.do("cluster close " + m.name)
	}
}

// waitingDrain also ends the drains beside a cut: a move waits for a draining node that the
// successor does not hear.
func (s *site) waitingDrain() string {
	for _, m := range s.all((*machine).answers) {
		// An anycast node withdraws by itself, when it has stored the drain.
		if m.drained == yes && m.hasSuccessor() && (!s.is("anycast") || m.disk.stores()) {
			if !s.isConnected() {
				s.endDrains()
			}
			return m.name + " is drained, and keeps the address"
		}
	}
	return ""
}

func (s *site) wrongPointer() string {
	holders := s.all((*machine).answers)
	for _, m := range s.all((*machine).runs) {
		switch {
		case m.answers() && s.is("exec") && !m.isSound():
		case m.answers() != (m.notified == "holder"):
			return fmt.Sprintf("%v answer, and the last notify on %s was %q", holders, m, m.notified)
		case !m.answers() || s.is("anycast"):
		case s.is("exec") && s.provider[virtual[0]] != m:
			return fmt.Sprintf("%s holds, and the provider sends to %s", m, s.provider[virtual[0]])
		case s.notifiedHolder != m && (!s.is("pair") || m.hears(s.notifiedHolder)):
			return fmt.Sprintf("%s holds, and the last notify holder was on %s", m, s.notifiedHolder)
		}
	}
	return ""
}

// wrongSettings looks for refused changes on all nodes, and for acknowledged ones on the holder and
// in a whole cluster. A forced change is only on its own node until the pair meets.
func (s *site) wrongSettings() string {
	for _, m := range s.all((*machine).runs) {
		current := s.isWhole() && m.hasQuorum() || m.answers() && !s.is("anycast")
		for i, c := range s.changes {
			reply, _ := m.ask(c.query)
			switch has := strings.Contains(reply, c.sign); {
			case has && c.applied == no:
				return fmt.Sprintf("%s has change %d, which was refused", m, i+1)
			case !has && c.applied == yes && current && (c.forcedOn == nil || c.forcedOn == m || s.isWhole()):
				return fmt.Sprintf("%s lacks change %d", m, i+1)
			}
		}
	}
	return ""
}

// unreported demands a problem on every node if clients are not served, or would not be after the
// holder's failure. The manual excepts drained nodes, replicas, and a route that all nodes lack.
// A standby tries its token only hourly, and a certificate that is loaded outlives its file.
func (s *site) unreported() string {
	hasSpare := s.any(func(m *machine) bool { return m.answers() && m.hasSuccessor() })
	excused := s.is("track-one") || s.any(func(m *machine) bool {
		return m.drained != no || m.noToken || m.runs() && !m.lostCertificateAt.Before(m.started)
	})
	noRoutes := s.any(func(m *machine) bool { return m.answers() && m.noRoute })
	unheld := len(s.entries(virtual[1])) == 0 && s.any(func(m *machine) bool { return m.couldServe(virtual[1]) })
	allVote := (s.isConnected() || s.isPairAgain()) && !s.any(func(m *machine) bool { return !m.canVote() })
	if allVote && !unheld && (s.isServed(virtual[0]) && (hasSpare || excused) || noRoutes) {
		return ""
	}
	for _, m := range s.all((*machine).runs) {
		// The replica fails its check all the time.
		if !slices.ContainsFunc(m.problems(), func(p problem) bool { return p.Kind != "server_down" }) {
			return m.name + " reports no problem"
		}
	}
	return ""
}

var (
	adviceInTable = regexp.MustCompile("(?m)^address: .*`(cluster [^`]+)`")
	adviceForLoss = regexp.MustCompile(`penctl (cluster remove (\S+))`)
)

// followAdvice runs the command that the table recommends to the only running node, and reports
// whether there was one.
func (s *site) followAdvice() bool {
	running := s.all((*machine).runs)
	if len(running) != 1 || running[0].stopping {
		return false
	}
	m := running[0]
	table, _ := m.ask("cluster")
	advice := adviceInTable.FindStringSubmatch(table)
	if advice == nil {
		return false
	}
	takeover := advice[1] == "cluster takeover"
	// A standby tries the provider only hourly, so it may not know yet.
	if takeover && s.is("exec") && (m.noToken || m.isolated) && s.providerFailed[m].Before(m.started) {
		return false
	}
	m.ordered = m.ordered || takeover
	m.drained = min(m.drained, maybe)
	reply, ok := m.do(advice[1])
	if takeover && m.noToken && strings.Contains(reply, "keeps trying") {
		reply, _ = m.do(advice[1]) // a script that repeats the command must not be told of a success
		ok = strings.Contains(reply, "keeps trying")
	}
	s.demand(adviceWorks, ok && (!takeover || m.answers()), "%s recommends %s, and replies: %s", m, advice[1], reply)
	m.drained = no
	m.recordUndrain(m)
	return true
}

// removeLost ends a history: a node that does not run is gone for good.
func (s *site) removeLost() {
	s.protected = false
	for _, m := range s.all((*machine).runs) {
		for _, p := range m.problems() {
			advice := adviceForLoss.FindStringSubmatch(p.Fix)
			if advice != nil && s.any(func(o *machine) bool { return o.name == advice[2] && !o.runs() }) {
				reply, ok := m.do(advice[1])
				s.demand(adviceWorks, ok || strings.Contains(reply, "no space left"), "%s recommends %s, and replies: %s", m, advice[1], reply)
				return
			}
		}
	}
}

// countSurvivors cuts the holder's power, and compares the flows that go on with what it has said.
func countSurvivors(m *machine) {
	s := m.site
	flows := func() (n int) {
		s.dropBroken()
		for _, c := range s.sessions {
			if c.datagrams {
				n++
			}
		}
		return n
	}
	s.sleep(2 * time.Second) // for the newest flow to be published
	before, said := flows(), m.status().Survival
	total := said.Protected
	for _, n := range said.Unprotected {
		total += n
	}
	known := before
	for _, c := range s.sessions {
		if c.datagrams && s.isSplit() && m.udp[c.reply] == nil { // the other holder's
			known--
		}
	}
	s.demand(survives, total >= known, "%s counts %d of %d flows", m, total, known)
	powerOff(m)
	s.settle()
	// It also counts flows whose clients have given up.
	lost := before - flows()
	s.demand(survives, lost <= total-said.Protected, "%s has said that %d of %d flows would survive, and %d are lost", m, said.Protected, total, lost)
}
