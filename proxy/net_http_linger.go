package proxy

import (
	"io"
	"time"
)

// Lingering close: what a client still sends after its last response is read and discarded. Closing
// with unread data would send a reset, and many clients read the response only after sending their
// whole body.
const (
	lastResponseTimeout = 2 * time.Second  // for the client to close, or to send another discardStep
	discardStep         = 16 << 10         // so that a trickle cannot hold a connection slot
	discardTimeout      = 30 * time.Second // in total, like nginx's lingering_time
)

// discardRequests discards the client's data after its last response, until EOF or a timeout.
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

// answeredEarly reports whether the server sent a complete response and aborted while the client
// was still sending its request. It is called after the relay has ended.
func (h *httpConn) answeredEarly() bool {
	return h.AnsweredEarly() && h.streamEndOf(serverSide) == streamBroken && h.streamEndOf(clientSide) == streamOpen
}

// lingerAfterAnswer does a lingering close of a connection whose last response is written.
func (c *netConn) lingerAfterAnswer() {
	c.waitDelivered(clientSide)
	c.closeWrite(clientSide)
	c.discardRequests()
	c.close()
}
