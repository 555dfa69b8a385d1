package cluster

import (
	"time"

	"pen/cluster/internal/storage"
	"pen/state"
)

// The state level never goes down, and locks out older versions. So it rises only a day after all
// nodes support it; until then any node can be downgraded. Every node counts that time itself, so
// that it survives a leader change, and persists it, so that it survives the restarts of an
// upgrade.

const (
	levelDelay = 24 * time.Hour
	// levelDelaySaveInterval is how often the time is persisted. A restart loses at most that much.
	levelDelaySaveInterval = 10 * time.Minute
)

// levelDelayClock measures how long all nodes have supported a newer level. It pauses while a node
// is unreachable, and is reset by a node that does not support the level.
type levelDelayClock struct {
	total time.Duration
	last  time.Time // of the last update; zero: not started, or paused
}

// advance updates the clock from the nodes' current versions.
func (c *levelDelayClock) advance(now time.Time, all []peerVersion, level state.Level) {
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

// left returns the remaining delay. A cluster at level 1 is new and has no delay: no node has an
// older version to go back to.
func (c levelDelayClock) left(level state.Level) time.Duration {
	if level <= 1 {
		return 0
	}
	return max(levelDelay-c.total, 0)
}

// updateDelay advances the clock and persists it periodically.
func (l *levelRaiser) updateDelay(c *raftCore, now time.Time) {
	level := l.replica.view().Level()
	saved := l.store.Meta.Load().LevelKnown
	if level >= state.NewestLevel && saved == 0 {
		return
	}
	clock := l.delay.load() // only this goroutine changes it
	if clock == (levelDelayClock{}) {
		clock.total = saved // from the previous process
	}
	if clock.advance(now, l.peerVersions(c), level); level >= state.NewestLevel {
		clock = levelDelayClock{}
	}
	l.delay.store(clock)
	if clock.total < saved || clock.total >= saved+levelDelaySaveInterval {
		warnUnsaved(l.log, l.store.Meta.Update(func(m *storage.NodeMeta) { m.LevelKnown = clock.total }))
	}
}
