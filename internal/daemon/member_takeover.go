package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"pen/cluster"
	"pen/internal/node/holder"
)

// takeAddresses carries out `cluster takeover`: the operator declares that the other node of a pair
// is off. It returns when this node holds the addresses; for errors, see holder.Owner.TakeOver.
func (m *member) takeAddresses(ctx context.Context, by string) (string, error) {
	switch s := m.node.Status(); {
	case s.NotMemberReason != "":
		return "", errors.New("this node is not part of the cluster: " + s.NotMemberReason)
	case s.Quorum:
		return "", errors.New("there is a quorum, which chooses the holder: use cluster transfer")
	case !s.IsAlone():
		return "", fmt.Errorf("takeover is for one of two voters, but there are %d: start the others, or see cluster recover", s.Voters)
	case s.HearsMajority() && slices.ContainsFunc(s.Members, func(o cluster.MemberStatus) bool { return o.Holding }):
		return "", errors.New("both nodes run, and one of them holds the address: to move it, stop pen on the holder")
	case !m.owner.HasAddresses():
		return "", holder.ErrNoAddresses
	}
	reply := "this node holds the address already; it now keeps it without evidence until the other node is back"
	if !m.owner.Role().Fallback {
		reply = "this node holds the address, and keeps it without evidence until the other node is back"
		m.log.Warn("takeover ordered: an operator declares that the other node is off", "by", by)
	}
	undrain := func(ctx context.Context) error { return m.undrain(ctx, by, m.node.ID()) }
	if err := m.owner.TakeOver(ctx, undrain); errors.Is(err, holder.ErrStillTaking) {
		return "", err
	} else if err != nil {
		return "", fmt.Errorf("this node does not take the address: %w", err)
	}
	return reply, nil
}
