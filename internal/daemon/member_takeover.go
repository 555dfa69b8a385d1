package daemon

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pen/internal/base/wait"
)

// orderTimeout is how long an ordered takeover may take, beside the silence that it requires. A
// node that has just started first reads the settings from its disk.
const orderTimeout = 5 * time.Second

// takeAddresses carries out `cluster takeover`: the operator declares that the other node of a pair
// is off. It returns when this node holds the addresses; otherwise the order is withdrawn.
func (m *member) takeAddresses(ctx context.Context, by string) (string, error) {
	switch s := m.node.Status(); {
	case s.NotMemberReason != "":
		return "", errors.New("this node is not part of the cluster: " + s.NotMemberReason)
	case s.Quorum:
		return "", errors.New("there is a quorum, which chooses the holder: use cluster transfer")
	case !s.IsAlone():
		return "", fmt.Errorf("takeover is for one of two voters, and here are %d: start the others, or see cluster recover", s.Voters)
	case m.roles.Role().Fallback:
		if m.vip != nil {
			m.fallback.Order(true)
		}
		return "this node holds the address already; it now keeps it without evidence until the other node is back", nil
	case m.vip == nil:
		return "", errors.New("this node has no address to hold: it is a witness, or its file has no vip")
	}
	m.log.Warn("takeover ordered: an operator declares that the other node is off", "by", by)
	m.fallback.Order(true)
	if err := m.awaitAddresses(ctx, by); err != nil {
		m.fallback.Order(false)
		return "", fmt.Errorf("this node does not take the address: %w", err)
	}
	return "this node holds the address, and keeps it without evidence until the other node is back", nil
}

// awaitAddresses waits for an ordered takeover, and undrains this node for it.
func (m *member) awaitAddresses(ctx context.Context, by string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout+3*m.local.Load().Timing())
	defer cancel()
	late := wait.Until(ctx, 10*time.Millisecond, func() bool {
		if m.isDrained() && m.canHold() {
			err = m.node.Undrain(ctx, by, m.node.ID())
		}
		return err != nil || m.holderStatus().Holding
	})
	if late == nil {
		return err
	}
	if why := m.readiness().IneligibleReason(); why != "" {
		return errors.New(why)
	}
	d, _ := m.fallback.Status()
	return errors.New(d.Why)
}
