package proxy

import (
	"log/slog"
	"net/netip"
	"time"

	"pen/internal/base/inet"
	"pen/proxy/internal/sock"
	"pen/proxy/kernelpath"
	"pen/state"
)

// With `survive`, the promotion of a connection begins once it is promoteAge old or has moved
// promoteBytes. Most connections end before either. The second rule catches a download before its
// socket buffers have grown, since those must be flushed first.
const (
	promoteAge   = time.Second
	promoteBytes = 256 << 10
)

// promoteStepsPerTurn bounds how long promotions keep a loop from its other work. A step takes up to
// 0.2 ms, and a thousand connections may reach promoteAge in one tick.
const promoteStepsPerTurn = 8

// candidate is the additional state of an open connection that has the flag isCandidate.
type candidate struct {
	attempt *kernelpath.Promotion // the attempt to promote the connection; nil: none is under way
	due     time.Duration         // when the next promotion step is due, since engine.origin; 0: refused for good
	source  inet.Flow             // addresses of the socket to the server; its port is held in sharedPorts
	reason  string                // why the connection is not promoted
	listed  bool                  // the candidate waits in promotions.soon, not in the timer wheel
}

// promotions are a loop's candidates and promoted connections, by slab index.
type promotions struct {
	candidates map[int32]*candidate
	promoted   map[int32]*promotedConn

	// The wheel's ticks are too long for the steps of a promotion, during which a sender may be
	// stopped. So candidates that are due within a tick wait here.
	soon, soonSpare []connRef
	soonDue         time.Duration // when the earliest promotion in promotions.soon is due
}

// isPlainRelay reports whether the client's bytes go to a new server connection as they are, without
// TLS or HTTP parsing. No other connection can be promoted.
func (c *conn) isPlainRelay() bool {
	clientHalf := &c.half[clientSide]
	return !clientHalf.is(speaksHTTP|isIdler) && clientHalf.tls == nil &&
		(c.phase == phaseFlow || !c.frontend.hasServerTLS())
}

// nominate makes an open connection a candidate for promotion, if its bytes are relayed unparsed.
// The caller sets its timer.
func (l *loop) nominate(c *conn) {
	clientHalf := &c.half[clientSide]
	if clientHalf.is(isCandidate) ||
		!c.isPlainRelay() ||
		c.half[serverSide].tls != nil ||
		httpSettings(c.frontend.settings.Load()) != nil {
		return
	}
	clientHalf.flags |= isCandidate | countsBytes
	// Keep an access record even without an access log here: the node on which the connection ends may
	// have a log.
	if l.accessInfos.at(c.index) == nil {
		*l.accessInfos.slot(c.index) = accessInfo{
			start:    l.now,
			protocol: state.TCP,
			port:     sock.PeerAddr(clientHalf.fd).Port(),
		}
	}
	// The source port is held from now on. If it were held only from the promotion, another loop might
	// just have chosen it.
	source := inet.Flow{Local: sock.LocalAddr(c.half[serverSide].fd), Remote: plainAddrPort(c.server.Addr())}
	l.engine.sharedPorts.Hold(source)
	l.promotions.candidates[c.index] = &candidate{due: l.sinceOrigin() + promoteAge, source: source, reason: reasonYoung}
}

// nominateAll nominates the open connections of a service for which `survive` has just been turned on.
func (e *engine) nominateAll(f *frontend) {
	for _, l := range e.runningLoops() {
		l.post(func(l *loop) {
			l.eachConn(f, func(c *conn) {
				if c.phase == phaseOpen {
					l.nominate(c)
					l.resetTimer(c)
				}
			})
		})
	}
}

// dropCandidate undoes nominate. It must precede closing the sockets.
func (l *loop) dropCandidate(c *conn) {
	k := l.promotions.candidates[c.index]
	k.abort()
	l.engine.sharedPorts.Release(k.source)
	delete(l.promotions.candidates, c.index)
	c.half[clientSide].flags &^= isCandidate | countsBytes
}

