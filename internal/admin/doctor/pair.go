package doctor

import (
	"context"
	"encoding/json"
	"fmt"

	"pen/cluster"
	"pen/vip"
)

// examinePair finds what keeps the survivor of two voters from holding the addresses.
func (d *Doctor) examinePair() (r Report) {
	s := d.status()
	if s.Voters != 2 || !d.Local().HasHolder() {
		return r
	}
	r.Checks = 2
	r.add(d.nodeName(), "voters", missingVoter(s), nil)
	r.add(d.nodeName(), "survivor", idleSurvivor(s), nil)
	return r
}

// missingVoter finds that only two of the listed peers vote.
func missingVoter(s cluster.NodeStatus) []Finding {
	lacks, protected := s.LacksThirdVoter()
	if !lacks {
		return nil
	}
	why := "two voters of a longer list have no fallback: if one fails, no node holds the address until penctl cluster takeover"
	if protected {
		why = "the two keep fallback only until one of them restarts; after that, a failure leaves the address without a holder"
	}
	return []Finding{{
		What: fmt.Sprintf("only 2 of %d peers vote", s.Listed), Why: why,
		Mend: "start pen on the missing node, and open the cluster's port for it; or remove it from peers, then penctl reload on each node",
	}}
}

// idleSurvivor finds that this node is alone and does not take the addresses, although it could.
func idleSurvivor(s cluster.NodeStatus) []Finding {
	self := selfOf(&s)
	if !s.IsAlone() || self == nil || self.Holding || self.Fallback || self.Role == "witness" {
		return nil
	}
	f := Finding{
		What: "the other node is not heard, and this node does not hold the address",
		Why:  "if the other node is off, no client is served; penctl cluster says which evidence this node lacks",
		Mend: "if you are sure that the other node is off: penctl cluster takeover",
	}
	switch {
	case self.Drained:
		f.What, f.Why = f.What+": it is drained", "if the other node is off, no client is served"
		f.Mend = "penctl cluster undrain " + label(self)
	case self.Capacity == 0 && self.Why != "":
		f.What += ": " + self.Why
		f.Mend = "fix that first; then, " + f.Mend
	}
	return []Finding{f}
}

func (d *Doctor) probe() ([]byte, error) {
	replies, err := vip.TryProbing(d.vips())
	if err != nil {
		return nil, err
	}
	return json.Marshal(replies)
}

// arpSuppression finds a switch that answers ARP for the holder: the standby gets more replies to
// its probes than the holder, whose listener runs, has received probes.
func (d *Doctor) arpSuppression(ctx context.Context, s *cluster.NodeStatus) ([]Finding, error) {
	var holder, standby *cluster.MemberStatus
	for i := range s.Members {
		switch m := &s.Members[i]; {
		case m.Holding:
			holder = m
		case m.Role == "voter":
			standby = m
		}
	}
	if holder == nil || standby == nil {
		return nil, nil
	}
	count := func(m *cluster.MemberStatus, question string) (n int, err error) {
		b, err := d.queryFunc(m)(ctx, question)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", label(m), err)
		}
		err = json.Unmarshal(b, &n)
		return n, err
	}
	replies, err := count(standby, askProbe)
	if err != nil {
		return nil, err
	}
	probes, err := count(holder, askProbed)
	if err != nil || replies <= probes {
		return nil, err
	}
	return []Finding{{
		Node: label(standby),
		What: fmt.Sprintf("a switch answers ARP for the address in the name of %s (ARP suppression): %d replies to probes, of which that node received %d", label(holder), replies, probes),
		Why:  "if the holder's machine dies, the switch keeps answering, and the standby does not take the address until penctl cluster takeover",
		Mend: "add a witness on a third machine, or turn ARP suppression off for this network",
	}}, nil
}
