package proxy

import (
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"pen/proxy/internal/proxyproto"
)

const (
	maxReceive       = 512 // datagrams taken from a listener in one turn
	maxNewFlows      = 64  // new flows in one turn; who waits then has its turn in the next
	maxNewFlowsFlood = 1   // the same under pressure, when the others are dropped

	// floodAfter is how long datagrams may wait in the listener all the time until the
	// new among them are dropped, so that the known ones are not; and it is over
	// when nothing was dropped for so long as calm.
	floodAfter    = 10 * time.Millisecond
	floodCooldown = time.Second
)

// floodState is what a loop knows of the pressure at a listener.
type floodState struct {
	since time.Time // datagrams were left over in each turn since; zero: were not in the last
	until time.Time // so long new flows are few

	overruns uint32 // datagrams dropped by the kernel that are counted
	filtered uint32 // as in the listener, when that was looked at
}

// noteLeftover notes that a turn has left datagrams over, and reports whether that is a
// flood now that was none before.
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

// receive takes in datagrams that wait at a listener. Known clients have theirs
// forwarded whatever happens. To make a flow costs ten times as much, so a flood of
// datagrams from everywhere may not have as many as it likes.
func (l *loop) receive(ln *listener) {
	f := ln.frontend.Load()
	if f == nil || ln.retired.Load() {
		return
	}
	sock := ln.udpSockets[l.index]
	if l.engine.standby.Load() {
		discard(sock, maxReceive)
		return
	}
	p, flood := l.packetBuffers(), &ln.floodStates[l.index]
	if n := ln.filtered.Load(); n != flood.filtered {
		flood.filtered, flood.overruns = n, l.overruns(sock) // what a filter drops was not meant for us
	}
	proxyIn := !f.settings.Load().ProxyIn.None()
	flooded, limit := l.now.Before(flood.until), maxNewFlows
	if flooded {
		limit = maxNewFlowsFlood
	}
	for got, fresh := 0, 0; got < maxReceive && (flooded || fresh < limit); {
		n, err := p.receive(sock, true)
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
		if got == 0 && n == batchSize {
			l.countOverruns(f, sock, &flood.overruns)
		}
		if got += n; n < batchSize {
			flood.since = time.Time{}
			return
		}
	}
	if flood.noteLeftover(l.now) && ln.pauseLog.allow(l.now, shortageLogEvery) {
		l.engine.log.Warn("UDP overload: dropping datagrams of new clients", "listener", ln.String())
	}
}

// datagramResult is what became of a datagram.
type datagramResult uint8

const (
	existingFlow   datagramResult = iota // it belongs to a flow, or to a client that may have no other
	newFlow                              // a flow was made for it, or there was no place or server
	droppedNewFlow                       // no flow may be made now
)

// datagram deals with datagram i. A flow whose server is blacklisted or gone is placed
// again, and so is one whose server turns out to be away. proxyIn: some come from balancers that say
// whose they are.
func (l *loop) handleDatagram(ln *listener, f *frontend, p *packets, i int, proxyIn, mayOpen bool) datagramResult {
	client, port, scope := p.sender(i)
	if port == 0 {
		return existingFlow // nobody can answer that
	}
	key := flowKey{client: client, scope: scope, listener: ln.id, port: uint32(port)}
	if ln.anyAddr {
		key.local = p.local(i)
	}
	data, named := p.data(i), proxyproto.Addrs{}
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
	if index, ok := l.flows.find(&key); ok {
		c := l.conns.at(index)
		if c.frontend == f && f.mayStay(c.server, l.stateTime) {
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
			counts.uncount(addr) // until the flow is there, see openFlow
		}
	}
	l.admitFlow(&flowRequest{ln, f, key, p.names[i], p.in[i].head.Namelen, moved, named}, data)
	return newFlow
}

// discard throws away datagrams that wait at a socket, so many at most.
func discard(fd int32, limit int) {
	var none [1]byte
	for range limit {
		if _, err := recv(fd, none[:]); err == unix.EAGAIN || err == unix.EBADF || err == unix.ENOTSOCK {
			return
		}
	}
}
