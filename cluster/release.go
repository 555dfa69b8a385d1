package cluster

import (
	"context"

	"pen/cluster/internal/election"
	"pen/internal/base/wait"
)

// AnnounceRelease declares that this node has stopped answering for the address, for the rest of
// that term. It allows this node to vote again, and sends the release message to the other nodes, which
// can then elect a leader without waiting for the lease to expire.
func (n *Node) AnnounceRelease(term uint64) {
	c := n.core.Load()
	if c == nil {
		return
	}
	w := n.Transfers.release.load()
	if w.Term != term {
		w = election.Release{Term: term}
	}
	c.elector.OnRelease(w, false)
	c.peers.broadcastRelease(w)
}

// broadcastRelease sends the release message to all connected peers, each with a deadline of one
// heartbeat timeout. The returned channel is closed when enough of them have acknowledged it to elect
// the successor: the successor itself, if it is connected, and, counting this node, a majority of the
// connected nodes.
//
// The message's body has the assignments of clients to servers that are not replicated yet.
func (p *peerConns) broadcastRelease(w election.Release) <-chan struct{} {
	unreplicated := p.unreplicated.encode()
	p.mu.Lock()
	defer p.mu.Unlock()
	enough := make(chan struct{})
	all := len(p.conns)
	need, awaitsSuccessor := (all+1)/2, p.conns[w.Successor] != nil
	if need == 0 {
		close(enough)
		return enough
	}
	acked := 0
	p.pendingReleases += all
	for id, k := range p.conns {
		go func() { // awaitReleases waits for this goroutine
			ctx, cancel := context.WithTimeout(context.Background(), p.elector.Timeout())
			defer cancel()
			_, err := p.callWith(ctx, k, message{Released: &w}, unreplicated)
			p.mu.Lock()
			defer p.mu.Unlock()
			p.pendingReleases--
			if p.pendingReleases == 0 {
				p.releasesSent.Send()
			}
			if err != nil {
				return
			}
			before := acked >= need && !awaitsSuccessor
			acked++
			awaitsSuccessor = awaitsSuccessor && id != w.Successor
			if !before && acked >= need && !awaitsSuccessor {
				close(enough)
			}
		}()
	}
	return enough
}

// awaitReleases waits until the messages of broadcastRelease are acknowledged or have failed, or
// ctx ends.
func (p *peerConns) awaitReleases(ctx context.Context) {
	p.mu.Lock()
	pending, sent := p.pendingReleases, p.releasesSent.Next()
	p.mu.Unlock()
	if pending == 0 {
		return
	}
	select {
	case <-sent:
	case <-ctx.Done():
	}
}

// flushReleases waits for a transfer in progress and for pending release messages, for at most a
// heartbeat timeout. After that the other nodes detect the silence anyway.
func (t *Transfers) flushReleases() {
	c := t.core.Load()
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), t.timeout.get())
	defer cancel()
	if wait.Until(ctx, transferPoll, func() bool { return t.active.CompareAndSwap(false, true) }) != nil {
		return // a leadership transfer is still under way at the deadline
	}
	defer t.active.Store(false)
	c.peers.awaitReleases(ctx)
}
