package simulation

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// This file has machines that lose their identity, or get that of another.

// mayBeReinstalled keeps to the manual's "one node at a time".
func (m *machine) mayBeReinstalled() bool {
	return !m.site.is("growing") && !m.site.any(func(o *machine) bool { return o != m && o.blank })
}

// wipe gives a machine a new, empty disk. What only that node knew is lost.
func (m *machine) wipe() {
	s := m.site
	m.kill()
	m.loseVisits()
	m.dirs++
	m.installs++
	m.disk, m.drained = s.newDisk(), min(m.drained, maybe)
	for i, c := range s.changes {
		if c.forcedOn == m {
			s.changes[i].applied = min(c.applied, maybe)
		}
	}
}

func reinstall(m *machine) {
	m.wipe()
	m.blank = true
	m.start()
}

// replace is reinstall with time to join again.
func replace(m *machine) {
	reinstall(m)
	m.site.settle()
}

// reinstallAll founds a new cluster on the same machines.
func reinstallAll(s *site) {
	if !s.isWhole() || s.is("growing") || s.servers.dnsFails || s.clone != nil {
		return
	}
	members := s.all((*machine).isMember)
	for _, m := range members {
		m.wipe()
		m.blank, m.drained = false, no
	}
	for _, c := range s.steadyClients {
		c.forget()
	}
	s.changes, s.ca.unfetched = nil, false
	for _, m := range members {
		m.start()
	}
	s.settle()
}

// notJoined demands that a reinstalled node gets its vote where the others can agree on that.
func (s *site) notJoined() string {
	for _, m := range s.all(func(m *machine) bool { return m.blank && m.runs() }) {
		if slices.ContainsFunc(m.status().Members, func(r row) bool { return r.Self && r.votes() }) {
			m.blank = false
		} else if !s.is("pair") && s.isConnected() && s.disksWork() {
			return m.name + " is reinstalled, and does not join"
		}
	}
	return ""
}

// recoverPair demands that both nodes of a pair name the command that admits the reinstalled one, and
// that it works.
func recoverPair(m *machine) {
	s, survivor := m.site, m.next()
	for _, o := range []*machine{m, survivor} {
		table, _ := o.do("cluster")
		s.demand(adviceWorks, strings.Contains(fmt.Sprint(table, o.problems()), "cluster recover"), "%s does not recommend cluster recover", o)
	}
	reply, ok := survivor.do("cluster recover shop")
	s.demand(adviceWorks, ok, "%s recommends cluster recover, and replies: %s", survivor, reply)
	s.eventually(adviceWorks, s.deadline(), func() string {
		if s.notJoined(); m.blank {
			return m.name + " does not join after cluster recover"
		}
		return ""
	})
}

func (m *machine) awaitsRecovery() bool {
	return m.blank && m.site.atRest && m.site.is("pair") && m.hears(m.next()) && m.hasWorkingDisk() && m.next().hasWorkingDisk()
}

var cloneAddress = netip.MustParseAddr("10.0.0.7")

// cloneFile turns a node's file into that of a test site on the same network.
var cloneFile = strings.NewReplacer("10.0.0.10", "10.0.0.20", "10.0.0.11", "10.0.0.21",
	"10.0.0.1:", "10.0.0.7:", "10.0.0.2:", "10.0.0.8:", "10.0.0.3:", "10.0.0.9:")

func (m *machine) isClone() bool { return m == m.site.clone }

// startClone starts a copy of a machine with other addresses. It is none of site.machines, so the
// model expects the cluster to behave as if it were not there.
func startClone(of *machine) {
	s := of.site
	s.clone = s.newMachine("clone", cloneAddress)
	s.clone.file = of.file
	s.awaitIdle()
	copyDir(of.dataDir(), s.clone.dataDir())
	s.clone.start()
}

// banOnClone makes a change that must not reach the cluster.
func banOnClone(s *site) {
	if s.clone != nil {
		const client = "198.51.100.99"
		s.clone.do("ban " + client)
		s.changes = append(s.changes, change{query: "bans", sign: client, applied: no})
	}
}

func (s *site) admittedClone() string {
	for _, m := range s.all((*machine).runs) {
		if s.clone != nil && slices.ContainsFunc(m.status().Members, func(r row) bool {
			return strings.HasPrefix(r.Addr, cloneAddress.String()) && r.votes()
		}) {
			return m.name + " takes the clone for a voter"
		}
	}
	return ""
}
