package commands

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"pen/cluster"
	"pen/internal/admin/doctor"
	"pen/internal/admin/facts"
	"pen/internal/base/textfmt"
)

const (
	// maxReplicationLag is how long the holder's affinity may stay unknown to the other nodes.
	maxReplicationLag = 5 * time.Second
	// maxLogLag is how long a voter may lack a change. Raft's retries can pause for ten seconds.
	maxLogLag = 15 * time.Second
	// incidentTime is how long an address conflict or a refused peer counts as a present problem.
	incidentTime = 2 * time.Minute
)

// problems returns what this node sees of the cluster's problems. virtual says that the cluster has
// virtual addresses; without them every node serves clients, with or without a quorum.
func (s *clusterStatus) problems(virtual bool) (all []facts.Problem) {
	unserved := virtual && s.Holder == ""
	quorum := s.Quorum && s.NotMemberReason == "" && s.Voters > 0
	if unserved {
		p := s.outage("holds the address")
		if quorum {
			p.Fix = "penctl cluster shows for each node why it is not eligible"
		}
		all = append(all, p)
	}
	for i := range s.Members {
		if m := &s.Members[i]; m.Holding && len(m.Addresses.Unheld) > 0 {
			all = append(all, s.unheldProblem(m))
		}
	}
	if s.anycast {
		all = append(all, s.anycastProblems()...)
	}
	if !quorum {
		all = append(all, s.quorumProblem(unserved))
	}
	for i := range s.Members {
		all = append(all, s.memberProblems(&s.Members[i], virtual)...)
	}
	if len(all) == 0 && !s.KnowsSettings {
		all = append(all, facts.Problem{Kind: facts.ClusterWarning, Text: "this node does not know the cluster's settings yet", Fix: "penctl cluster shows what it waits for"})
	}
	return all
}

// outage returns the problem that no node is known to do what clients need, such as "holds the address".
// A node without a majority may itself be the one that is cut off, so it speaks only for itself.
func (s *clusterStatus) outage(does string) facts.Problem {
	p := facts.Problem{Kind: facts.NoHolder, Severe: true, Text: notServed + "no node " + does, Why: "clients get no response"}
	if !s.HearsMajority() {
		p.Text = notServedHere + "this node has no majority, and cannot tell whether another " + does
		p.Why += ", unless a node that this one cannot reach serves them"
	}
	return p
}

// unheldProblem names the addresses that the holder lacks.
func (s *clusterStatus) unheldProblem(holder *cluster.MemberStatus) facts.Problem {
	name := s.nameOf(holder)
	p := facts.Problem{
		Kind: facts.AddressUnheld, Severe: true, Why: "clients of that address get no response",
		Fix: "penctl cluster shows why " + name + ", the holder, is only partly eligible",
	}
	var addrs []string
	for _, a := range holder.Addresses.Unheld {
		addrs = append(addrs, a.String())
		if !slices.Contains(holder.Addresses.Own, a) {
			p.Fix = "the file of " + name + ", the holder, lacks a vip of another node: put the same vip lines into all files, then penctl reload on each node"
		}
	}
	p.Text = notServed + "no node holds " + strings.Join(addrs, ", ")
	return p
}

func (s *clusterStatus) quorumProblem(unserved bool) facts.Problem {
	p := facts.Problem{
		Kind: facts.NoQuorum, Severe: unserved, Text: s.quorum(),
		Why: "settings cannot be changed, and no new holder can be elected",
	}
	if s.NotMemberReason == "" && s.Voters > 0 { // the other texts include their remedy
		p.Text = fmt.Sprintf("no quorum, %d of %d nodes alive", s.LiveVoters, s.Voters)
		p.Fix = "start the other nodes, or repair the network between them; if they are lost for good, see cluster recover in the manual"
	}
	if unable := s.UnableVoters(); len(unable) > 0 && s.HearsMajority() {
		p.Text = "no quorum, " + s.votersText()
		p.Fix = "repair the disk of data_dir on " + textfmt.And(unable) + "; if it is lost for good, stop pen there, and see cluster recover in the manual"
	}
	return p
}