func (k *candidate) abort() {
	if k.attempt != nil {
		k.attempt.Abort()
		k.attempt = nil
	}
}

// candidateDeadline returns when onCandidateTimer is due; 0: never.
func (l *loop) candidateDeadline(c *conn) tick {
	k := l.promotions.candidates[c.index]
	if k.due == 0 || k.listed {
		return 0
	}
	return tick(k.due/tickLength) + 1
}

func (l *loop) onCandidateTimer(c *conn) {
	if t := l.candidateDeadline(c); t != 0 && t <= l.tick {
		l.stepSoon(c, l.promotions.candidates[c.index])
	}
}

// checkBytes brings the promotion of c forward if it has moved promoteBytes.
func (l *loop) checkBytes(c *conn) {
	a := l.accessInfos.at(c.index)
	if a.received+a.sent+c.half[clientSide].read+c.half[serverSide].read >= promoteBytes {
		c.half[clientSide].flags &^= countsBytes
		k := l.promotions.candidates[c.index]
		k.due = l.sinceOrigin()
		l.stepSoon(c, k)
	}
}

// stepSoon puts a candidate into promotions.soon, so that its next promotion step runs at k.due.
func (l *loop) stepSoon(c *conn, k *candidate) {
	p := &l.promotions
	if len(p.soon) == 0 || k.due < p.soonDue {
		p.soonDue = k.due
	}
	if !k.listed {
		k.listed = true
		p.soon = append(p.soon, connRef{c.index, c.half[clientSide].gen})
	}
}

// stepPromotions takes the promotion steps that are due, at most promoteStepsPerTurn. Due candidates
// beyond that number stay first in the list.
func (l *loop) stepPromotions() {
	p, now := &l.promotions, l.sinceOrigin()
	if now < p.soonDue {
		return
	}
	soon := p.soon
	p.soon, p.soonSpare = p.soonSpare[:0], soon
	due := make([]*conn, 0, promoteStepsPerTurn)
	for _, ref := range soon {
		c := l.conns.at(ref.index)
		if clientHalf := &c.half[clientSide]; clientHalf.gen != ref.gen || !clientHalf.is(isCandidate) {
			continue
		}
		k := p.candidates[c.index]
		k.listed = false
		if k.due <= now && len(due) < promoteStepsPerTurn {
			due = append(due, c)
		} else {
			l.stepSoon(c, k)
		}
	}
	for _, c := range due {
		// A connection that was nominated twice is listed twice, and its first step may have ended its
		// candidacy.
		if c.half[clientSide].is(isCandidate) {
			l.stepPromotion(c)
		}
	}
}

// stepPromotion takes the next step of a candidate's promotion, and schedules the one after it.
func (l *loop) stepPromotion(c *conn) {
	clientHalf, serverHalf := &c.half[clientSide], &c.half[serverSide]
	if !c.frontend.settings.Load().Survive {
		l.dropCandidate(c)
		return
	}
	clientHalf.flags &^= countsBytes
	k := l.promotions.candidates[c.index]
	reason, retry := l.promotionObstacle(c, k)
	if reason != "" {
		k.abort()
	} else {
		if k.attempt == nil {
			k.attempt = l.engine.survival.path.Load().Promote(int(clientHalf.fd), int(serverHalf.fd))
		}
		outcome := k.attempt.Step(l.now, [2]int{clientHalf.pending.size(), serverHalf.pending.size()})
		if outcome.Joined != nil {
			l.promote(c, outcome.Joined)
			return
		}
		if outcome.Reason == kernelpath.Failed && l.engine.survival.failureLog.Allow(l.now, time.Minute) {
			l.engine.log.Warn("cannot promote a connection", "service", c.frontend.name, "client", c.client, "err", k.attempt.Err())
		}
		if reason, retry = outcome.Reason.String(), outcome.Retry; outcome.Reason == 0 {
			reason = reasonYoung
		}
	}
	k.reason, k.due = reason, l.sinceOrigin()+retry
	switch {
	case retry == 0:
		k.abort()
		k.due = 0
		c.frontend.survival.refuse(reason)
		l.engine.debugConn("not promoted", c.frontend, int(c.number), c.client, slog.String("reason", reason))
	case retry < tickLength:
		l.stepSoon(c, k)
	default:
		l.resetTimer(c)
	}
}

