package proxy

import (
	"io"
	"time"
)

// The lingering close: what a client still sends after its last answer is thrown away. A close with
// unread bytes is a reset, and many clients read no answer before they have sent their whole body.
const (
	lastResponseTimeout = 2 * time.Second  // for the client to close, or to send another discardStep
	discardStep         = 16 << 10         // so that a trickle holds no place
	discardTimeout      = 30 * time.Second // all in all, as nginx's lingering_time
)

// discardRequests reads from a client that has had its last answer, until it closes or its time is over.
func (c *netConn) discardRequests() {
	end := time.Now().Add(c.engine.discardTime)
	for c.streamEndOf(clientSide) == streamOpen {
		_ = c.raw.SetReadDeadline(time.Now().Add(min(lastResponseTimeout, time.Until(end))))
		if _, err := io.CopyN(io.Discard, c.raw, discardStep); err != nil {
			return
		}
		c.touch()
	}
}

func (c *netConn) streamEndOf(side int) streamEnd {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.streamEnds[side]
}

// answeredEarly reports whether the server has answered in full and broken off while the client
// still sends its request. It is asked when the relay has ended.
func (h *httpConn) answeredEarly() bool {
	return h.requests.incomplete && h.responses.pendingExactly(0) &&
		h.streamEndOf(serverSide) == streamBroken && h.streamEndOf(clientSide) == streamOpen
}

// lingerAfterAnswer closes a connection that was answeredEarly.
func (c *netConn) lingerAfterAnswer() {
	c.waitDelivered(clientSide)
	c.closeWrite(clientSide)
	c.discardRequests()
	c.close()
}