func (s *clusterStatus) memberProblems(m *cluster.MemberStatus, virtual bool) (all []facts.Problem) {
	name := s.nameOf(m)
	add := func(kind facts.Kind, text, why, fix string) {
		all = append(all, facts.Problem{Kind: kind, Node: name, Text: "node " + name + " " + text, Why: why, Fix: fix})
	}
	const lessRedundancy = "the cluster survives one failure less"
	switch {
	case s.NotMemberReason != "": // this node knows nothing of the others
	case !m.Alive:
		text := "does not respond"
		if !m.Heard.IsZero() {
			text = "has not responded for " + facts.Span(int64(s.Now.Sub(m.Heard)/time.Second))
		}
		fix := "on " + name + ": systemctl status pen"
		if s.Quorum { // otherwise the quorum's problem names the way out
			fix += "; if the node is gone for good: penctl cluster remove " + name
		}
		add(facts.NodeDown, text, lessRedundancy, fix)
	case m.Role == cluster.RoleAbsent:
		add(facts.NodeDown, "has not joined the cluster", lessRedundancy, fmt.Sprintf("penctl cluster on %s shows what it waits for", name))
	case m.Holding && m.Fitness.Cause == cluster.Unserving:
		add(facts.NodeIneligible, "holds the address, but none of its services works: "+m.Why, "clients are refused, and no other node could serve them", "")
		all[0].Severe = true
	case virtual && !m.Eligible && !m.Drained && m.Role != cluster.RoleWitness && !s.failsAsExpected(m):
		add(facts.NodeIneligible, "is not eligible to hold the address: "+m.Why, "a failover to this node would not serve all clients", "")
	case m.Announcing && m.Fitness.ServiceFaults > 0:
		add(facts.NodeIneligible, "announces although a service or certificate has failed", "no other node serves more", "on "+name+": penctl doctor")
	case m.Announcing && m.Fitness.Cause == cluster.DiskFailed:
		add(facts.NodeIneligible, "announces although its disk has failed: "+m.Why, "it may miss changes of the settings", "repair the disk of data_dir on "+name)
	case m.DiskStuck: // it need not hold, but its vote counts
		add(facts.NodeIneligible, "cannot vote: its disk has failed", lessRedundancy, "repair the disk of data_dir on "+name)
	case m.CanVote() && m.BehindFor > maxLogLag: // a new leader may need it for its first commit
		add(facts.NodeIneligible, "has been behind the other nodes for "+facts.Span(int64(m.BehindFor/time.Second)), lessRedundancy,
			"check the speed of the network between "+name+" and the leader, and of its disk")
	}
	for i := range s.Members {
		if o := &s.Members[i]; m.IsCutFrom(o) {
			add(facts.NodeDown, "does not respond to "+s.nameOf(o), lessRedundancy, "repair the network between the two; penctl doctor tests it")
		}
	}
	if right := s.reference(sameFile); m.Digest != 0 && right.Digest != 0 && !sameFile(m, right) {
		add(facts.FileDiffers, "has a configuration file that differs from that of "+s.nameOf(right), "the next reload on either node changes the settings of all",
			fmt.Sprintf("penctl cluster diff %s shows what differs; copy the right file to all nodes, then penctl reload on each", name))
	}
	if s.Quorum && m.Alive && m.UnreplicatedAge > maxReplicationLag {
		add(facts.NotReplicated, fmt.Sprintf("%d clients have not been replicated for up to %s", m.Unreplicated, m.UnreplicatedAge.Round(time.Second)),
			"after a failover these clients may get another server", "check the network between the nodes, and their disks")
	}
	return all
}

// reference returns the member to compare the others with, see doctor.Reference.
func (s *clusterStatus) reference(agree func(a, b *cluster.MemberStatus) bool) *cluster.MemberStatus {
	var others []*cluster.MemberStatus
	for i := range s.Members {
		if m := &s.Members[i]; !m.Self && m.Alive {
			others = append(others, m)
		}
	}
	return doctor.Reference(s.self(), others, agree)
}

func sameFile(a, b *cluster.MemberStatus) bool { return a.Digest == b.Digest }

// fileDiffers reports whether m's file is known to have other shared settings than this node's.
func (s *clusterStatus) fileDiffers(m *cluster.MemberStatus) bool {
	own := s.self().Digest
	return m.Digest != own && m.Digest != 0 && own != 0
}

// failsAsExpected reports whether m fails a tracked check that only the holder is meant to pass.
func (s *clusterStatus) failsAsExpected(m *cluster.MemberStatus) bool {
	return s.onePasses && m.Fitness.Cause == cluster.TrackFailed &&
		slices.ContainsFunc(s.Members, func(o cluster.MemberStatus) bool { return o.Holding && o.Eligible })
}

// ownProblems returns the problems of the cluster that only this node knows of.
func (s *clusterStatus) ownProblems() (all []facts.Problem) {
	for _, w := range s.warnings() {
		if !w.past {
			all = append(all, w.Problem)
		}
	}
	return append(all, s.keyProblems()...)
}