// promotionObstacle returns why c cannot be promoted, as far as the loop knows, and when to ask
// again; 0: never.
func (l *loop) promotionObstacle(c *conn, k *candidate) (reason string, retry time.Duration) {
	s := &l.engine.survival
	switch {
	case c.phase != phaseOpen ||
		(c.half[clientSide].flags|c.half[serverSide].flags)&(peerEnded|readEnded|writeFailed) != 0:
		return kernelpath.HalfClosed.String(), 0
	case l.engine.sources.isOnNode(k.source.Remote) || l.engine.sources.isOnNode(sock.PeerAddr(c.half[clientSide].fd)):
		return reasonOnNode, 0
	case !l.engine.sources.isVirtual(k.source.Local.Addr()):
		return kernelpath.NotVirtual.String(), 0
	case s.path.Load() == nil:
		return reasonNoKernelPath, 10 * promoteAge
	case s.withheld.Load():
		return reasonNoKernelPath, promoteAge
	case l.dump != DumpOff || l.onRequest != nil:
		return reasonObserved, promoteAge
	case s.paused.Load() || !l.engine.isServing():
		return reasonMoving, promoteAge
	}
	return "", 0
}

// promote closes the sockets of a connection that the kernel has joined, and publishes the connection
// to the other nodes.
func (l *loop) promote(c *conn, joined *kernelpath.Joined) {
	l.countTraffic(c)
	a := l.accessInfos.at(c.index)
	entry := l.engine.survival.carry(&promotedRecord{
		joined:    *joined,
		service:   c.frontend.name,
		server:    c.server.Index(),
		client:    netip.AddrPortFrom(c.client, a.port),
		began:     a.start,
		connected: a.connected,
		firstByte: a.firstByte,
		received:  a.received,
		sent:      a.sent,
	}, carrier{int32(l.index), c.index})
	l.dropCandidate(c)
	l.closeHalf(&c.half[clientSide])
	l.closeHalf(&c.half[serverSide])
	c.queued = false
	l.engine.releaseFiles(FilesPerConn)
	l.engine.connClosed()
	l.beginPromoted(c, entry)
	l.resetTimer(c)
	c.frontend.survival.promoted.Add(1)
	l.engine.debugConn("promoted", c.frontend, int(c.number), c.client, slog.Attr{})
}

// pausePromotion stops or resumes promotion. In a cluster, a stop returns when every loop has aborted
// its promotions under way.
func (e *engine) pausePromotion(paused bool) {
	e.survival.paused.Store(paused)
	if paused && e.survival.peers != nil {
		e.onAllLoops((*loop).abortPromotions)
		e.unprotected.withdrawAll(&e.survival)
	}
}

// abortPromotions undoes the promotions under way, so that no sender stays stopped.
func (l *loop) abortPromotions() {
	for _, k := range l.promotions.candidates {
		k.abort()
	}
}

// unprotectedReason returns why c would not outlive this node, or "" if it would.
func (l *loop) unprotectedReason(c *conn) string {
	switch clientHalf := &c.half[clientSide]; {
	case c.phase == phasePromoted:
		return ""
	case c.phase == phaseFlow && l.flows.at(c.index).survival != nil:
		return l.flows.at(c.index).survival.reason
	case clientHalf.is(isCandidate):
		return l.promotions.candidates[c.index].reason
	case clientHalf.tls != nil, c.half[serverSide].tls != nil, c.phase == phaseHandshake, c.phase == phaseServerHandshake:
		return reasonTLS
	case clientHalf.is(speaksHTTP) || httpSettings(c.frontend.settings.Load()) != nil:
		return reasonHTTP
	}
	return reasonYoung
}
