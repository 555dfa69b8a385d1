package commands

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"pen/cluster"
)

func (s *clusterStatus) writeWarnings(w io.Writer) error {
	lines := s.warnings()
	if len(lines) == 0 {
		return nil
	}
	_, err := fmt.Fprintf(w, "\n%s\n", strings.Join(lines, "\n"))
	return err
}

// warnings returns the lines below the table.
func (s *clusterStatus) warnings() (lines []string) {
	if v := s.Address; v != nil {
		if v.Err != "" {
			lines = append(lines, "address: "+v.Err)
		}
		if v.KeepReason != "" {
			lines = append(lines, "address: it stays here: "+v.KeepReason)
		}
		inKernel := v.Held && len(v.Addresses) > 0 // an address that a provider translates has no fence
		if inKernel && !v.Fences.NFT {
			lines = append(lines, "address: no kernel lease: nf_tables is missing")
		}
		if inKernel && !v.Fences.Guard {
			lines = append(lines, "address: the guard does not answer")
		}
		lines = append(lines, v.interferenceText()...)
		for _, c := range v.Conflicts {
			lines = append(lines, fmt.Sprintf("address: %s was claimed by %s on %s, %d times, last %s", c.Addr, c.MAC, c.Link, c.Count, s.ago(c.Last)))
		}
	}
	for i := range s.Members {
		if m := &s.Members[i]; m.Heartbeat != 0 && s.self().Heartbeat != m.Heartbeat {
			lines = append(lines, fmt.Sprintf("%s has another timing: %s instead of %s; the smallest counts", s.nameOf(m), m.Heartbeat, s.self().Heartbeat))
		}
	}
	lines = append(lines, s.pairWarnings()...)
	if s.Forced > 0 {
		lines = append(lines, fmt.Sprintf("forced changes that the cluster has not agreed on yet: %d", s.Forced))
	}
	return append(lines, s.refusedText()...)
}

// interferenceText says how often something else has interfered with the address, its rules, the
// guard or the link.
func (v *vipStatus) interferenceText() (lines []string) {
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
			lines = append(lines, fmt.Sprintf("address: %s, %d times since this node started", m.text, m.times))
		}
	}
	return lines
}

// refusedText lists refused peer connections that need the operator's attention. The others appear
// only in the JSON.
func (s *clusterStatus) refusedText() (lines []string) {
	for _, r := range s.Refused {
		switch r.Reason {
		case cluster.Closed, cluster.Itself, cluster.TooMany, cluster.Busy, cluster.TooSlow:
			continue
		}
		if !s.resolved(r) {
			lines = append(lines, fmt.Sprintf("refused %v (last %s)", r, s.ago(r.Last)))
		}
	}
	return lines
}

// resolvedAfter is how long after its last occurrence a refusal may count as resolved. A refused
// node retries several times a second.
const resolvedAfter = 10 * time.Second

// resolved reports whether a refusal is obsolete: the node at that address is a member now, and
// following the refusal's advice would harm it.
func (s *clusterStatus) resolved(r cluster.Refusal) bool {
	return s.Now.Sub(r.Last) > resolvedAfter && s.NotMemberReason == "" && slices.ContainsFunc(s.Members, func(m cluster.MemberStatus) bool {
		return m.Addr.Addr() == r.Peer && m.Alive && m.Role != "absent"
	})
}

// warnLastHolder warns if a drained node keeps the addresses because no other node can hold them.
func (s *clusterStatus) warnLastHolder(w io.Writer) {
	if s.anycast {
		if s.lastAnycastDrained() {
			fmt.Fprintln(w, "drained, and no other node announces the anycast addresses, so no client is served: undrain a node")
		}
		return
	}
	most := 0 // the highest capacity among the drained nodes
	for i := range s.Members {
		if m := &s.Members[i]; m.Drained {
			most = max(most, m.Capacity)
		}
	}
	if slices.ContainsFunc(s.Members, func(m cluster.MemberStatus) bool {
		return m.Eligible || !m.Drained && m.Capacity > 0 && m.Capacity >= most
	}) {
		return
	}
	fmt.Fprintln(w, "drained, but no other node can hold the addresses now, so the holder keeps them: undrain another one before you stop it")
}
