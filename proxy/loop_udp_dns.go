package proxy

import (
	"net/netip"
	"slices"
	"syscall"

	"pen/proxy/internal/dnsmatch"
	"pen/proxy/internal/proxyproto"
	"pen/proxy/internal/sock"
	"pen/state"
)

// A DNS flow ends when all its queries are answered. A moment later, another client's flow may get the
// same source port. So a DNS flow passes on only the replies to its own queries.

// isDNS reports whether a client's datagram to ln counts as a DNS query.
func isDNS(settings *state.Settings, ln *listener, data []byte) bool {
	return settings.UDPDNS || (detectsDNS(settings, ln) && dnsmatch.IsQuery(dnsMessageIn(data)))
}

// dnsMessageIn returns a client's datagram without the PROXY headers that proxies in front have added for
// the server. nginx sends version 1 even over UDP. The server's reply has no such header.
func dnsMessageIn(data []byte) []byte {
	for {
		_, size, err := proxyproto.Parse(data)
		if err != nil || size == 0 {
			return data
		}
		data = data[size:]
	}
}

// detectsDNS reports whether ln has DNS flows beside ordinary ones.
func detectsDNS(settings *state.Settings, ln *listener) bool {
	return settings.DetectDNS && ln.bound.Port() == state.DNSPort
}

// relayUnlessAnswer passes on a datagram of the server, unless it is a DNS answer. The client has asked
// nothing, so such an answer is meant for an evicted flow that had the same port.
func (l *loop) relayUnlessAnswer(c *conn, fl *flow) {
	p := l.packetBuffers()
	if err := p.ReceiveOne(c.half[serverSide].fd); err != 0 {
		l.onReceiveError(c, err)
		return
	}
	if dnsmatch.IsAnswer(p.Data(0)) {
		c.frontend.droppedDatagrams.Add(1)
		return
	}
	l.deliverReplies(c, fl, 1)
	if fl.survival == nil {
		l.considerFlow(c)
	}
}

// stopBeingDNS turns a DNS flow into an ordinary one. DNSCrypt and tunnels may begin with a query, and go
// on from the same port.
func (l *loop) stopBeingDNS(c *conn, fl *flow) {
	fl.dns = false
	fl.queries = nil
	l.enlargeBuffer(fl, c.half[serverSide].fd, false)
}

// noteQuery records a datagram that a DNS flow has sent to its server as a pending query.
func (l *loop) noteQuery(c *conn, fl *flow, data []byte) {
	now := l.sinceOrigin()
	// Old queries expire, or a lost one would keep a busy flow open for good.
	fl.queries.Expire(now - idleTimeout(c.frontend.settings.Load()))
	fl.queries.Add(dnsMessageIn(data), now)
	if len(fl.queries) >= burstSize {
		l.enlargeBuffer(fl, c.half[serverSide].fd, true)
	}
}

// relayAnswers passes on the replies that match a DNS flow's pending queries, and drops the others. It
// closes the flow when all queries are answered, unless mustKeepFlow forbids that.
func (l *loop) relayAnswers(c *conn, fl *flow) {
	p, fd := l.packetBuffers(), c.half[serverSide].fd
	for i := range min(max(len(fl.queries), 1), maxReceive) {
		switch err := p.ReceiveOne(fd); {
		case err == syscall.EAGAIN && i > 0:
			return
		case err != 0:
			l.onReceiveError(c, err)
			return
		case fl.queries.Answer(p.Data(0)):
			l.deliverReplies(c, fl, 1)
		default:
			c.frontend.droppedDatagrams.Add(1)
		}
	}
	if len(fl.queries) > 0 || fl.stage == stageUnanswered || l.mustKeepFlow(c) {
		return
	}
	if fl.reusable && !fl.enlarged {
		l.keepSocket(c)
	}
	l.closeWithCause(c, Answered)
}

