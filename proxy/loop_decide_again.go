package proxy

import (
	"bytes"
	"maps"
	"slices"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/clienthello"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/sock"
	"pen/state"
)

// A client's service is decided before it waits for a verdict, a connection slot or a server, but its server
// is chosen afterwards. If the settings have changed in between, the old rules would admit it to a new server.
// Every wait ends in connectNext or dial, so these have the client decided again.

// noteDecision records that the present settings have sent c to its service.
func (l *loop) noteDecision(c *conn) { l.conns.arrival(c).decided = l.engine.edition.Load() }

// hasOutdatedDecision reports whether the settings have changed since noteDecision.
func (l *loop) hasOutdatedDecision(c *conn) bool { return l.conns.arrival(c).decided.isOutdated() }

// decideAgain judges c, which is about to get a server, by the present settings. reserved is the server that
// its selection has found, or nil. It reports whether c goes on with that selection, and so keeps its turn.
// If not, c has been refused or has begun anew.
func (l *loop) decideAgain(c *conn, reserved *backend.Server) bool {
	l.noteDecision(c)
	l.wheel.remove(&l.conns, c)
	c.phase = phaseConnecting
	c.server = reserved
	if c.half[clientSide].is(speaksHTTP) {
		return l.decideRequestAgain(c, l.http.at(c.index))
	}
	return l.decideRelayAgain(c)
}

// decideQueuedAgain has the queued clients decided again at once. One that now belongs elsewhere would
// otherwise wait until queue_timeout for servers that its former service no longer has.
func (l *loop) decideQueuedAgain() {
	for _, index := range slices.Collect(maps.Keys(l.queued)) {
		if c := l.conns.at(index); c.phase == phaseQueued && l.hasOutdatedDecision(c) && l.decideAgain(c, nil) {
			c.phase = phaseQueued
		}
	}
}

// mayKeepSelection reports whether c may go on with its selection. The access lists must allow that, and a
// reserved server must still be configured, since the new rules were not written for a removed one.
func (c *conn) mayKeepSelection() bool {
	servers := c.frontend.backend
	if c.server != nil {
		return servers.Server(c.server.Index()) == c.server && servers.Admits(c.server, c.client)
	}
	return servers.Permits(servers.Spec().ClientACL, c.client)
}

// dropSelection gives up the selection of c, with its place in the queue or its reservation at a server.
func (l *loop) dropSelection(c *conn) {
	l.leaveQueue(c)
	l.cancelConnect(c)
	c.server = nil
	c.selection = backend.Selection{}
	l.requestAccept(c.frontend)
}

// settleRequest frees what was kept to send a request again, or to decide it again.
func (l *loop) settleRequest(h *httpState) {
	l.pool.discard(&h.repeat)
	l.pool.discard(&h.sentHead)
	h.forgetVerdicts()
}

// decideRequestAgain is decideAgain for an HTTP request.
func (l *loop) decideRequestAgain(c *conn, h *httpState) bool {
	before := h.plan
	out := l.parseAgain(c, h)
	if !h.Begun() {
		l.dropSelection(c)
		l.rejectRequest(c, h)
		return false
	}
	out = h.reuseVerdicts(out)
	if h.plan.SelectsLike(&before) && h.Client() == c.client && c.mayKeepSelection() {
		l.bufferRequest(c, h, h.prepare(c.frontend, out))
		return true
	}
	l.dropSelection(c)
	if h.stream != nil {
		h.stream.freeSlot(l.engine)
		c.frontend = h.session.entry
		c.number = int32(h.stream.number)
		h.session.retry = true
		l.markDirty(h.session)
	}
	l.assumeClient(c, h)
	l.followDecision(c, h, out)
	return false
}

// parseAgain passes a buffered request through the parser once more, and returns the bytes to forward. It
// begins with the head as the client has sent it, since client_from and the header rules may have changed.
func (l *loop) parseAgain(c *conn, h *httpState) []byte {
	clientHalf, fault := &c.half[clientSide], h.Fault()
	request := clientHalf.pending.data()[h.headAt:]
	in := slices.Concat(h.sentHead.data(), request[len(h.FirstHead(request)):])
	if h.unparsed != nil {
		in = append(in, h.unparsed.data()...)
	}
	l.pool.discard(&clientHalf.pending)
	l.pool.discard(&h.unparsed)
	h.Restart()
	h.plan.Reopen()
	l.meter.rereads = true
	out := l.parseRequests(c, h, in)
	l.meter.rereads = false
	if fault != http1.FaultNone { // the faulty part of the body was dropped, so it is not found again
		h.Fail(fault)
	}
	return out
}

// decideRelayAgain is decideAgain for a client whose data is relayed unparsed.
func (l *loop) decideRelayAgain(c *conn) bool {
	to, why := l.serviceForRelay(c)
	if to == c.frontend && c.mayKeepSelection() {
		return true
	}
	l.dropSelection(c)
	if to != nil {
		why = l.moveTo(c, to, true)
	}
	if why != causeUnset {
		l.flushAndClose(c, why)
		return false
	}
	c.selection = to.backend.Select(c.client, sock.PeerAddr(c.half[clientSide].fd).Port(), l.stateTime)
	l.connectNext(c)
	return false
}

// serviceForRelay returns the service that would now take the relayed client c, or why there is none.
func (l *loop) serviceForRelay(c *conn) (*frontend, Cause) {
	to := l.routeRelay(c)
	// A buffered PROXY header cannot be written anew, since the client's ports are not kept.
	hasHeader := l.proxyHeaderSize(c) > 0
	if to == nil || to.sendsProxyHeader() != hasHeader || (hasHeader && to != c.frontend) {
		return nil, c.frontend.reject(NoRoute, c.client)
	}
	if why := to.policy.CheckStream(l.entryOf(c).policy, l.proofOf(c)); why != 0 {
		return nil, to.reject(causeOfReason[why], c.client)
	}
	return to, causeUnset
}

// routeRelay returns the service to which the listener would now relay what c has sent so far, or nil.
func (l *loop) routeRelay(c *conn) *frontend {
	a, secure := l.conns.arrival(c), l.clientTLS(c)
	if secure == nil {
		a.renew()
	}
	entry := a.entry()
	if a.stale && a.mayBypass(l.proofOf(c)) {
		return nil
	}
	var early []byte
	if pending := c.half[clientSide].pending; pending != nil {
		early = pending.data()[l.proxyHeaderSize(c):]
	}
	name, isKnown := clienthello.ServerName(early)
	switch settings := entry.settings.Load(); {
	case secure == nil && entry.tls.Load() != nil:
		to, _ := entry.policy.PassThrough(c.client, name, bytes.HasPrefix(early, tlsRecordPrefix))
		return frontendOf(to)
	case settings.Dummy, settings.Engine() != state.EngineStreams, httpSettings(settings) != nil:
		return nil
	case !entry.policy.HasRoutes():
		return entry
	case secure != nil:
		return frontendOf(entry.policy.RouteByName(c.client, []byte(secure.conn.ConnectionState().ServerName), true))
	case isKnown || (len(early) == 0 && entry.policy.RouteWithoutTLS(c.client) != nil):
		return l.serviceForHello(c, name, early)
	}
	return nil
}
