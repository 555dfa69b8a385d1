package cluster

import (
	"cmp"
	"log/slog"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/moves"
	"pen/cluster/internal/transport"
)

// Move is a change of the node that holds the addresses.
type Move = moves.Move

// Moves returns the latest moves that this node has seen or heard of, oldest first. It returns false
// if this node knows of no holder, past or present. Moves are for reports, and may still be corrected
// by news from another node.
func (n *Node) Moves() (_ []Move, everHeld bool) {
	return n.moveLog.record.Moves(), !n.moveLog.record.Last().Node.IsZero()
}

// moveLog writes this node's tenures into the record of moves, and adds those of the other nodes.
type moveLog struct {
	leaders      *leaderWatch
	peers        *peerTable
	timeout      *heartbeatTimeout
	pairEvidence func() PeerEvidence
	hello        func() transport.Hello
	log          *slog.Logger

	record moves.Record
	own    guarded[ownTenure]
	fault  guarded[Cause] // see noteFitness
}

// ownTenure is this process's latest tenure.
type ownTenure struct {
	moves.Tenure
	since time.Time // the HolderStatus.Since that belongs to it
}

// noteHolding begins or extends this node's tenure, if the node holds the addresses. The caller has
// just seen its right to them: a process that wakes from a freeze still has the status of a holder.
// fallback is zero if that right is a lease. began is when h was first set: in fallback, the right is
// seen only a moment later.
func (l *moveLog) noteHolding(h HolderStatus, began time.Time, fallback FallbackStatus) {
	if !h.Holding {
		return
	}
	var next moves.Tenure
	if l.own.load().isOver(h) {
		next = l.newTenure(began, fallback)
	}
	l.own.update(func(own *ownTenure) {
		if own.isOver(h) {
			next.Number = own.Number + 1
			*own = ownTenure{next, h.Since}
		}
		own.Length = time.Since(own.Began)
	})
	l.record.Add(l.own.load().Tenure)
}

// isOver reports whether h belongs to a later tenure.
func (t ownTenure) isOver(h HolderStatus) bool { return t.Number == 0 || h.Since.After(t.since) }

// newTenure describes the tenure that this node has just begun, but for its number.
func (l *moveLog) newTenure(began time.Time, fallback FallbackStatus) moves.Tenure {
	self := l.hello()
	t := moves.Tenure{Node: self.Node, Process: self.Boot, Began: began}
	if fallback != (FallbackStatus{}) && !fallback.Incumbent {
		t.Term = fallback.Term
		t.Reason = election.ChangeFallback
		t.Observed = causeOfFallback(fallback, l.pairEvidence())
		return t
	}
	lead, last := l.leaders.record.load().own, l.record.Last()
	t.Term = lead.Term
	t.Reason = lead.Reason
	t.Observed = causeOfElection(lead, last, l.peers.get(last.Node.String()), l.timeout.get())
	return t
}

// noteFitness returns this node's fault, given its fitness now. A holder that has begun to give way
// has neither a capacity nor a Cause, and its fault may end before the transfer begins. So a fitness
// that shows no capacity and no fault leaves the fault as it was.
func (l *moveLog) noteFitness(f Fitness) Cause {
	if cause := cmp.Or(f.Cause, f.Underlying); cause != "" || !f.Capacity.IsZero() {
		l.fault.update(func(fault *Cause) { *fault = cause })
	}
	return l.fault.load()
}

// noteYield records why this node has given up its lease, if it was the last holder.
func (l *moveLog) noteYield(cause string) {
	if last := l.record.Last(); last.Key == l.own.load().Key && !last.Node.IsZero() {
		last.Yielded = cause
		l.record.Add(last)
	}
}

// receive takes in the news that came with a peer's report.
func (l *moveLog) receive(from transport.Hello, news []byte) {
	if err := l.record.Merge(news, time.Now()); err != nil {
		l.log.Debug("a node's moves are ignored", "member", from.Name, "err", err)
	}
}