// mustKeepFlow reports whether an answered flow has to stay. During the pause of a hot upgrade, its
// socket is on its way to another process. A draining node still gets the client's next query, but the
// holder might not forward the reply to a new port.
func (l *loop) mustKeepFlow(c *conn) bool {
	return l.engine.paused.Load() ||
		(l.engine.movedAway.Load() && l.repliesGoToHolder(c, l.serverSideOf(c).Local.Addr()))
}

const (
	maxSpareSockets = 64   // sockets of finished DNS flows kept for reuse, per loop and address family
	plentyOfFiles   = 4096 // with fewer descriptors left, no DNS socket is kept for reuse
)

// spareSockets are the sockets of finished DNS flows. They have neither a peer nor a port, but stay in the
// poller and count in the file budget.
type spareSockets struct {
	byFamily [2][]spareSocket // for IPv4 and IPv6, oldest first
	poll     uint64           // the number of the loop's latest poll
	complete uint64           // the latest poll that has left no event behind, once its events are handled
}

type spareSocket struct {
	fd   sock.FD
	poll uint64 // the latest poll before it lost its port
}

func (s *spareSockets) towards(server netip.AddrPort) *[]spareSocket {
	if server.Addr().Unmap().Is4() {
		return &s.byFamily[0]
	}
	return &s.byFamily[1]
}

func (s *spareSockets) beginPoll()    { s.poll++ }
func (s *spareSockets) completePoll() { s.complete = s.poll }

// isEmpty reports whether no datagram or error of its last flow is left in a spare socket. A later poll
// that was complete would have reported it, which saves a read.
func (s *spareSockets) isEmpty(spare spareSocket) bool {
	if spare.poll < s.complete {
		return true
	}
	var left [1]byte
	_, err := sock.Recv(spare.fd, left[:])
	return err == syscall.EAGAIN
}

// keepSocket takes the socket from a flow that is about to be closed, if there is room for a spare.
func (l *loop) keepSocket(c *conn) {
	serverHalf, spares := &c.half[serverSide], l.flows.spares.towards(c.server.Addr())
	if len(*spares) >= maxSpareSockets || l.engine.filesLeft() < plentyOfFiles || sock.Disconnect(serverHalf.fd) != 0 {
		return
	}
	l.engine.forceFiles(filesPerFlow)
	*spares = append(*spares, spareSocket{serverHalf.fd, l.flows.spares.poll})
	serverHalf.fd = -1
}

// reuseSocket connects a spare socket to the server from a new random port. It returns -1 if there is
// no spare or the connect fails.
func (l *loop) reuseSocket(server netip.AddrPort) sock.FD {
	spares := l.flows.spares.towards(server)
	if len(*spares) == 0 {
		return -1
	}
	spare := (*spares)[0]
	*spares = slices.Delete(*spares, 0, 1)
	l.engine.releaseFiles(filesPerFlow)
	if !l.flows.spares.isEmpty(spare) || !sock.Reconnect(spare.fd, server) {
		sock.Close(spare.fd)
		return -1
	}
	return spare.fd
}

// handleDNSSocketEvent handles input on a reusable socket. Input on a spare socket is left over from
// its last flow, so the socket is closed.
func (l *loop) handleDNSSocketEvent(fd sock.FD) {
	if c := l.conns.at(l.flows.lastUser[fd]); c.phase == phaseFlow && c.half[serverSide].fd == fd {
		l.relayReplies(c)
		return
	}
	for family, spares := range l.flows.spares.byFamily {
		if i := slices.IndexFunc(spares, func(s spareSocket) bool { return s.fd == fd }); i >= 0 {
			l.flows.spares.byFamily[family] = slices.Delete(spares, i, i+1)
			sock.Close(fd)
			l.engine.releaseFiles(filesPerFlow)
		}
	}
}

func (l *loop) closeSpareSockets() {
	for _, spares := range l.flows.spares.byFamily {
		for _, spare := range spares {
			sock.Close(spare.fd)
			l.engine.releaseFiles(filesPerFlow)
		}
	}
	l.flows.spares = spareSockets{}
}
