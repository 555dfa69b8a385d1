package commands

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"pen/cluster"
	"pen/internal/admin/facts"
	"pen/internal/config"
)

// A warning is a problem that only this node knows of, with its line below the table of `cluster`.
type warning struct {
	facts.Problem
	line string
	past bool // only the line remains: a link that flapped last month must not hide a new problem
}

// warningf returns a warning that has no more to say than its line.
func warningf(format string, args ...any) warning {
	line := fmt.Sprintf(format, args...)
	return warning{Kind: facts.ClusterWarning, Text: line, line: line}
}

func (s *clusterStatus) writeWarnings(w io.Writer) error {
	var lines []string
	for _, x := range s.warnings() {
		lines = append(lines, x.line)
	}
	if len(lines) == 0 {
		return nil
	}
	_, err := fmt.Fprintf(w, "\n%s\n", strings.Join(lines, "\n"))
	return err
}

func (s *clusterStatus) warnings() (all []warning) {
	if s.Address != nil {
		all = s.addressWarnings()
	}
	for i := range s.Members {
		if m := &s.Members[i]; m.Heartbeat != 0 && s.self().Heartbeat != m.Heartbeat {
			w := warningf("%s has another timing: %s instead of %s; the smallest counts", s.nameOf(m), m.Heartbeat, s.self().Heartbeat)
			// If this node is the odd one, the others report it.
			w.past = !s.reference(func(a, b *cluster.MemberStatus) bool { return a.Heartbeat == b.Heartbeat }).Self
			all = append(all, w)
		}
	}
	all = append(all, s.pairWarnings()...)
	if s.Forced > 0 {
		all = append(all, warning{
			line: fmt.Sprintf("forced changes that the cluster has not agreed on yet: %d", s.Forced),
			Kind: facts.ForcedChanges, Text: fmt.Sprintf("changes that wait for a quorum: %d", s.Forced),
			Why: "the other node does not know them yet", Fix: "bring the other node back",
		})
	}
	return append(all, s.refusalWarnings()...)
}

func (s *clusterStatus) addressWarnings() (all []warning) {
	v := s.Address
	if v.Err != "" {
		all = append(all, warningf("address: %s", v.Err))
	}
	if v.KeepReason != "" {
		all = append(all, warning{
			line: "address: it stays here: " + v.KeepReason,
			Kind: facts.AddressKept, Text: "keeps the address although it " + v.KeepReason,
		})
	}
	inKernel := v.Held && len(v.Addresses) > 0 // an address that a provider translates has no fence
	if v.FenceErr != "" {
		all = append(all, warningf("address: no kernel lease: %s", v.FenceErr))
	}
	if v.GatewayErr != "" && v.Carrier {
		w := warningf("address: %s", v.GatewayErr)
		w.Why = "without the other node, this one takes itself for cut off and holds no address"
		w.Fix = "set gateway to a machine that is always on, in the subnet of a virtual address"
		all = append(all, w)
	}
	if inKernel && !v.Fences.Guard {
		all = append(all, warningf("address: the guard does not answer"))
	}
	all = append(all, v.interference()...)
	for _, c := range v.Conflicts {
		w := warningf("address: %s was claimed by %s on %s, %d times, last %s", c.Addr, c.MAC, c.Link, c.Count, s.ago(c.Last))
		w.Why = "some clients reach that machine instead"
		w.Fix = fmt.Sprintf("remove %s from the machine with the MAC address %s, or stop keepalived or the other cluster there", c.Addr, c.MAC)
		w.past = c.Remnant || s.Now.Sub(c.Last) > incidentTime
		all = append(all, w)
	}
	return all
}

// interference says how often something else has interfered with the address, its rules, the guard
// or the link.
func (v *vipStatus) interference() (all []warning) {
	for _, m := range []struct {
		times uint64
		text  string
	}{
		{v.Readded, "removed by others and added again"},
		{v.Repaired, "nftables rules changed by others and made again"},
		{v.GuardEnds, "guard ended and replaced"},
		{v.Losses, "carrier lost"},
	} {
		if m.times > 0 {
			all = append(all, warning{line: fmt.Sprintf("address: %s, %d times since this node started", m.text, m.times), past: true})
		}
	}
	return all
}

// refusalWarnings lists refused peer connections that need the operator's attention. The others
// appear only in the JSON.
func (s *clusterStatus) refusalWarnings() (all []warning) {
	for _, r := range s.Refused {
		if s.resolved(r) {
			continue
		}
		w := warningf("refused %v (last %s)", r, s.ago(r.Last))
		w.past = s.Now.Sub(r.Last) > incidentTime
		switch r.Reason {
		case cluster.Closed, cluster.Itself, cluster.TooMany, cluster.Busy, cluster.TooSlow:
			continue
		case cluster.WrongKey: // keyProblems has the listed peers; nobody else should be sent the key
			w.past = w.past || slices.ContainsFunc(s.peers, func(p config.Peer) bool { return p.Addr.Addr() == r.Peer })
		case cluster.BadPacket: // a node with a wrong key or cluster name encrypts its packets with that, too
			w.past = w.past || slices.ContainsFunc(s.Refused, func(o cluster.Refusal) bool {
				return o.Peer == r.Peer && (o.Reason == cluster.WrongKey || o.Reason == cluster.OtherCluster) && s.Now.Sub(o.Last) <= incidentTime
			})
		}
		all = append(all, w)
	}
	return all
}

// resolvedAfter is how long after its last occurrence a refusal may count as resolved. A refused
// node retries several times a second.
const resolvedAfter = 10 * time.Second

// resolved reports whether a refusal is obsolete: the node at that address is a member now, and
// following the refusal's advice would harm it.
func (s *clusterStatus) resolved(r cluster.Refusal) bool {
	return s.Now.Sub(r.Last) > resolvedAfter && s.NotMemberReason == "" && slices.ContainsFunc(s.Members, func(m cluster.MemberStatus) bool {
		return m.Addr.Addr() == r.Peer && m.Alive && m.Role != cluster.RoleAbsent
	})
}

// warnLastHolder warns if a drained node keeps the addresses because no other node can hold them.
func (s *clusterStatus) warnLastHolder(w io.Writer) {
	if s.anycast {
		if some, _ := s.announcing(); some == 0 {
			fmt.Fprintln(w, "drained, and no other node announces the anycast addresses, so no client is served: undrain a node")
		} else if !s.AnnouncesWithout(cluster.ID{}) {
			fmt.Fprintln(w, "drained, but no other node announces the anycast addresses, so the drained node serves until one does")
		}
		return
	}
	if !slices.ContainsFunc(s.Members, func(m cluster.MemberStatus) bool {
		return m.Holding && m.Drained && len(s.Successors(m.ID)) == 0
	}) {
		return
	}
	fmt.Fprintln(w, "drained, but no other node can hold the addresses now, so the holder keeps them: undrain another one before you stop it")
}
