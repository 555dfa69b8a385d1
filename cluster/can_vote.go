package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"

	"pen/cluster/internal/election"
	"pen/cluster/internal/storage"
)

// A live node whose disk is stuck cannot vote, since a vote must be synced before it is sent. But such
// a node does not count as absent. It acknowledges heartbeats, and may hold the addresses.

// canVote reports whether the peer is alive, and its disk completes syncs. A stalled disk is reported
// only after some seconds, so a step that cannot be undone first asks for a sync, see syncedVoters.
func (p peer) canVote() bool { return p.alive() && !p.DiskStuck }

// CanVote reports whether the member counts towards an election or a commit now.
func (m *MemberStatus) CanVote() bool { return m.isVoter() && m.Alive && !m.DiskStuck }

func (m *MemberStatus) isVoter() bool { return m.Role == RoleVoter || m.Role == RoleWitness }

// UnableVoters names the voters that are alive but cannot vote.
func (s NodeStatus) UnableVoters() (names []string) {
	for i := range s.Members {
		if m := &s.Members[i]; m.isVoter() && m.Alive && !m.CanVote() {
			names = append(names, s.labelOf(m.ID))
		}
	}
	return names
}

// HearsMajority reports whether a majority of the voters is alive. That is enough for a leader to keep
// its lease, even if stuck disks keep that majority from voting.
func (s NodeStatus) HearsMajority() bool {
	return hasMajority(s.Voters, s.LiveVoters) && s.NotMemberReason == ""
}

// othersCanElect reports whether, by their reports, the other voters could elect one of themselves
// without this node's vote.
func (t *peerTable) othersCanElect(c *raftCore) bool {
	voters := election.Voters(c.raft)
	able := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return id == c.id || !t.get(id).canVote() })
	return slices.ContainsFunc(able, func(candidate string) bool {
		unheard := idTexts(t.get(candidate).Unheard)
		heard := slices.DeleteFunc(slices.Clone(able), func(id string) bool { return slices.Contains(unheard, id) })
		return hasMajority(len(voters), len(heard))
	})
}

// syncTimeout is how long a requested disk sync may take. A node that has not completed it by then
// reports its disk as stuck.
const syncTimeout = storage.FaultAfter + storage.CheckInterval

// syncedVoters asks the other voters for a sync, and returns the ids of the voters that have completed
// it in time. It returns early once the function enough returns true for those ids.
func (t *peerTable) syncedVoters(ctx context.Context, c *raftCore, enough func(synced []string) bool) (synced []string) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	voters := election.Voters(c.raft)
	answers := make(chan string, len(voters))
	for _, id := range voters {
		asking.Go(func() {
			if t.get(id).canVote() && c.peers.requestSync(ctx, id) {
				answers <- id
			} else {
				answers <- ""
			}
		})
	}
	for range voters {
		if id := <-answers; id != "" {
			if synced = append(synced, id); enough(synced) {
				break
			}
		}
	}
	return synced
}

// requestSync reports whether the node with that id, when asked, completes a disk sync that began after
// this call.
func (p *peerConns) requestSync(ctx context.Context, id string) bool {
	k := p.conn(id)
	if k == nil {
		return false
	}
	r, err := p.call(ctx, k, message{Sync: true})
	return err == nil && r.Yes
}

// checkDisks asks this node and the other voters to sync their disks, so that later reports show a disk
// that has just failed. It returns whether this node has completed its sync, and the ids of the other
// voters that have completed theirs.
func (n *Node) checkDisks(ctx context.Context) (own bool, others []string) {
	c := n.core.Load()
	if c == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	done := make(chan bool, 1)
	go func() { done <- n.store.CheckSync(ctx) }()
	others = n.peers.syncedVoters(ctx, c, func([]string) bool { return false })
	return <-done, others
}

// pairCanVote reports whether both nodes of a pair complete a disk sync.
func (n *Node) pairCanVote() bool {
	own, others := n.checkDisks(n.running)
	return own && len(others) > 0
}

var errNotElectable = errors.New("the holder's disk has failed, and no majority of the other nodes is known to be able to vote")

// confirmElectable returns nil if the successor can be elected without this node's vote. That requires
// a majority of the voters that includes the successor, is heard by it, and has just completed a sync.
func (t *Transfers) confirmElectable(ctx context.Context, c *raftCore, to string) error {
	voters, unheard := election.Voters(c.raft), t.peers.get(to).Unheard
	elect := func(synced []string) bool {
		ids := slices.DeleteFunc(slices.Clone(voters), func(id string) bool {
			return !t.peers.get(id).canVote() || !slices.Contains(synced, id) || slices.Contains(unheard, parseID(id))
		})
		return slices.Contains(ids, to) && hasMajority(len(voters), len(ids))
	}
	if !elect(voters) || !elect(t.peers.syncedVoters(ctx, c, elect)) {
		return errNotElectable
	}
	return nil
}
