package simulation

import (
	"encoding/json"
	"net/netip"
	"time"
)

// This file says what the manual promises for the present faults.

// knowledge is what the operator knows of a command's effect.
type knowledge int

const (
	no knowledge = iota
	maybe
	yes
)

// memory is what the model keeps of a history.
type memory struct {
	changes   []change
	splitAt   time.Time // when a pair was last split
	grown     bool      // a pair's third node has been started
	atRest    bool      // no step since the last rest
	protected bool      // clients were served at the last rest, and all steps since were planned
	faultAt   time.Time // of the last step that was not planned
	orderedAt time.Time // of the last one that was
	playedAt  time.Time // of the last line
	servedAt  time.Time

	slowestSync  time.Duration // of any disk so far
	incumbent    *machine      // the last to answer, while it has no reason to stop
	answeredAt   time.Time
	lastHolder   *process
	holderBefore *process // the value of lastHolder before that
}

// A change is in force on a node whose reply to query contains sign.
type change struct {
	query, sign string
	applied     knowledge
	forcedOn    *machine
}

var heartbeatTimeouts = map[string]time.Duration{"fast": time.Second / 10, "lan": time.Second / 5, "vm": time.Second / 2, "wan": time.Second}

const (
	trackBound = 5*time.Second + time.Second // reference/tracking.md, "Time to release the address", with the longest timing
	lonelyWait = 30 * time.Second            // of a node that starts alone
	reunion    = 2 * time.Second             // for a pair to hear each other again
	holdTime   = 3 * time.Second             // of a pair's holder without its gateway, with the longest timing
	// reaction is the 15 s in which a standby notices lost servers, plus `resolve` and `health_interval`.
	reaction = 25 * time.Second
	// longestPause is that between two moves for a fault, and between checks of a failed provider.
	longestPause = 5 * time.Minute
)

func (m *machine) runs() bool           { return m.up && !m.dead }
func (m *machine) canVote() bool        { return m.disk.stores() && !m.blank }
func (m *machine) isWitness() bool      { return m.site.is("witness") && m.name == "n3" }
func (m *machine) passes() bool         { return m.loaded.check != m.brokenCheck }
func (m *machine) reachesServers() bool { return !m.isolated && !m.noServers }
func (m *machine) isMember() bool       { return m.name != "n3" || !m.site.is("pair") || m.site.grown }

func (m *machine) wiredTo(o *machine) bool {
	return m == o || !m.isolated && !o.isolated && !m.cutFrom[o]
}

func (m *machine) hears(o *machine) bool { return m != o && m.runs() && o.runs() && m.wiredTo(o) }

func (s *site) hasFallback() bool { return s.is("pair") && s.is("arp") && !s.is("hold") }

func (s *site) disksWork() bool { return !s.any(func(m *machine) bool { return !m.hasWorkingDisk() }) }

// isWhole reports whether all members are connected, and have their votes and their disks.
func (s *site) isWhole() bool {
	return s.isConnected() && s.disksWork() && !s.any(func(m *machine) bool { return m.blank })
}

// isConnected reports whether all members run and hear each other.
func (s *site) isConnected() bool {
	return !s.any(func(m *machine) bool {
		return m.isMember() && s.any(func(o *machine) bool { return o.isMember() && o != m && !m.hears(o) })
	})
}

// isPairAgain reports whether a pair's third node has no vote, and is no longer listed.
func (s *site) isPairAgain() bool {
	a, b := s.machines[0], s.machines[1]
	return s.grown && a.hears(b) && a.loaded.peers == 2 && b.loaded.peers == 2 && a.status().Voters == 2
}

// isSplit reports whether both nodes of a pair may hold the address: cluster.md, "The remaining
// risk", and the warning about `cluster takeover`.
func (s *site) isSplit() bool {
	a, b := s.machines[0], s.machines[1]
	return s.is("pair") && !a.wiredTo(b) && a.mayHoldAlone() && b.mayHoldAlone()
}

func (m *machine) mayHoldAlone() bool { return m.ordered || m.site.hasFallback() && !m.isolated }

// isOnlyVoter reports whether m has dropped the vote of its pair's reinstalled node, which has no new one yet.
func (m *machine) isOnlyVoter() bool {
	return m.site.is("pair") && m.next().blank && m.status().Voters == 1
}

// hasQuorum reports whether m hears a majority that can elect it. The third node of a pair may or may
// not have got its vote, so there the replies decide.
func (m *machine) hasQuorum() bool {
	return m.site.any(func(o *machine) bool {
		withNewcomer := m.site.grown && (m.name == "n3" || o.name == "n3")
		return m.hears(o) && m.canVote() && o.canVote() && (!withNewcomer || m.status().Voters == 3 && o.status().Voters == 3)
	})
}

// fallsBack reports whether m serves without the other node of a pair.
func (m *machine) fallsBack() bool {
	return m.site.hasFallback() && !m.site.grown && m.first.peers == 2 && !m.blank && m.seesNetwork()
}

// seesNetwork reports whether the router answers m, or the other machine refuses its connects.
func (m *machine) seesNetwork() bool {
	o := m.next()
	return !m.site.routerDown || o.dead && !o.off && m.wiredTo(o)
}

// isStuckInStart reports whether m's disk has broken before the sync with which raft starts.
func (m *machine) isStuckInStart() bool {
	return !m.disk.stores() && m.disk.brokeAt.Sub(m.started) <= m.disk.syncTime
}

