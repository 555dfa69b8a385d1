package commands

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"pen/cluster"
	"pen/internal/admin/facts"
	"pen/internal/base/textfmt"
)

// clusterTable answers `cluster`.
func (h *Handler) clusterTable(ctx context.Context, r request) error {
	return h.fullStatus(ctx).writeText(r.w)
}

// writeText writes the status for people. Information that is not recent is marked with its age.
func (s *clusterStatus) writeText(w io.Writer) error {
	fmt.Fprintf(w, "cluster %s, seen from %s: %s\n", s.Cluster, s.name(s.Self.String()), s.quorum())
	fmt.Fprintf(w, "%s\n", s.holderText())
	fmt.Fprintf(w, "%s\n", s.movesText())
	fmt.Fprintf(w, "%s\n", s.replicationText())
	if s.Survival != nil {
		fmt.Fprintln(w, s.Survival)
	}
	fmt.Fprintf(w, "%s\n", s.level())
	if why := s.moveObstacle(); why != "" {
		fmt.Fprintf(w, "a planned move would reset connections: %s\n", why)
	}
	if s.UpgradeWaits != "" {
		fmt.Fprintf(w, "upgrade waits: %s\n", s.UpgradeWaits)
	}
	fmt.Fprintln(w)
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "NODE\tROLE\tSTATE\tADDRESS\tPRIO\tAPPLIED\tLAG\tELIGIBLE\tVERSION\tFILE")
	for i := range s.Members {
		m := &s.Members[i]
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s\t%s\t%s\n", s.tableName(m), m.Role, s.stateOf(m), m.Addr, m.Priority,
			m.Applied, m.Lag, eligibleText(m), cmp.Or(m.Version, "-"), s.fileOf(m))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	return s.writeWarnings(w)
}

func (s *clusterStatus) quorum() string {
	switch {
	case s.NotMemberReason != "":
		return "NOT PART OF THE CLUSTER: " + s.NotMemberReason
	case s.Voters == 0:
		return "not formed yet, " + cmp.Or(s.JoinWaitReason, "waiting for a majority of the peers")
	case !s.Quorum && s.HearsMajority() && (s.Holder != "" || s.Fallback == nil):
		return fmt.Sprintf("no quorum, %s: nothing can be changed", s.votersText())
	case !s.Quorum && s.Fallback != nil && s.Fallback.Holder:
		return fmt.Sprintf("no quorum (fallback), %s: nothing can be changed", s.votersText())
	case !s.Quorum && s.Fallback != nil:
		return fmt.Sprintf("no quorum (fallback), %s: nothing can be changed; %s", s.votersText(), s.Fallback.Why)
	case !s.Quorum && s.anycast:
		return fmt.Sprintf("no quorum, %s: nothing can be changed", s.votersText())
	case !s.Quorum:
		return fmt.Sprintf("no quorum, %s: nothing can be changed, and the address is not held here", s.votersText())
	}
	return "quorum, " + s.votersText()
}

func (s *clusterStatus) votersText() string {
	text := fmt.Sprintf("%d of %d alive", s.LiveVoters, s.Voters)
	if unable := s.UnableVoters(); len(unable) > 0 {
		text += ", but " + textfmt.And(unable) + " cannot vote"
	}
	return text
}

