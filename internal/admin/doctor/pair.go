package doctor

import (
	"context"
	"encoding/json"
	"fmt"

	"pen/cluster"
	"pen/internal/admin/facts"
	"pen/vip"
)

func (d *Doctor) probe() ([]byte, error) {
	replies, err := vip.TryProbing(d.vips())
	if err != nil {
		return nil, err
	}
	return json.Marshal(replies)
}

// arpSuppression finds a switch that answers ARP for the holder: the standby gets more replies to
// its probes than the holder, whose listener runs, has received probes.
func (d *Doctor) arpSuppression(ctx context.Context, s *cluster.NodeStatus) ([]facts.Problem, error) {
	var holder, standby *cluster.MemberStatus
	for i := range s.Members {
		switch m := &s.Members[i]; {
		case m.Holding:
			holder = m
		case m.Role == cluster.RoleVoter:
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
	return []facts.Problem{{
		Node: label(standby),
		Text: fmt.Sprintf("a switch answers ARP for the address in the name of %s (ARP suppression): %d replies to probes, of which that node received %d", label(holder), replies, probes),
		Why:  "if the holder's machine dies, the switch keeps answering, and the standby does not take the address until penctl cluster takeover",
		Fix:  "add a witness on a third machine, or turn ARP suppression off for this network",
	}}, nil
}
