package proxy

import (
	"bytes"
	"math"

	"pen/proxy/internal/localports"
)

// A flow counts against its service's conn_max, and needs a descriptor and a local port. When one
// of these runs out, an old flow is evicted; loop_udp_evict_choice.go chooses which. The new flow
// inherits the old flow's reservations directly, so that no other loop can take them in between.

// maxFlows returns how many UDP flows there may be: the machine's local ports, less a share that stays
// free for other uses.
func (l *loop) maxFlows() int64 {
	if n := int64(l.engine.localPorts.Current(l.now).Count); n > 0 {
		return n - n/localports.ReservedShare
	}
	return math.MaxInt64
}

// admitFlow opens a flow for a datagram, evicting another flow if necessary. If no room can be
// made, the datagram is dropped.
func (l *loop) admitFlow(n *flowRequest, data []byte) {
	f := n.frontend
	if f.tryAcquire() {
		if l.reserveFlowResources(f) || l.replaceOldest(f) {
			l.openFlow(n, data)
			return
		}
		if !l.requestEviction(&evictionRequest{flowRequest: *n, data: data, lacksResources: true}) {
			f.releaseConnSlot()
			f.droppedFull.Add(1)
		}
		return
	}
	share := l.engine.shareOf(f)
	index, ok := l.flowToEvict(f, n.key.client)
	if unused := share.unusedBy(l.flows.ofService(f)); !ok || unused > 0 {
		// This loop has no flow to evict, or has fewer flows than its share, so another loop probably
		// has more than its share. That loop should make room, rather than this one evicting a flow
		// that isProtected.
		if !ok || l.isProtected(index, n.key.client) {
			owed := !ok || l.pendingEvictions < unused
			if l.requestEviction(&evictionRequest{flowRequest: *n, data: data, share: share, owed: owed}) {
				return
			}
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

// reserveFlowResources reserves a descriptor and a local port for a flow of f, and reports whether
// it succeeded.
func (l *loop) reserveFlowResources(f *frontend) bool {
	if !l.engine.reserveFiles(filesPerFlow) {
		return false
	}
	l.engine.countFlows(f, 1)
	if l.engine.flowCounts.all.Load() > l.maxFlows() {
		l.releaseFlowResources(f)
		return false
	}
	return true
}

func (l *loop) releaseFlowResources(f *frontend) {
	l.engine.countFlows(f, -1)
	l.engine.releaseFiles(filesPerFlow)
}

// replaceFlow evicts the flow at index, which belongs to f, and keeps its connection slot, its
// descriptor and its port reserved for a new flow.
func (l *loop) replaceFlow(f *frontend, index int32) {
	f.conns.Add(1)
	l.engine.countFlows(f, 1)
	l.engine.forceFiles(filesPerFlow)
	l.evictFlow(index)
}

// replaceOldest evicts the flow that oldestFlowToEvict chooses, and keeps its descriptor and port
// reserved for a flow of f. It reports whether the loop could spare a flow.
func (l *loop) replaceOldest(f *frontend) bool {
	index, ok := l.oldestFlowToEvict()
	if ok {
		l.engine.countFlows(f, 1)
		l.engine.forceFiles(filesPerFlow)
		l.evictFlow(index)
	}
	return ok
}

// evictForPort evicts an old flow other than c to free a local port. That is needed when other
// programs use more ports than maxFlows leaves them. Another loop cannot hand over a port, so a
// two-way flow is evicted if this loop has no other.
func (l *loop) evictForPort(c *conn) bool {
	index, ok := l.flows.oldest(l, c.index)
	if ok {
		l.evictFlow(index)
	}
	return ok
}

// evictSurplusElsewhere asks the other loops to evict a flow of f if they have more than their share.
// It does not wait. Further calls for f do nothing until one of these loops has seen the request.
func (e *engine) evictSurplusElsewhere(f *frontend, from *loop, share flowShare) {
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

// maxPendingEvictions is how many datagrams of a loop may wait for evictions in other loops.
const maxPendingEvictions = 64

// evictionRequest is a datagram that waits until another loop has evicted a flow for it.
type evictionRequest struct {
	flowRequest
	data []byte
	from *loop

	// lacksResources means that the flow is within conn_max but lacks a descriptor or port. Otherwise
	// the service is full, and only a loop with more than its share of the service's flows evicts one.
	lacksResources bool
	share          flowShare

	// owed means that the asking loop stays within its share even if all its requests are granted, or
	// has no flow to evict. Some other loop should then have more flows than its share. If the request
	// finds no such loop, the loops' counts have changed while the request travelled, and the request
	// gets a secondRound, in which any loop may evict a flow for which isProtected is false.
	owed, secondRound bool
}

// requestEviction asks the other loops, one after another, to evict a flow for req. It reports
// whether the request was sent.
func (l *loop) requestEviction(req *evictionRequest) bool {
	if l.pendingEvictions >= maxPendingEvictions || len(l.engine.runningLoops()) < 2 {
		return false
	}
	req.data = bytes.Clone(req.data)
	req.from = l
	if !l.engine.forwardEviction(req, 0) {
		return false
	}
	l.pendingEvictions++
	return true
}

// forwardEviction posts req to the first other loop at index next or above. It reports whether
// there was one.
func (e *engine) forwardEviction(req *evictionRequest, next int) bool {
	loops := e.runningLoops()
	for i := next; i < len(loops); i++ {
		if loops[i] != req.from && loops[i].post(func(l *loop) { l.handleEviction(req, i+1) }) {
			return true
		}
	}
	return false
}

// handleEviction evicts a flow for req if this loop can spare one, and otherwise passes req on. The
// result goes back to the requesting loop.
func (l *loop) handleEviction(req *evictionRequest, next int) {
	granted := l.evictFor(req)
	if !granted && l.engine.forwardEviction(req, next) {
		return
	}
	if !granted && req.owed && !req.secondRound {
		req.secondRound, req.share = true, flowShare{} // any loop with a flow exceeds a share of zero
		if l.engine.forwardEviction(req, 0) {
			return
		}
	}
	if !req.from.post(func(l *loop) { l.onEvictionDone(req, granted) }) {
		l.cancelEviction(req, granted)
	}
}

// evictFor evicts a flow for req, and reports whether this loop could spare one.
func (l *loop) evictFor(req *evictionRequest) bool {
	if req.lacksResources {
		return l.replaceOldest(req.frontend)
	}
	index, ok := l.surplusFlow(req.frontend, req.share)
	if !ok || (req.secondRound && l.isProtected(index, req.key.client)) {
		return false
	}
	l.replaceFlow(req.frontend, index)
	return true
}

// onEvictionDone handles the result of req in the requesting loop; room says whether a flow was
// evicted. If not, and the service is full, this loop tries to evict one of its own flows after all.
func (l *loop) onEvictionDone(req *evictionRequest, room bool) {
	l.pendingEvictions--
	index, known := l.flows.find(&req.key)
	switch {
	case known || req.listener.retired.Load() || l.engine.refusesFlow(req.listener, &req.key):
		l.cancelEviction(req, room)
		if known {
			l.forward(l.conns.at(index), req.data)
		}
	case room:
		l.openFlow(&req.flowRequest, req.data)
	default:
		l.cancelEviction(req, false)
		if index, ok := l.flowToEvict(req.frontend, req.key.client); ok && !req.lacksResources {
			l.replaceFlow(req.frontend, index)
			l.openFlow(&req.flowRequest, req.data)
			return
		}
		req.frontend.droppedFull.Add(1)
	}
}

// cancelEviction releases what has been reserved for req.
func (l *loop) cancelEviction(req *evictionRequest, room bool) {
	if room {
		l.releaseFlowResources(req.frontend)
	}
	if room || req.lacksResources {
		req.frontend.releaseConnSlot()
	}
}

func (l *loop) evictFlow(index int32) {
	c := l.conns.at(index)
	c.frontend.evicted.Add(1)
	l.closeWithCause(c, Evicted)
}