// holderText says which node holds the address, since when, and how long its lease lasts.
func (s *clusterStatus) holderText() string {
	if s.NotMemberReason != "" {
		return "holder unknown here; a node that is a member knows it"
	}
	if s.anycast {
		return s.anycastText()
	}
	var was string
	for i := range s.Members {
		m := &s.Members[i]
		switch {
		case m.Holding && !m.Alive:
			was = fmt.Sprintf("holder unknown; it was %s, last heard %s", s.nameOf(m), s.ago(m.Heard))
			continue
		case !m.Holding:
			continue
		}
		text := fmt.Sprintf("holder %s since %s", s.nameOf(m), s.ago(m.HoldingSince))
		if m.Self && m.Fallback && s.Fallback != nil { // a grant outlasts the reload that ends fallback
			return text + fmt.Sprintf(", HOLDER(fallback): %s", s.Fallback.Why)
		}
		if m.Fallback {
			return text + fmt.Sprintf(", HOLDER(fallback), heard %s", s.ago(m.Heard))
		}
		if m.Self {
			return text + fmt.Sprintf(", lease for %d ms, term %d", max(s.Lease.Until.Sub(s.Now).Milliseconds(), 0), s.Term)
		}
		return text + fmt.Sprintf(", term %d, heard %s", s.Term, s.ago(m.Heard))
	}
	if was != "" {
		return was
	}
	if !s.HearsMajority() && s.Voters > 0 {
		return fmt.Sprintf("holder unknown: this node holds nothing, and hears no majority that might; term %d", s.Term)
	}
	if s.Leader != "" {
		return fmt.Sprintf("holder none; leader %s, term %d", s.name(s.Leader), s.Term)
	}
	return fmt.Sprintf("holder none, leader none, term %d", s.Term)
}

func (s *clusterStatus) movesText() string {
	text, m := fmt.Sprintf("moves %d", s.LeaderChanges), s.lastMove()
	if s.LeaderChanges == 0 {
		text += " since this node started"
	}
	if m == nil {
		return text
	}
	// The move may predate this node's start, if another node has reported it.
	return text + fmt.Sprintf(", the last from %s to %s %s in term %d: %s",
		m.From, m.To, s.ago(m.At), m.Term, m.Explanation())
}

// replicationText says how much client affinity would be lost if the holder died now.
func (s *clusterStatus) replicationText() string {
	text := fmt.Sprintf("clients %d", s.Clients)
	for i := range s.Members {
		if m := &s.Members[i]; m.Holding && m.Alive {
			text += fmt.Sprintf(", not replicated %d", m.Unreplicated)
			if m.Unreplicated > 0 {
				text += fmt.Sprintf(", the oldest for %s", m.UnreplicatedAge.Round(time.Millisecond))
			}
			if !m.Self {
				text += fmt.Sprintf(" (%s's figures)", s.nameOf(m))
			}
		}
	}
	return text
}

func (s *clusterStatus) stateOf(m *cluster.MemberStatus) string {
	switch {
	case s.NotMemberReason != "" && m.Self:
		return "not in the cluster"
	case s.NotMemberReason != "":
		return "unknown here"
	case m.Holding && m.Alive && m.Fallback:
		return "HOLDER(fallback)"
	case m.Holding && m.Alive:
		return "HOLDER(quorum)"
	case !m.Alive && m.Heard.IsZero():
		return "silent"
	case !m.Alive:
		return "silent for " + s.span(m.Heard)
	case m.Role == cluster.RoleAbsent:
		return "not in the cluster"
	case m.Draining:
		return facts.DrainingText(m.ConnectionsLeft)
	case m.Announcing && m.Leader:
		return "serving, leader"
	case m.Announcing:
		return "serving"
	case m.Leader:
		return "leader"
	case s.anycast && m.Role != cluster.RoleWitness:
		return "withdrawn"
	}
	return "standby"
}

func eligibleText(m *cluster.MemberStatus) string {
	switch {
	case m.Eligible, m.Fitness.Cause == cluster.Anycasts && !m.Drained:
		return "yes"
	case m.Capacity > 0 && !m.Drained:
		return "partly: " + m.Why
	}
	return "no: " + cmp.Or(m.Why, "unknown")
}

func (s *clusterStatus) fileOf(m *cluster.MemberStatus) string {
	switch {
	case s.fileDiffers(m):
		return "DIFFERS"
	case m.Digest == 0 || s.self().Digest == 0:
		return "unknown"
	case s.DiffersFromFile:
		return "same, settings differ"
	}
	return "same"
}

// tableName is a node's name in the table; the one that was asked has a star.
func (s *clusterStatus) tableName(m *cluster.MemberStatus) string {
	if m.Self {
		return s.nameOf(m) + "*"
	}
	return s.nameOf(m)
}
