package cluster

import (
	"time"

	"pen/cluster/internal/storage"
	"pen/state"
)

// A level that is in use does not go down again, and keeps every older program out. So it waits for a day
// after all nodes know it: as long each node can go back. Every node counts for itself, so that the time
// outlives the leader, and notes it on its disk, so that it outlives the restarts of an upgrade.

const (
	levelDelay = 24 * time.Hour
	// levelDelaySaved is how often the time is noted: so much of it a node may lose by a restart.
	levelDelaySaved = 10 * time.Minute
)

// levelDelayClock is for how long all nodes have known a newer level. A node that is away stops it, and one
// that knows less sets it back.
type levelDelayClock struct {
	total time.Duration
	last  time.Time // of the last look; zero: there was none, or it stands
}

// look takes note of what is so now.
func (c *levelDelayClock) look(now time.Time, all []peerVersion, level state.Level) {
	for _, k := range all {
		if k.heard && max(k.knows, 1) <= level {
			*c = levelDelayClock{}
			return
		}
	}
	if to, _ := commonLevel(all, state.NewestLevel); to <= level {
		c.last = time.Time{}
		return
	}
	if !c.last.IsZero() {
		c.total += now.Sub(c.last)
	}
	c.last = now
}

// left is how long the level has to wait. A cluster at the first level is a new one, and waits for nobody: no
// node has a program to go back to.
func (c *levelDelayClock) left(level state.Level) time.Duration {
	if level <= 1 {
		return 0
	}
	return max(levelDelay-c.total, 0)
}

// updateLevelDelay counts the time, and notes it now and then.
func (n *raftNode) updateLevelDelay(now time.Time) {
	level := n.View().Level()
	saved := n.bootstrap.nodeMeta().LevelKnown
	if level >= state.NewestLevel && saved == 0 {
		return
	}
	n.mu.Lock()
	if n.levelDelay.total == 0 && n.levelDelay.last.IsZero() && saved > 0 {
		n.levelDelay.total = saved // of the process before
	}
	n.mu.Unlock()
	all := n.peerVersions()
	n.mu.Lock()
	n.levelDelay.look(now, all, level)
	if level >= state.NewestLevel {
		n.levelDelay = levelDelayClock{}
	}
	total := n.levelDelay.total
	n.mu.Unlock()
	if total >= saved && total < saved+levelDelaySaved {
		return
	}
	if err := n.bootstrap.updateMeta(func(m *storage.NodeMeta) { m.LevelKnown = total }); err != nil {
		n.log.Warn("node.json could not be written", "err", err)
	}
}

// levelDelayLeft is how long the level still waits.
func (n *Node) levelDelayLeft() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.levelDelay.left(n.View().Level())
}
