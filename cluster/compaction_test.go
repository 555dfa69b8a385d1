package cluster

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/storage"
	"pen/state"
	"pen/test/lib/racedetector"
	"pen/test/lib/tier"
)

func TestEveryNodeCompactsBySize(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		l := c.form()
		leader, follower, absent := c.nodes[l].core.Load(), c.nodes[(l+1)%3], (l+2)%3
		c.kill(absent)
		c.propose(l, 0)
		var previous, repeated raft.Log
		must(t, leader.logs.GetLog(leader.raft.LastIndex()-1, &previous))
		must(t, leader.logs.GetLog(leader.raft.LastIndex(), &repeated))
		for range snapshotBytes/(2<<20) + 1 { // the state refuses them, but they are in the log
			must(t, leader.raft.Apply(make([]byte, 2<<20), 0).Error())
		}
		for _, k := range []*raftCore{leader, follower.core.Load()} {
			await(t, "a compaction", time.Minute, func() bool {
				first, _ := k.logs.FirstIndex()
				return first > repeated.Index+2
			})
		}

		q := &raft.AppendEntriesRequest{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader.id), Addr: []byte(leader.trans.LocalAddr()),
			Term: leader.raft.CurrentTerm(), PrevLogEntry: previous.Index, PrevLogTerm: previous.Term, Entries: []*raft.Log{&repeated},
		}
		var reply raft.AppendEntriesResponse
		must(t, leader.trans.AppendEntries(raft.ServerID(follower.ID()), follower.core.Load().trans.LocalAddr(), q, &reply))
		if !reply.Success {
			t.Error("the follower refuses an entry that is repeated after its compaction")
		}

		c.propose(l, 1)
		n := c.start(absent)
		await(t, "catching up", time.Minute, func() bool { return len(entries(n)) == 2 && len(entries(follower)) == 2 })
	})
}

func TestTheLargestCommandsKeepTheLogWithinItsBound(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		const nearlyAFile, largest = 8<<20 - 16<<10, state.MaxCommand
		c := newTestCluster(t, 1)
		n, data := c.nodes[c.form()], make([]byte, largest)
		f := n.replica.fsm
		for i, size := range []int{snapshotBytes - 16<<10, nearlyAFile, largest, largest, snapshotBytes, largest, nearlyAFile, largest, snapshotBytes, largest} {
			f.savedBytes.Add(largest) // puts off the snapshot until the peak is measured
			must(t, n.core.Load().raft.Apply(data[:size], 0).Error())
			synctest.Wait()
			got := sizeOfFiles(t, filepath.Join(c.path(0), "cluster", storage.LogDir))
			if got > 64<<20 {
				t.Errorf("the log has %d KiB after command %d, want at most 64 MiB", got>>10, i)
			}
			f.savedBytes.Add(-largest)
			f.grown.Send()
			await(t, "the snapshot", time.Minute, func() bool { return !f.needsSnapshot() })
			synctest.Wait()
		}
		c.kill(0)
		c.propose(c.form(), 0)
	})
}

func sizeOfFiles(t *testing.T, dir string) (sum int64) {
	t.Helper()
	files, err := os.ReadDir(dir)
	must(t, err)
	for _, file := range files {
		info, err := file.Info()
		must(t, err)
		sum += info.Size()
	}
	return sum
}
