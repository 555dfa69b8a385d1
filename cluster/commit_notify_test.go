package cluster

import (
	"testing"
	"time"

	"pen/test/lib/racedetector"
)

// TestFollowersLearnOfCommitsAtOnce: a follower hears at once that its change was committed. Raft
// alone would tell it after half of the heartbeat timeout, which is longer than Propose waits.
func TestFollowersLearnOfCommitsAtOnce(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.hb = 6 * time.Second
		for i := range 3 {
			c.start(i)
		}
		var h int
		await(t, "a lease", time.Minute, func() bool {
			for i, n := range c.nodes {
				if n.Lease().Valid {
					h = i
					return true
				}
			}
			return false
		})
		await(t, "three voters", time.Minute, c.members(3))
		for i := range 5 {
			c.propose((h+1)%3, i)
		}
	})
}

// The majority commits before this follower has the entry.
func TestASlowerFollowerLearnsOfCommitsToo(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		slower := (holder + 1) % 3
		disks[slower].slow(15 * ms)
		for i := range 5 {
			began := time.Now()
			if c.propose(slower, i); time.Since(began) > commitNotifyTimeout {
				t.Errorf("change %d was applied after %v", i, time.Since(began))
			}
		}
	})
}
