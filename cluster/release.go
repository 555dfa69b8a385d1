package cluster

import (
	"context"
	"os"

	"pen/cluster/internal/election"
)

// AnnounceRelease says that this node does not answer for the address any more, and
// will not in that term. It opens its vote and tells the others, who need not
// wait for the end of the lease then.
func (n *Node) AnnounceRelease(term uint64) {
	c := n.core.Load()
	if c == nil {
		return
	}
	n.mu.Lock()
	w := n.lastTransfer
	n.mu.Unlock()
	if w.Term != term {
		w = election.Release{Term: term}
	}
	c.elector.OnRelease(w, false)
	c.peers.broadcastRelease(w)
}

// broadcastRelease tells everybody that a term's leader has let the address go, each for
// a heartbeat timeout at most. The channel is closed when those know who can make
// the successor a leader: itself and, with this node, a majority of who is connected.
//
// What is unsaved here belongs to the message. Nodes of the first version pass over it.
func (p *peerConns) broadcastRelease(w election.Release) <-chan struct{} {
	unsaved := p.unsaved.encode()
	p.mu.Lock()
	defer p.mu.Unlock()
	enough := make(chan struct{})
	all := len(p.conns)
	need, awaitsSuccessor := (all+1)/2, p.conns[w.Successor] != nil
	if need == 0 {
		close(enough)
		return enough
	}
	know := 0
	p.pendingReleases += all
	for id, k := range p.conns {
		go func() { // awaitReleases waits for it
			ctx, cancel := context.WithTimeout(context.Background(), p.elector.Timeout())
			defer cancel()
			_, err := p.callWith(ctx, k, message{Released: &w}, unsaved)
			p.mu.Lock()
			defer p.mu.Unlock()
			if p.pendingReleases--; p.pendingReleases == 0 {
				close(p.releasesSent)
				p.releasesSent = make(chan struct{})
			}
			if err != nil {
				return
			}
			before := know >= need && !awaitsSuccessor
			know++
			awaitsSuccessor = awaitsSuccessor && id != w.Successor
			if !before && know >= need && !awaitsSuccessor {
				close(enough)
			}
		}()
	}
	return enough
}

// awaitReleases waits until everybody knows what broadcastRelease is sending, or ctx has ended.
func (p *peerConns) awaitReleases(ctx context.Context) {
	p.mu.Lock()
	telling, quiet := p.pendingReleases, p.releasesSent
	p.mu.Unlock()
	if telling == 0 {
		return
	}
	select {
	case <-quiet:
	case <-ctx.Done():
	}
}

// flushReleases lets what is on its way get out, for a heartbeat timeout at most:
// later the others find the silence by themselves.
func (n *Node) flushReleases() {
	c := n.core.Load()
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), n.Heartbeat())
	defer cancel()
	err := n.waitUntil(ctx, transferPoll, n.Heartbeat(), os.ErrDeadlineExceeded, func() (bool, error) { return n.transferring.CompareAndSwap(false, true), nil })
	if err != nil { // a transfer is under way
		return
	}
	defer n.transferring.Store(false)
	c.peers.awaitReleases(ctx)
}
