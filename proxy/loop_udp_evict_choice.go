package proxy

import "time"

// flowShare is how many flows of a full service each loop is entitled to.
type flowShare struct {
	flows int

	// sparesTwoWay means that two-way flows do not count towards a loop's share of a full service's
	// flows. At conn_max, a two-way flow is then evicted only for a new flow of the same client.
	sparesTwoWay bool
}

// shareOf divides among the loops the flows of f that are not two-way. If there is less than one such
// flow for each loop, it divides all of conn_max.
func (e *engine) shareOf(f *frontend) flowShare {
	loops := e.loopCount()
	if others := f.flowCounts.notTwoWay(); others >= loops {
		return flowShare{flows: others / loops, sparesTwoWay: true}
	}
	return flowShare{flows: f.settings.Load().ConnMax / loops}
}

// unusedBy returns how far a loop with the flows sf is below the share; negative if it is above.
func (s flowShare) unusedBy(sf *serviceFlows) int {
	switch {
	case sf == nil:
		return s.flows
	case s.sparesTwoWay:
		return s.flows - (sf.count - sf.counts[stageTwoWay])
	}
	return s.flows - sf.count
}

// clientShareDivisor limits one client of a full service. If the client has a quarter or more of a
// loop's part of conn_max, that loop chooses one of the client's own flows to evict for its new flow.
const clientShareDivisor = 4

// flowToEvict returns the flow of the full service f that this loop can give up for a new flow of
// client.
func (l *loop) flowToEvict(f *frontend, client [16]byte) (int32, bool) {
	clientLimit := max(f.settings.Load().ConnMax/l.engine.loopCount()/clientShareDivisor, 1)
	return l.flows.evictionCandidate(
		l.flows.ofService(f),
		client,
		clientLimit,
		l.engine.shareOf(f).sparesTwoWay,
		l,
	)
}

// surplusFlow returns the flow of f to evict, if the loop has more than its share.
func (l *loop) surplusFlow(f *frontend, share flowShare) (int32, bool) {
	if share.unusedBy(l.flows.ofService(f)) >= 0 {
		return 0, false
	}
	return l.flowToEvict(f, [16]byte{})
}

// oldestFlowToEvict returns the flow of any service that this loop can give up for a descriptor and a
// port. As in shareOf, two-way flows are spared while there are at least as many other flows as loops.
func (l *loop) oldestFlowToEvict() (int32, bool) {
	index, ok := l.flows.oldest(l, noConn)
	return index, ok && (l.flows.at(index).stage != stageTwoWay || l.engine.flowCounts.notTwoWay() < l.engine.loopCount())
}

// replyTimeout is how long a flow counts as waiting for a reply.
const replyTimeout = time.Second

// isProtected reports whether the flow at index should be spared: it is a two-way flow of another
// client, or is waiting for a reply.
func (l *loop) isProtected(index int32, client [16]byte) bool {
	fl := l.flows.at(index)
	return (fl.stage == stageTwoWay && fl.key.client != client) || l.awaitsReply(index)
}

// awaitsReply reports whether the flow at index has a datagram unanswered for less than
// replyTimeout.
func (l *loop) awaitsReply(index int32) bool {
	return !l.flows.at(index).replied && l.conns.at(index).lastActive+ticks(replyTimeout) > l.tick
}

// lastActiveAt returns when the flow at index has last relayed a datagram.
func (l *loop) lastActiveAt(index int32) tick { return l.conns.at(index).lastActive }

// flowTimes tells the choice of a flow what depends on the clock.
type flowTimes interface {
	awaitsReply(index int32) bool
	lastActiveAt(index int32) tick
}

// evictionCandidate chooses the flow of a full service to evict for a new flow of client: the
// client's own oldest if it has limit flows or more, otherwise one that is not two-way, otherwise
// the oldest, unless sparesTwoWay.
func (fs *flows) evictionCandidate(
	sf *serviceFlows,
	client [16]byte,
	limit int,
	sparesTwoWay bool,
	times flowTimes,
) (int32, bool) {
	if sf == nil {
		return 0, false
	}
	if cf := sf.clients[client]; cf != nil && cf.count >= limit {
		return fs.oldestOf(&cf.flows, byClient, times), true
	}
	index := fs.oneWayCandidate(sf, times)
	if index == noConn && !sparesTwoWay {
		index = fs.oldestOf(&sf.lists[stageTwoWay], byUse, times)
	}
	return index, index != noConn
}

// oneWayCandidate chooses among the flows of sf that are not two-way; noConn if there are none.
//
// Answered flows go first, since a late reply would reach the next owner of an unanswered flow's port. But
// a flood that the server ignores would then displace every client that has just begun a session. So once
// the unanswered flows are the majority, the least recently used of both kinds goes.
func (fs *flows) oneWayCandidate(sf *serviceFlows, times flowTimes) int32 {
	unanswered := fs.oldestOf(&sf.lists[stageUnanswered], byUse, times)
	answered := fs.oldestOf(&sf.lists[stageAnswered], byUse, times)
	waiting := sf.counts[stageUnanswered]
	switch {
	case answered == noConn:
		return unanswered
	case waiting <= sf.counts[stageAnswered],
		waiting <= maxSpared && times.awaitsReply(unanswered),
		times.lastActiveAt(answered) < times.lastActiveAt(unanswered):
		return answered
	}
	return unanswered
}

// maxSpared is how many flows waiting for a reply oldestOf skips at most. A loop or server may be
// slow, and a new flow should not evict one whose reply is on its way.
const maxSpared = 16

// oldestOf returns the least recently used flow of a list that is not waiting for a reply. If the
// first maxSpared all are, it returns the oldest; noConn if the list is empty.
func (fs *flows) oldestOf(list *flowList, which int, times flowTimes) int32 {
	index := list.oldest
	for range maxSpared {
		if index == noConn {
			break
		}
		if !times.awaitsReply(index) {
			return index
		}
		index = fs.at(index).links[which].newer
	}
	return list.oldest
}

// oldest returns the least recently used among the flows that each service would give up, preferring
// flows that are not two-way. It does not return the flow at the index except.
func (fs *flows) oldest(times flowTimes, except int32) (int32, bool) {
	index := int32(noConn)
	consider := func(at int32) {
		if at != noConn && at != except && (index == noConn || times.lastActiveAt(at) < times.lastActiveAt(index)) {
			index = at
		}
	}
	for _, sf := range fs.services {
		consider(fs.oneWayCandidate(sf, times))
	}
	if index == noConn {
		for _, sf := range fs.services {
			consider(sf.lists[stageTwoWay].oldest)
		}
	}
	return index, index != noConn
}
