package proxy

import (
	"bytes"
	"math"
	"time"

	"pen/proxy/internal/localports"
)

// A flow needs a place of its service, and of the machine a descriptor and a local port. When
// one of them has run out, the flow that was used longest ago ends for the new one, which takes
// over what that had: nobody else can come first.

// maxFlows returns how many flows the machine has ports for.
func (l *loop) maxFlows() int64 {
	if n := int64(l.engine.localPorts.Current(l.now).Count); n > 0 {
		return n - n/localports.ReservedShare
	}
	return math.MaxInt64
}

// clientShareDivisor: who has one part in so many of all places, or more, gets another
// one only by giving up one of its own, when all are taken.
const clientShareDivisor = 4

// admitFlow makes room for a client and opens a flow for its datagram.
func (l *loop) admitFlow(n *flowRequest, data []byte) {
	f := n.frontend
	if f.tryAcquire() {
		if l.reserveFlowResources() || l.replaceOldest() {
			l.openFlow(n, data)
			return
		}
		if !l.requestEviction(&evictionRequest{flowRequest: *n, data: data, lacksResources: true}) {
			f.conns.Add(-1)
			f.droppedFull.Add(1)
		}
		return
	}
	share := f.settings.Load().ConnMax / l.engine.loopCount()
	sf := l.flows.ofService(f)
	index, ok := l.flows.evictionCandidate(sf, n.key.client, max(share/clientShareDivisor, 1), l.awaitsReply)
	if sf == nil || sf.count < share {
		// Another loop has more than its share. Here nobody who talks ends for that.
		if (!ok || l.isProtected(index, n.key.client)) && l.requestEviction(&evictionRequest{flowRequest: *n, data: data, share: share}) {
			return
		}
		l.engine.evictSurplusElsewhere(f, l, share)
	}
	if !ok {
		f.droppedFull.Add(1)
		return
	}
	l.replaceFlow(f, index)
	l.openFlow(n, data)
}

// replyTimeout is how long a client may have to wait for an answer.
const replyTimeout = time.Second

// isProtected reports whether the flow at a place is a conversation, and of another client, or waits
// for an answer.
func (l *loop) isProtected(index int32, client [16]byte) bool {
	fl := l.flows.at(index)
	return fl.twoWay && fl.key.client != client || l.awaitsReply(index)
}

// awaitsReply reports whether the flow at a place waits for an answer.
func (l *loop) awaitsReply(index int32) bool {
	return !l.flows.at(index).replied && l.conns.at(index).lastActive+ticks(replyTimeout) > l.tick
}

// reserveFlowResources takes what the machine has for a flow. It reports whether there was enough.
func (l *loop) reserveFlowResources() bool {
	if !l.engine.reserveFiles(filesPerFlow) {
		return false
	}
	if l.engine.flowCount.Add(1) > l.maxFlows() {
		l.releaseFlowResources()
		return false
	}
	return true
}

func (l *loop) releaseFlowResources() {
	l.engine.flowCount.Add(-1)
	l.engine.releaseFiles(filesPerFlow)
}

// replaceFlow ends the flow at a place, and keeps all that it had for another one of f, which is
// its service.
func (l *loop) replaceFlow(f *frontend, index int32) {
	f.conns.Add(1)
	l.engine.flowCount.Add(1)
	l.engine.inUse.Add(filesPerFlow)
	l.evictFlow(index)
}

// replaceOldest ends the flow that was used longest ago, whatever its service, and keeps what the
// machine gave it. It reports whether the loop had one.
func (l *loop) replaceOldest() bool {
	index, ok := l.flows.oldest(&l.conns, noConn)
	if ok {
		l.engine.flowCount.Add(1)
		l.engine.inUse.Add(filesPerFlow)
		l.evictFlow(index)
	}
	return ok
}

// evictForPort ends the flow that was used longest ago for the port of another one: others on this
// machine have taken more of them than were left.
func (l *loop) evictForPort(c *conn) bool {
	index, ok := l.flows.oldest(&l.conns, c.index)
	if ok {
		l.evictFlow(index)
	}
	return ok
}

// evictSurplusElsewhere has another loop end a flow of f, if it has more than its share. One
// such request is under way at a time.
func (e *engine) evictSurplusElsewhere(f *frontend, from *loop, share int) {
	if !f.evictionAsked.CompareAndSwap(false, true) {
		return
	}
	asked := false
	for _, other := range e.runningLoops() {
		if other != from && other.post(func(l *loop) {
			f.evictionAsked.Store(false)
			if index, ok := l.surplusFlow(f, share); ok {
				l.evictFlow(index)
			}
		}) {
			asked = true
		}
	}
	if !asked {
		f.evictionAsked.Store(false)
	}
}

// surplusFlow returns the flow of f that can best be spared, if the loop has more than its share.
func (l *loop) surplusFlow(f *frontend, share int) (int32, bool) {
	sf := l.flows.ofService(f)
	if sf == nil || sf.count <= share {
		return 0, false
	}
	return l.flows.evictionCandidate(sf, [16]byte{}, 1, l.awaitsReply)
}

