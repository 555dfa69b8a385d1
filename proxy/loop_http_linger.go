package proxy

import (
	"syscall"
	"time"

	"pen/proxy/internal/sock"
)

// Lingering close: what a client still sends after its last response is read and discarded. Closing
// with unread data would send a reset, and many clients read the response only after sending their
// whole body.
const (
	lastResponseTimeout = 2 * time.Second  // time for the client to close, or to send discardStep more bytes
	discardStep         = 16 << 10         // bytes that a client must send to extend a lingering close
	discardTimeout      = 30 * time.Second // limit for the whole lingering close, like nginx's lingering_time
)

// answeredEarly reports whether the server has sent a complete response and closed while the client
// is still sending its request.
func (l *loop) answeredEarly(c *conn) bool {
	if c.half[clientSide].flags&(speaksHTTP|readEnded|writeFailed) != speaksHTTP {
		return false
	}
	return l.http.at(c.index).AnsweredEarly()
}

// lingerAfterAnswer starts the lingering close of a connection whose last response is delivered.
func (l *loop) lingerAfterAnswer(c *conn) {
	l.closeServerHalf(c)
	c.half[clientSide].sendCloseNotify()
	sock.Shutdown(c.half[clientSide].fd)
	c.phase = phaseLastAnswer
	c.lastActive = l.tick
	l.wheel.add(&l.conns, c, l.deadline(c))
	l.discardRequests(c)
}

// discardRequests is the lingering close: it discards input after the last response until the
// client closes or time is up, see discardTimeout.
func (l *loop) discardRequests(c *conn) {
	h, clientHalf := l.http.at(c.index), &c.half[clientSide]
	if h.discardEnd == 0 {
		h.discardEnd = l.tick + ticks(l.engine.discardTime)
	}
	for left := turnBudget; left > 0; {
		n, err := sock.Recv(clientHalf.fd, l.buf)
		if n < 0 && err == syscall.EAGAIN {
			return
		}
		if n <= 0 || l.tick >= h.discardEnd {
			l.close(c)
			return
		}
		h.discarded += uint32(n)
		if h.discarded >= discardStep {
			h.discarded = 0
			c.lastActive = l.tick
		}
		left -= n
	}
	l.queueTurn(c)
}
