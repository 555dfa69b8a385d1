package cluster

// Where a provider moves the addresses, a node may lead and still not get their traffic. The
// provider then goes on sending it to the last holder, which can serve without the provider's API.

// Standing is how a node has fared with the provider. The lesser one is the better successor.
type Standing uint8

// The standings. Without a provider every node is Trusted.
const (
	Trusted  Standing = iota
	Unproven          // it is eligible although its last take or check has failed; it does not preempt
	Failing           // it is known to fail now; the caller also impairs it
)

// SetStanding sets this node's standing.
func (s *Self) SetStanding(now Standing) {
	if was := s.status.update(func(own *ownStatus) { own.standing = now }); was.standing != now {
		s.core.announce()
	}
}

// tenure is a term in which a node has held the addresses. Every node reports the newest that it
// knows, so the last holder is remembered across its own restart.
type tenure struct {
	Node ID     `json:"node"`
	Term uint64 `json:"term"`
}

func (s *Self) recordTenure(t tenure) {
	s.status.update(func(own *ownStatus) {
		if t.Term > own.lastHeld.Term {
			own.lastHeld = t
		}
	})
}

// isStranded reports whether the provider keeps this node from holding any address.
func (own ownStatus) isStranded() bool { return own.standing == Failing && !own.holder.Holding }

// returnsTo reports whether this leader is stranded, and p is the last holder and could serve
// again. p must know that itself, or it would pass the addresses straight back.
func (t *Transfers) returnsTo(p peer) bool {
	own := t.self.status.load()
	return own.isStranded() && p.alive() && p.couldHold() && own.lastHeld.Node == p.hello.Node && p.LastHeld == own.lastHeld
}

// TakesBack reports whether this node should take the addresses although it is drained: it was
// their last holder, and the provider refuses the nodes that were to relieve it. Or it was drained
// while they were on their way to it, and so is their holder in all but name.
func (t *Transfers) TakesBack() bool {
	c := t.core.Load()
	return c != nil && (t.isUnrelieved(c) || t.succeedsHolder()) && !t.HasBetterHolder()
}

func (t *Transfers) isUnrelieved(c *raftCore) bool {
	return t.self.status.load().lastHeld.Node == parseID(c.id) && t.peers.anyAlive(func(p peer) bool { return p.Standing == Failing })
}

// wouldServe reports whether this leader holds addresses, or tries to unless it finds a successor.
func (t *Transfers) wouldServe() bool {
	c, own := t.core.Load(), t.self.status.load()
	capacity, _ := t.self.capacity(own)
	return own.holder.Holding || c != nil && !capacity.IsZero() && (!t.replica.view().Drained(c.id) || t.isUnrelieved(c))
}
