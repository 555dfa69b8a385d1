package proxy

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"pen/internal/base/inet"
	"pen/internal/base/wait"
	"pen/proxy/internal/sock"
	"pen/proxy/kernelpath"
)

// A connection that is not promoted dies with its node, and an idle peer would not find out until its
// own timeout. So the sockets of long-lived connections are published too, if they have a virtual
// local address and their service has `survive`. The next holder provokes a packet from each peer,
// which the holder's kernel answers with a reset. A sweep finds these connections, so that short
// ones cost nothing.

const (
	// unprotectedSweep is the interval of the sweep for unpromoted connections. A connection that two
	// sweeps see is published for the next holder.
	unprotectedSweep = 2 * time.Second

	// A challenge is a packet that provokes an answer from the peer of a lost socket. The next holder
	// sends challengeBatch of them every challengeEvery, 5,000 a second. All go out challengeRounds
	// times, because the first may precede the announcement of the addresses, or get lost.
	challengeBatch  = 100
	challengeEvery  = 20 * time.Millisecond
	challengeRounds = 3
)

// unprotected keeps track of the connections that would be lost with this node, and of those that
// were lost with its predecessor.
type unprotected struct {
	inherited wait.Signal

	mu sync.Mutex // guards the rest
	// published has the sockets of long-lived, unpromoted connections. A value is nil, and not yet
	// published, while only one sweep has seen its connection.
	published map[loopConnID]*socketPair
	// lost has the sockets that were lost with the previous holder. forgetLost clears it once
	// challengeLost has sent their peers all its rounds of packets within one term. The slice is
	// replaced, never modified.
	lost  []inet.Flow
	terms int // how many terms this node has begun as holder
}

// socketPair is the client's and the server's side of a connection. Either may be zero.
type socketPair [2]inet.Flow

type loopConnID struct {
	loop int
	connRef
}

// runUnprotected publishes this node's unpromoted connections, and challenges the peers of those that
// were lost with the previous holder, until ctx ends.
func (e *engine) runUnprotected(ctx context.Context, services func() map[string]*frontend) {
	var challenger sync.WaitGroup
	defer challenger.Wait()
	// Provoking packets from the peers of lost sockets takes seconds, and must not delay a sweep.
	challenger.Go(func() { e.runChallenges(ctx) })
	for wait.Sleep(ctx, unprotectedSweep) {
		e.sweepUnprotected(services())
	}
}

func (e *engine) runChallenges(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.unprotected.inherited:
			e.challengeLost(ctx)
		}
	}
}

// sweepUnprotected updates the sockets of unpromoted connections that are published for the next
// holder.
func (e *engine) sweepUnprotected(services map[string]*frontend) {
	u := &e.unprotected
	u.mu.Lock()
	defer u.mu.Unlock()
	var now map[loopConnID]*socketPair
	if e.ownsConnections() && !e.survival.paused.Load() {
		now = e.listUnprotected(services, u.published)
	}
	u.replace(&e.survival, now)
}

// listUnprotected returns the unpromoted connections of services with `survive`. A connection that is
// also in before, the previous sweep's result, has its sockets on virtual addresses; a new one
// has nil.
func (e *engine) listUnprotected(services map[string]*frontend, before map[loopConnID]*socketPair) map[loopConnID]*socketPair {
	if !slices.ContainsFunc(slices.Collect(maps.Values(services)), func(f *frontend) bool {
		return f.settings.Load().Survive
	}) {
		return nil
	}
	var mu sync.Mutex
	now := map[loopConnID]*socketPair{}
	note := func(id loopConnID, sockets func() socketPair) {
		pair, seen := before[id]
		if seen && pair == nil {
			pair = e.onVirtual(sockets())
		}
		mu.Lock()
		now[id] = pair
		mu.Unlock()
	}
	e.onAllLoops(func(l *loop) {
		l.conns.all(func(c *conn) {
			if clientHalf := &c.half[clientSide]; clientHalf.fd >= 0 && c.frontend.settings.Load().Survive {
				note(loopConnID{l.index, connRef{c.index, clientHalf.gen}}, func() socketPair { return l.socketsOf(c) })
			}
		})
	})
	return now
}

// socketsOf returns the sockets of c. The server's side of an HTTP connection is left out: it changes,
// and servers close idle connections themselves.
func (l *loop) socketsOf(c *conn) (pair socketPair) {
	for side := range c.half {
		if fd := c.half[side].fd; fd >= 0 && (side == clientSide || !c.half[clientSide].is(speaksHTTP)) {
			pair[side] = inet.Flow{Local: sock.LocalAddr(fd), Remote: sock.PeerAddr(fd)}
		}
	}
	return pair
}

