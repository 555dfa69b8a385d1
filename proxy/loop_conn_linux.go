package proxy

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// conn is one client's connection with all that is known about it. An idle one
// costs nothing but this.
type conn struct {
	frontend  *frontend
	server    *server // being connected to or connected; nil: none yet
	client    netip.Addr
	half      [2]half
	selection selection

	index      int32  // in the slab
	next, prev int32  // neighbours in the wheel; next also chains free places
	number     int32  // number of the connection within its service
	lastActive tick   // last moved bytes, or began to connect
	timerSlot  uint16 // list of the wheel that it is in, counted from 1; 0: none
	phase      phase
	queued     bool // is among those that did not finish their turn
}

// half is one side of a connection, and the way from it to the other side.
type half struct {
	fd             int32  // -1: none
	gen            uint32 // changes when fd does, so that old events are known as such
	flags          flags
	pendingAtCount uint32       // of the server's half: size of pending at the last countTraffic; of the client's: see hasProgress
	pending        *pendingData // read from here and not taken by the other side
	read           uint64       // bytes read from here since the last countTraffic
}

type phase uint8

const (
	phaseFree        phase = iota
	phaseProxyHeader       // waits for the header that says for whom the client comes
	phaseClientHello       // has no server: waits for the name that it asks for
	phaseChallenge         // has no server: waits for the answer to a challenge of ACME
	phaseRequest           // has no server: waits for the head of the first request
	phaseNoFiles           // waits for a descriptor to connect with
	phaseBacklogFull       // waits for room in the backlog of a server on a Unix socket
	phaseDummyPage         // has no server: waits for the client to say something, see dummyPage
	phaseQueued            // has no server: waits until one has a place
	phaseConnecting
	phaseOpen
	phaseClosing    // one side broke; what came from it is still delivered
	phaseLastAnswer // has been told why it ends, see sendLastAnswer
	phaseFlow       // datagrams; there is a socket to the server alone, see flow
)

// flags say what is known about a half.
type flags uint32

const (
	readable        flags = 1 << iota // there may be something to read
	writable                          // writing may succeed
	peerEnded                         // the peer has ended: what can be read now is the rest
	readUntilEAGAIN                   // a short read proves nothing: read until there is no more
	readEnded                         // the end of the stream, or an error, was read
	endForwarded                      // and the other side knows
	writeFailed                       // writing failed for good
	readFailed                        // the stream was cut off: reading failed, or it is not wanted any more, see flushAndClose
	useSplice                         // reads fill the buffer: splice
	noSplice                          // can not be spliced
	written                           // has been written to
	noDelay                           // has TCP_NODELAY, or need not have it
	hasUrgentData                     // there was urgent data, which can not be spliced
	responseOverdue                   // of the client: the server has been silent for too long, see onSilence
	idleHalfClosed                    // of the client: its stream has ended, and nothing has moved for long
	spoke                             // something was read from it
	waitNoted                         // of the client: it has waited for an answer in vain, see noteWait
	speaksHTTP                        // of the client: its requests are read, see httpState
	speaksTLS                         // of the client, see loopTLS
	heldBack                          // of the client: requests of its were read that may not go on yet
)

// The highest two flags of the client's half are the mark of the clientCounts in which it is counted; 0: none.
const (
	countMarkShift       = 30
	countMarkBits  flags = countMarks << countMarkShift
)

func (h *half) is(f flags) bool { return h.flags&f != 0 }

// connEvents is what a connection is registered for, once.
const connEvents = unix.EPOLLIN | unix.EPOLLOUT | unix.EPOLLRDHUP | unix.EPOLLPRI | unix.EPOLLET

// watch registers one side of a connection.
func (l *loop) watch(c *conn, side int) errno {
	h := &c.half[side]
	l.event = unix.EpollEvent{Events: connEvents, Fd: c.index<<1 | int32(side), Pad: int32(h.gen)}
	return epollAdd(l.epoll, h.fd, &l.event)
}

// handleEvent deals with what epoll reports of one side of a connection.
func (l *loop) handleEvent(c *conn, side int, events uint32) {
	if c.phase == phaseFlow {
		l.relayReplies(c)
		return
	}
	h := &c.half[side]
	if events&(unix.EPOLLIN|unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR|unix.EPOLLPRI) != 0 {
		h.flags |= readable
		if events&(unix.EPOLLRDHUP|unix.EPOLLHUP) != 0 {
			h.flags |= peerEnded
		}
		if events&(unix.EPOLLERR|unix.EPOLLPRI) != 0 {
			// An error is behind the last byte. And reading stops at urgent
			// data, though there may be more behind it.
			h.flags |= readUntilEAGAIN
		}
		if events&unix.EPOLLPRI != 0 {
			h.flags |= hasUrgentData
		}
	}
	switch {
	case c.phase == phaseLastAnswer:
		l.continueLastAnswer(c)
	case c.phase >= phaseOpen:
		if events&unix.EPOLLOUT != 0 {
			h.flags |= writable
		}
		if events&(unix.EPOLLERR|unix.EPOLLHUP) != 0 && h.is(readEnded) {
			l.peerGone(c, side)
		}
		if events&unix.EPOLLRDHUP != 0 && side == clientSide && c.phase == phaseOpen {
			if t := l.deadline(c); t != 0 {
				l.wheel.add(&l.conns, c, t) // the server may be silent, see onSilence
			}
		}
		l.relay(c)
	case c.phase == phaseProxyHeader && events&unix.EPOLLERR == 0:
		l.readProxyHeader(c)
	case c.phase == phaseClientHello:
		l.readClientHello(c)
	case c.phase == phaseRequest:
		l.readFirstRequest(c)
	case c.phase == phaseDummyPage:
		l.sendDummyPage(c, 0)
	case c.phase == phaseQueued:
		if events&(unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0 {
			l.abandonQueue(c)
		}
	case side == clientSide:
		if events&unix.EPOLLERR != 0 && h.read == 0 && !hasInput(h.fd) {
			l.close(c) // the client has gone before it had a server, and has said nothing
		}
	case events&(unix.EPOLLERR|unix.EPOLLHUP) != 0:
		l.connectError(c, socketError(h.fd))
	case events&unix.EPOLLOUT != 0:
		l.connected(c)
	}
}

// peerGone deals with an error on a side whose stream had ended: nobody is left there
// to write to. A hang-up is one too, if it is not of our making.
func (l *loop) peerGone(c *conn, side int) {
	if h := &c.half[side]; !c.half[1-side].is(endForwarded) || socketError(h.fd) != 0 {
		h.flags |= readFailed | writeFailed
	}
}