// maxPendingEvictions is how many datagrams of a loop wait for room that others make.
const maxPendingEvictions = 64

// evictionRequest is a datagram that waits until another loop has ended a flow for it.
type evictionRequest struct {
	flowRequest
	data []byte
	from *loop

	// lacksResources: it has a place of its service, and lacks what is the machine's. Otherwise a loop
	// with more than its share of the places gives one.
	lacksResources bool
	share          int
}

// requestEviction has other loops fulfil a request. It reports whether one could be asked.
func (l *loop) requestEviction(req *evictionRequest) bool {
	if l.pendingEvictions >= maxPendingEvictions || len(l.engine.runningLoops()) < 2 {
		return false
	}
	req.data, req.from = bytes.Clone(req.data), l
	if !l.engine.forwardEviction(req, 0) {
		return false
	}
	l.pendingEvictions++
	return true
}

// forwardEviction gives a request to the next loop from an index on. It reports whether there was
// one.
func (e *engine) forwardEviction(req *evictionRequest, next int) bool {
	loops := e.runningLoops()
	for i := next; i < len(loops); i++ {
		if loops[i] != req.from && loops[i].post(func(l *loop) { l.handleEviction(req, i+1) }) {
			return true
		}
	}
	return false
}

// handleEviction ends a flow for a request if one can be spared here.
func (l *loop) handleEviction(req *evictionRequest, next int) {
	granted := false
	if req.lacksResources {
		granted = l.replaceOldest()
	} else if index, ok := l.surplusFlow(req.frontend, req.share); ok {
		l.replaceFlow(req.frontend, index)
		granted = true
	}
	if !granted && l.engine.forwardEviction(req, next) {
		return
	}
	if !req.from.post(func(l *loop) { l.onEvictionDone(req, granted) }) {
		l.cancelEviction(req, granted)
	}
}

// onEvictionDone deals with a datagram for which room was made, or could not be made.
func (l *loop) onEvictionDone(req *evictionRequest, room bool) {
	l.pendingEvictions--
	index, known := l.flows.find(&req.key)
	switch {
	case known || req.listener.retired.Load() || l.engine.standby.Load():
		l.cancelEviction(req, room)
		if known {
			l.forward(l.conns.at(index), req.data)
		}
	case room:
		l.openFlow(&req.flowRequest, req.data)
	default:
		l.cancelEviction(req, false)
		if index, ok := l.flows.evictionCandidate(l.flows.ofService(req.frontend), req.key.client, 1, l.awaitsReply); ok && !req.lacksResources {
			l.replaceFlow(req.frontend, index)
			l.openFlow(&req.flowRequest, req.data)
			return
		}
		req.frontend.droppedFull.Add(1)
	}
}

// cancelEviction gives back what a request has got so far.
func (l *loop) cancelEviction(req *evictionRequest, room bool) {
	if room {
		l.releaseFlowResources()
	}
	if room || req.lacksResources {
		req.frontend.conns.Add(-1)
	}
}

// evictionCandidate returns the flow that has to leave for one of the client's, if any is
// there: the client's own oldest if it has as many as most, else the oldest of
// those that are no conversation, else the oldest. See oldestOf.
func (fs *flows) evictionCandidate(sf *serviceFlows, client [16]byte, limit int, waits func(index int32) bool) (int32, bool) {
	if sf == nil {
		return 0, false
	}
	if cf := sf.clients[client]; cf != nil && cf.count >= limit {
		return fs.oldestOf(&cf.flows, byClient, waits), true
	}
	for i := range sf.lists {
		if index := fs.oldestOf(&sf.lists[i], byUse, waits); index != noConn {
			return index, true
		}
	}
	return 0, false
}

// maxSpared is how many flows that wait for an answer are passed over for one that does not: loops
// and servers may be late, and whoever comes next must not take the place of a question that is
// being answered.
const maxSpared = 16

// oldestOf returns the flow of a list that was used longest ago and does not wait for an answer. If
// the oldest ones all do, it is the oldest; noConn: the list is empty.
func (fs *flows) oldestOf(list *flowList, which int, waits func(index int32) bool) int32 {
	index := list.oldest
	for range maxSpared {
		if index == noConn {
			break
		}
		if !waits(index) {
			return index
		}
		index = fs.at(index).links[which].newer
	}
	return list.oldest
}

// oldest returns the flow of all services that was used longest ago, but for the newest:
// first of those that are no conversation.
func (fs *flows) oldest(conns *slab, except int32) (index int32, ok bool) {
	for i := range 2 {
		for _, sf := range fs.services {
			if at := sf.lists[i].oldest; at != noConn && at != except && (!ok || conns.at(at).lastActive < conns.at(index).lastActive) {
				index, ok = at, true
			}
		}
		if ok {
			break
		}
	}
	return index, ok
}

func (l *loop) evictFlow(index int32) {
	c := l.conns.at(index)
	c.frontend.evicted.Add(1)
	l.closeWithCause(c, Evicted)
}
