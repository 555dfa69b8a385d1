package proxy

import (
	"net/netip"
	"slices"

	"pen/internal/base/inet"
	"pen/proxy/internal/sock"
)

// enterDraining switches the node to draining, in which it leaves new clients to the next holder, and
// reports whether it did. A standby stays a standby, unless it is only suspended.
func (e *engine) enterDraining() bool {
	e.standbyMu.Lock()
	defer e.standbyMu.Unlock()
	if e.standby.Load() && !e.suspended.Load() {
		return false
	}
	e.disowned.Store(true)
	e.movedAway.Store(true)
	e.standby.Store(false)
	e.suspended.Store(false)
	for _, ln := range *e.listeners.Load() {
		ln.applyStandby(e)
	}
	e.onAllLoops((*loop).leavePromoted)
	return true
}

// census returns the service, server and client that each of this node's connections counts against. It
// leaves out connections without a client, those that the next holder counts itself, and those that
// `serve_standby` keeps out of a drain.
func (e *engine) census() []connUse { return slices.Concat(awaitLoops(e, (*loop).census)...) }

func (l *loop) census() []connUse {
	all := make([]connUse, 0, l.conns.used)
	l.conns.all(func(c *conn) {
		if c.phase == phasePromoted || l.isPublished(c) || l.startsAnew(c) {
			return // the next holder counts this connection itself
		}
		if c.half[clientSide].is(isIdler | inAnyMode) {
			return
		}
		use := connUse{frontend: c.frontend, server: c.server, stream: c.half[clientSide].is(isStream)}
		if c.countedIn() != 0 {
			use.client = l.peerOf(c)
		}
		all = append(all, use)
	})
	return all
}

// oneWayAfter is how many datagrams must follow a client's first, without any reply, for its flow to
// count as one-way. A client that waits for a slow reply does not repeat its request that many times.
const oneWayAfter = 10

// startsAnew reports whether c is a one-way flow, such as syslog, for which the next holder opens a
// flow of its own. Such a flow never becomes idle, so it would keep the node's drain from ending. It
// is left open, for the datagrams that still arrive here.
func (l *loop) startsAnew(c *conn) bool {
	if c.phase != phaseFlow {
		return false
	}
	fl := l.flows.at(c.index)
	return fl.stage == stageUnanswered && fl.followUps == oneWayAfter && l.engine.sources.isVirtual(fl.clientSide().Local.Addr())
}

// askToReconnect asks the HTTP clients of a draining node to reconnect, except those that stay, and
// closes the idle server connections. runDrainSweep calls it repeatedly.
func (e *engine) askToReconnect() {
	awaitLoops(e, func(l *loop) struct{} {
		l.conns.all(func(c *conn) {
			if !c.stays() {
				l.askToReconnect(c)
			}
		})
		l.idleServers.removeAll()
		return struct{}{}
	})
}

// askToReconnect sends an HTTP/2 client a GOAWAY, and closes the connection of an HTTP/1 client that
// is idle between two requests. A new client gets to send its first request: some clients treat an
// earlier close as a failure. With HTTP/2, that wait ends once the client has idled for reconnectIdle.
func (l *loop) askToReconnect(c *conn) {
	clientHalf, idle := &c.half[clientSide], l.tick >= c.lastActive+ticks(reconnectIdle)
	if c.phase == phaseMultiplexed {
		if s := l.sessions[c.index]; idle || s.protocol.Begun() {
			s.protocol.Shutdown()
			l.markDirty(s)
		}
		return
	}
	if !idle || clientHalf.flags&(speaksHTTP|isStream) != speaksHTTP {
		return
	}
	kept := c.phase == phaseOpen || (c.phase == phaseRequest && l.http.at(c.index).restarted)
	if kept && l.isBetweenRequests(c) && c.isFlushed() && !l.hasProgress(c) && sock.Unacked(clientHalf.fd) == 0 {
		l.flushAndClose(c, Idle)
	}
}

// udpFlows returns the client sides and server sides of this node's UDP flows on which datagrams arrive
// at the holder of the addresses. It leaves out the flows that the next holder inherits or starts anew.
func (e *engine) udpFlows() []inet.Flow {
	if e.flowCounts.all.Load() == 0 {
		return nil
	}
	return slices.Concat(awaitLoops(e, func(l *loop) (all []inet.Flow) {
		for _, index := range l.flows.table {
			c := l.conns.at(index)
			if l.isPublished(c) || l.startsAnew(c) {
				continue
			}
			if client := l.flows.at(index).clientSide(); e.sources.isVirtual(client.Local.Addr()) {
				all = append(all, client)
			}
			if server := l.serverSideOf(c); l.repliesGoToHolder(c, server.Local.Addr()) {
				all = append(all, server)
			}
		}
		return all
	})...)
}

// clientSide returns the addresses and ports of the client's datagrams.
func (fl *flow) clientSide() inet.Flow {
	local := fl.listener.bound
	if fl.listener.anyAddr {
		local = netip.AddrPortFrom(netip.AddrFrom16(fl.key.local), local.Port())
	}
	return inet.Flow{Local: plainAddrPort(local), Remote: plainAddrPort(fl.sender()), UDP: true}
}

// sender returns where the client's datagrams come from. Behind a proxy that is the proxy's address,
// which the flow's key lacks.
func (fl *flow) sender() netip.AddrPort {
	addr, port, _ := fl.peer.Addr()
	return netip.AddrPortFrom(netip.AddrFrom16(addr), port)
}

// serverSideOf returns the addresses and ports of a flow's socket.
func (l *loop) serverSideOf(c *conn) inet.Flow {
	fl := l.flows.at(c.index)
	if !fl.source.IsValid() {
		fl.source = plainAddrPort(sock.LocalAddr(c.half[serverSide].fd))
	}
	return inet.Flow{Local: fl.source, Remote: plainAddrPort(l.serverAddr(c, c.server)), UDP: true}
}