// onVirtual returns pair with only the sockets that are connected and have a virtual local address.
func (e *engine) onVirtual(pair socketPair) *socketPair {
	for side, flow := range pair {
		if !flow.Remote.IsValid() || !e.sources.isVirtual(flow.Local.Addr()) {
			pair[side] = inet.Flow{}
		}
	}
	return &pair
}

// replace makes now the set of published connections, and withdraws or publishes the records that
// differ. The caller holds mu.
func (u *unprotected) replace(s *survivalTable, now map[loopConnID]*socketPair) {
	for id, pair := range u.published {
		if pair != now[id] {
			pair.eachKey(s.withdraw)
		}
	}
	for id, pair := range now {
		if pair != u.published[id] {
			pair.eachKey(func(key string) { s.publish(key, nil) })
		}
	}
	u.published = now
}

func (pair *socketPair) eachKey(do func(key string)) {
	for side := 0; pair != nil && side < len(pair); side++ {
		if pair[side].Local.IsValid() {
			do(recordKey(kindUnprotected, pair[side]))
		}
	}
}

// withdrawAll withdraws the records of all unpromoted connections when promotion is paused, as for a
// planned move, after which this node drains or resets them itself.
func (u *unprotected) withdrawAll(s *survivalTable) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.replace(s, nil)
}

// inherit begins a term as holder. It withdraws the records of earlier connections, and publishes the
// sockets that were lost with the previous holder. These stay published until challengeLost has dealt
// with their peers, since this node may lose the addresses before that.
func (u *unprotected) inherit(s *survivalTable, lost []inet.Flow) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.replace(s, nil)
	u.terms++
	if len(lost) > 0 {
		u.lost = lost // the sockets in the old list became the previous holder's task
	}
	for _, flow := range u.lost {
		s.publish(recordKey(kindUnprotected, flow), nil)
	}
	u.inherited.Send()
}

// forgetLost withdraws the records of the sockets that were lost with the previous holder, unless
// another term has begun since the given one.
func (u *unprotected) forgetLost(s *survivalTable, term int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if term != u.terms {
		return
	}
	for _, flow := range u.lost {
		s.withdraw(recordKey(kindUnprotected, flow))
	}
	u.lost = nil
}

// challengeLost makes the peers of the lost sockets send a packet. This node's kernel answers it with
// a reset. A connection that still exists is not harmed.
func (e *engine) challengeLost(ctx context.Context) {
	e.unprotected.mu.Lock()
	lost, term := e.unprotected.lost, e.unprotected.terms
	e.unprotected.mu.Unlock()
	if len(lost) == 0 {
		return
	}
	e.log.Info("resetting connections that were lost with the previous holder", "sockets", len(lost))
	var bySide [2][]inet.Flow
	sideOf := e.sideFinder()
	for _, flow := range lost {
		side := sideOf(flow)
		bySide[side] = append(bySide[side], flow)
	}
	// The host's firewall must take the lost connections as established, or the peers' answers may not
	// reach this node's TCP stack.
	e.survival.peers.AdmitFlows(bySide[clientSide], bySide[serverSide])
	for round := range challengeRounds {
		// The rounds are spaced out, because Linux sends at most one challenge ACK per connection in
		// half a second.
		if !wait.Sleep(ctx, time.Duration(round)*time.Second) {
			return
		}
		for batch := range slices.Chunk(lost, challengeBatch) {
			if !wait.Sleep(ctx, challengeEvery) {
				return
			}
			for _, flow := range batch {
				// If a challenge fails, the peer's own timeout still ends the connection.
				_ = e.survival.path.Load().Challenge(flow, sideOf(flow))
			}
		}
	}
	if e.isServing() {
		e.unprotected.forgetLost(&e.survival, term)
	}
}

// sideFinder returns a function that says whether a client or a server is at the remote end of another
// node's TCP socket.
func (e *engine) sideFinder() func(inet.Flow) kernelpath.Side {
	listening := map[uint16]bool{}
	for _, ln := range *e.listeners.Load() {
		if !ln.udp {
			listening[ln.bound.Port()] = true
		}
	}
	return func(flow inet.Flow) kernelpath.Side {
		if listening[flow.Local.Port()] {
			return kernelpath.Client
		}
		return kernelpath.Server
	}
}
