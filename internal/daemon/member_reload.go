package daemon

import (
	"fmt"
	"slices"
	"strings"

	"pen/cluster"
	"pen/internal/commands"
	"pen/internal/config"
	"pen/state"
)

// fileRead follows what this node's file says otherwise about who is in the cluster, peers, preempt and timing, and about
// the virtual addresses. All else that it says about the cluster counts from the next start, and so does what this node itself
// can not become while it runs: the words are those, and the notes for who asked.
func (m *member) fileRead(plan *config.Plan, before *state.View) (change func(*config.Local), words, notes []string) {
	back := m.revertsPeerFile(m.fileSettingsView, plan, before, m.node.View())
	now, file := m.local.Load().Membership, plan.Local.Membership
	if words := now.Differs(file); slices.Contains(words, "peers") || slices.Contains(words, "preempt") {
		peers, told := m.adaptPeers(file.Peers)
		if err := m.node.SetPeers(peersOf(peers), file.Preempt); err != nil {
			notes = append(notes, fmt.Sprintf("peers: %v", err)) // the rest is in force
		} else {
			m.log.Info("peers taken over", "peers", file.Peers, "preempt", file.Preempt, "before", now.Peers)
			notes, now = told, mergedMembership(now, file)
		}
	}
	note, restart := m.readVIPs(&plan.Local)
	if note != "" {
		notes = append(notes, note)
	}
	if slices.Contains(now.Differs(file), "timing") {
		if note := m.changeTiming(&file); note != "" {
			notes = append(notes, note)
		}
		now.Heartbeat = m.node.Heartbeat()
	}
	now.VIPs = m.local.Load().VIPs
	words = now.Differs(file)
	if !restart {
		words = slices.DeleteFunc(words, func(w string) bool { return w == "vip" })
	}
	m.fileSettingsView = plan
	m.node.SetDigest(digest(plan.View, file))
	if back != "" {
		notes = append(notes, "warning: "+back)
		m.log.Warn(back)
	}
	return func(l *config.Local) {
		now.VIPs = l.VIPs
		l.Membership = now
	}, words, notes
}

// mergedMembership is what counts after a reload. What a node does without a majority goes
// with a new list: the rule of the old one may be an error there.
func mergedMembership(now, file config.Membership) config.Membership {
	if slices.Contains(now.Differs(file), "peers") {
		now.QuorumLoss = file.QuorumLoss
	}
	now.Peers, now.Preempt = file.Peers, file.Preempt
	return now
}

// adaptPeers is a list as far as this process can follow it.
func (m *member) adaptPeers(peers []config.Peer) (all []config.Peer, told []string) {
	all = slices.Clone(peers)
	i := slices.IndexFunc(all, func(p config.Peer) bool { return p.Addr == m.self.Addr })
	switch {
	case i < 0:
		told = append(told, fmt.Sprintf("peers: %s, this node's own address, is not among them: another address of its own counts when pen is started again; "+
			"if it is to leave, reload the others, then stop pen here", m.self.Addr.Addr()))
	case m.self.Witness && !all[i].Witness:
		all[i].Witness = true
		told = append(told, "peers: this node stays a witness until pen is started again")
	}
	return all, told
}

func peersOf(peers []config.Peer) (all []cluster.Peer) {
	for _, p := range peers {
		all = append(all, cluster.Peer(p))
	}
	return all
}

// nextStartErrors tells what the next start would refuse of those words, as far as this
// machine shows it now. In a jail the files are not where a start finds them.
func nextStartErrors(l *config.Local, words []string) (told []string) {
	if l.Chroot != "" {
		return nil
	}
	for _, p := range privilegesAsWarnings(clusterProblems(l)) {
		if !p.Warning && slices.Contains(words, p.Keyword) {
			told = append(told, fmt.Sprintf("%s: the next start would refuse that: %v", p.Keyword, p.Err))
		}
	}
	return told
}

// revertsPeerFile tells that a file has undone what another node's has said: the settings have
// changed where this node's file says what it said before, and somebody else's did not.
// As a rule this one is the older one. Empty: nothing of that kind.
func (m *member) revertsPeerFile(last, now *config.Plan, before, after *state.View) string {
	own := map[string]bool{}
	for _, x := range config.Differences(last.View, now.View) {
		own[x.Subject] = true
	}
	var back []config.Difference
	var who *state.Change
	for _, x := range config.Differences(before, after) {
		if own[x.Subject] {
			continue
		}
		c := commands.LastAbout(before.Changes(), x.Subject)
		if c == nil || !strings.Contains(c.By, " at ") || strings.HasSuffix(c.By, m.author("")) {
			continue
		}
		back, who = append(back, x), c
	}
	if who == nil {
		return ""
	}
	return fmt.Sprintf("this takes back what another node has said (%s), since this node's file is as it was: %s; if the other's file is the newer one, copy it here and reload",
		commands.ChangeAuthor(who), strings.Join(commands.ChangeLines(back, commands.MaxLoggedChanges), "; "))
}