// mayTake reports whether the cluster's rules let m take the addresses. A node of a pair that cannot
// vote does so only while the other voter is away.
func (m *machine) mayTake() bool {
	if m.isStuckInStart() {
		return false
	}
	alone := !m.hears(m.next()) || m.next().blank
	return m.site.is("anycast") && !m.blank || m.fallsBack() && (m.canVote() || alone) || m.hasQuorum()
}

// canStoreChanges reports whether a change that m makes gets into the log, or among its forced changes.
func (m *machine) canStoreChanges() bool {
	return m.hasQuorum() || m.hasWorkingDisk() && m.mayHoldAlone() || m.site.disksWork()
}

// canSpareAVote reports whether a whole cluster goes on without one of its nodes.
func (s *site) canSpareAVote() bool {
	if s.any(func(m *machine) bool { return m.loaded.peers == 3 }) && !s.machines[2].runs() {
		return false // a listed node is down
	}
	return s.is("anycast") || s.machines[2].hasQuorum() || s.machines[0].fallsBack() && s.machines[1].fallsBack()
}

// isEligible reports whether m may hold the addresses, as far as it depends on m alone.
func (m *machine) isEligible() bool {
	return m.runs() && !m.stopping && !m.isWitness() && !m.isolated && m.passes() && m.drained == no
}

// isSound reports whether clients are served if m holds the addresses.
func (m *machine) isSound() bool { return m.reachesServers() && !m.noRoute && !m.noToken }

// couldServe reports whether m is permitted and able to serve an address.
func (m *machine) couldServe(a netip.Addr) bool {
	return m.isEligible() && m.isSound() && m.has(a) && m.mayTake()
}

// couldResume reports whether m is the last holder, still has its connections, and could serve again. A
// drain does not prevent that, if it has a quorum, and no failed disk or cut link is in the way.
func (m *machine) couldResume() bool {
	s := m.site
	interrupted := s.lastHolder == m.process && m.mayResetAt.Before(m.answeredAt) && !s.is("anycast")
	return interrupted && m.isSound() && m.mayTake() && m.hasQuorum() && s.disksWork() && len(m.cutFrom) == 0
}

// expects reports whether m knows a to be "one of the holder's addresses". Any other may stem from
// an old file, and is only reported as unheld.
func (m *machine) expects(a netip.Addr) bool { return a == virtual[0] || m.knowsHeld || m.answers() }

// isPartlyEligible reports whether m lacks an address that is held.
func (m *machine) isPartlyEligible() bool {
	return m.runs() && !m.isWitness() && !m.has(virtual[1]) && len(m.site.entries(virtual[1])) > 0
}

// hearsLeader reports whether m gets the cluster's changes. Beside a cut, that depends on who leads.
func (m *machine) hearsLeader() bool {
	return m.hasQuorum() && (len(m.cutFrom) == 0 || m.status().Leader != "")
}

// isStuck reports whether the holder stays despite a fault, as the reference says under "Choice of the
// holder": without its servers if a service has `source` or UDP, and without its route if it hears no better
// node. A move for servers also needs a successor that can be elected, and whose disk has room.
func (s *site) isStuck() bool {
	hasRelief := s.any(func(o *machine) bool { return o.couldServe(virtual[0]) && o.hasQuorum() && o.hasWorkingDisk() })
	return s.any(func(m *machine) bool {
		return m.answers() && !s.is("anycast") && (m.noServers && (s.hasFlows() || !hasRelief) || m.noRoute && !m.hasSuccessor())
	})
}

// hasSuccessor reports whether m could pass all its addresses to a node without a fault.
func (m *machine) hasSuccessor() bool {
	return m.site.any(func(o *machine) bool {
		electable := o.hasQuorum() || m.site.is("anycast")
		return m.hears(o) && electable && o.hasWorkingDisk() && o.hasValidFile() && o.couldServe(m.addresses[len(m.addresses)-1])
	})
}

// deadline returns when the cluster must have reacted to the steps so far.
func (s *site) deadline() time.Time {
	var wait time.Duration
	if s.any(func(m *machine) bool { return !m.up && !m.dead && m.disk.fault != stalling }) {
		wait = lonelyWait // its disk has just been repaired, so it is about to start
	}
	for _, m := range s.all((*machine).runs) {
		if !m.hasQuorum() || s.any(func(o *machine) bool { return o.runs() && o.stopping }) {
			wait = max(wait, lonelyWait-time.Since(m.started))
		}
		if at, failed := s.providerFailed[m]; failed && m.isSound() {
			wait = max(wait, longestPause-time.Since(at))
		}
		if m.loaded.vips < len(virtual) && s.any(func(o *machine) bool { return o.has(virtual[1]) }) {
			wait = longestPause
		}
	}
	return time.Now().Add(wait + reaction + 20*s.slowestSync)
}

// status is a part of `cluster json`.
type status struct {
	Quorum, Settled bool
	Self, Leader    string
	Voters          int
	Members         []row
	UpgradeWaits    string `json:"upgrade_waits"`
	Survival        struct {
		Protected   int
		Unprotected map[string]int
	}
}

type row struct {
	Addr, Role string
	Self       bool
}

func (r row) votes() bool { return r.Role == "voter" || r.Role == "witness" }

func (m *machine) status() (s status) {
	if reply, ok := m.ask("cluster json"); ok {
		must(json.Unmarshal([]byte(reply), &s))
	}
	return s
}

type problem struct{ Kind, Text, Fix string }

// problems returns the list that the status page, `doctor` and the alerts share.
func (m *machine) problems() []problem {
	reply, ok := m.ask("facts")
	if !ok {
		return []problem{{Text: reply}}
	}
	var facts struct{ Problems []problem }
	must(json.Unmarshal([]byte(reply), &facts))
	return facts.Problems
}
