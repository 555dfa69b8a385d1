package proxy

import (
	"net/netip"
	"syscall"
	"time"

	"pen/proxy/internal/proxyproto"
	"pen/proxy/internal/sock"
)

const (
	maxReceive       = 512 // datagrams taken from a listener in one turn
	maxNewFlows      = 64  // new flows in one turn; further datagrams wait for the next
	maxNewFlowsFlood = 1   // the same in a flood; datagrams of further new clients are dropped

	// floodAfter is how long a listener's socket must stay backlogged to count as flooded. Then
	// datagrams of new clients are dropped, so that those of existing flows are not. The flood is
	// over after floodCooldown without a drop.
	floodAfter    = 10 * time.Millisecond
	floodCooldown = time.Second
)

// floodState tracks overload of one loop's socket of a listener.
type floodState struct {
	since time.Time // backlogged in every turn since then; zero: not backlogged
	until time.Time // new flows are throttled until then

	overruns uint32 // kernel drops already counted
	filtered uint32 // last seen value of listener.filtered
}

// noteLeftover notes that a turn has left datagrams unread, and reports whether a flood has just
// begun.
func (flood *floodState) noteLeftover(now time.Time) bool {
	if flood.since.IsZero() {
		flood.since = now
	}
	if now.Sub(flood.since) < floodAfter {
		return false
	}
	began := !now.Before(flood.until)
	flood.until = now.Add(floodCooldown)
	return began
}

// receive reads datagrams from a listener. Those of existing flows are always forwarded. Creating a
// flow costs ten times as much, so new flows are limited per turn, and throttled in a flood.
func (l *loop) receive(ln *listener) {
	f := ln.frontend.Load()
	if f == nil || ln.retired.Load() {
		return
	}
	fd := ln.udpSockets[l.index]
	if l.engine.standby.Load() && !l.engine.servesInAnyMode(ln) {
		discard(fd, maxReceive)
		return
	}
	p, flood := l.packetBuffers(), &ln.floodStates[l.index]
	if n := ln.filtered.Load(); n != flood.filtered {
		flood.filtered, flood.overruns = n, sock.Overruns(fd) // drops by the standby filter are not overruns
	}
	proxyIn := !f.settings.Load().ProxyIn.None()
	flooded, limit := l.now.Before(flood.until), maxNewFlows
	if flooded {
		limit = maxNewFlowsFlood
	}
	for got, fresh := 0, 0; got < maxReceive && (flooded || fresh < limit); {
		n, err := p.Receive(fd, true)
		if err != 0 {
			flood.since = time.Time{}
			return
		}
		for i := range n {
			switch l.handleDatagram(ln, f, p, i, proxyIn, !flooded || fresh < limit) {
			case newFlow:
				fresh++
			case droppedNewFlow:
				f.droppedFlood.Add(1)
				flood.until = l.now.Add(floodCooldown)
			}
		}
		if got == 0 && n == sock.BatchSize {
			l.countOverruns(f, fd, &flood.overruns)
		}
		if got += n; n < sock.BatchSize {
			flood.since = time.Time{}
			return
		}
	}
	if flood.noteLeftover(l.now) && ln.pauseLog.Allow(l.now, shortageLogEvery) {
		l.engine.log.Warn("UDP overload: dropping datagrams of new clients", "listener", ln.String())
	}
}

// datagramResult is what became of a datagram.
type datagramResult uint8

const (
	existingFlow   datagramResult = iota // forwarded on its flow, or rejected
	newFlow                              // a flow was requested, successfully or not
	droppedNewFlow                       // dropped because of a flood
)

// handleDatagram forwards datagram i of the batch, opening a flow if necessary. A flow that must
// leave its server, or finds it unreachable, is replaced by a new one. proxyIn says that some
// senders send PROXY headers; mayOpen, that a new client may get a flow.
func (l *loop) handleDatagram(ln *listener, f *frontend, p *sock.Packets, i int, proxyIn, mayOpen bool) datagramResult {
	peer := p.Sender(i)
	client, port, scope := peer.Addr()
	if port == 0 {
		return existingFlow // port 0 cannot be replied to
	}
	key := flowKey{client: client, scope: scope, listener: ln.id, port: uint32(port)}
	if ln.anyAddr {
		key.local = p.Local(i)
	}
	if l.engine.refusesFlow(ln, &key) { // it came before the filter
		return existingFlow
	}
	data, named := p.Data(i), proxyproto.Addrs{}
	if sender := netip.AddrFrom16(client); proxyIn && f.trustsProxyHeader(sender) {
		var ok bool
		if named, data, ok = f.readDatagramHeader(sender, data); !ok {
			return existingFlow
		}
		if named.Known() {
			key = key.viaProxy(named.Client)
		}
	}
	moved := false
	index, known := l.flows.find(&key)
	if !known {
		index, known = l.claimFlow(ln, f, &key)
	}
	if known {
		c := l.conns.at(index)
		if c.frontend == f && !f.backend.MustLeave(c.server, c.client, l.stateTime) {
			l.flows.touch(index)
			if l.forward(c, data) {
				return existingFlow
			}
		} else {
			l.closeWithCause(c, Moved)
		}
		moved = true
	}
	if !moved && !mayOpen {
		return droppedNewFlow
	}
	if !moved {
		addr := netip.AddrFrom16(key.client)
		if counts, over := f.admitClient(addr, l.now); over != causeUnset {
			return existingFlow
		} else if counts != nil {
			counts.uncount(addr) // openFlow counts it again
		}
	}
	l.admitFlow(&flowRequest{ln, f, key, peer, moved, named}, data)
	return newFlow
}

// discard drops up to limit datagrams that wait at a socket.
func discard(fd sock.FD, limit int) {
	var none [1]byte
	for range limit {
		if _, err := sock.Recv(fd, none[:]); err == syscall.EAGAIN || err == syscall.EBADF || err == syscall.ENOTSOCK {
			return
		}
	}
}
