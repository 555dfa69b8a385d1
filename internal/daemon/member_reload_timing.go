package daemon

import (
	"context"
	"fmt"
	"time"

	"pen/internal/config"
)

// timingConfirmTimeout is how long a reload waits for the leader to confirm a shorter timing.
const timingConfirmTimeout = time.Second

// changeTiming applies the timing of this node's file. The note says why it is not in force yet, if
// so.
func (m *member) changeTiming(file *config.Membership) (note string) {
	before := m.node.HeartbeatTimeout()
	if err := m.node.SetHeartbeatTimeout(file.Timing()); err != nil {
		return fmt.Sprintf("timing: stays at %s: %v", before, err)
	}
	m.owner.Fence().SetFenceTimeout(fenceTimeout(file))
	m.log.Info("timing taken over", "timeout", file.Timing(), "before", before)
	ctx, cancel := context.WithTimeout(m.holds, timingConfirmTimeout)
	defer cancel()
	if leader := m.node.AwaitHeartbeatTimeout(ctx); leader != "" {
		return fmt.Sprintf("timing: %s counts for votes of this node when %s, which leads, has confirmed it, or another node leads; until then %s does. "+
			"A version that cannot confirm it has to be upgraded", file.Timing(), leader, before)
	}
	return ""
}

// fenceTimeout is how long the kernel keeps answering for the addresses without a renewal.
func fenceTimeout(m *config.Membership) time.Duration { return m.Timing() / 2 }
