package proxy

import "time"

// A server that ends its connections after a number of requests refuses the further calls that are on
// their way. A call that has joined others would not have met that refusal on a connection of its own,
// and gRPC clients repeat a call at most once. So pen keeps a copy of such a call until the server
// answers, and repeats it if it is refused: first like a new call, and then on a new connection.

const (
	// maxCallCopy bounds that copy. It has room for a head, the usual window of a new stream, and a
	// buffer that waits for more window.
	maxCallCopy = 4 * bufferSize
	// A refusal comes within a round trip, so a large copy is of no use once its call is this quiet.
	callCopyTime = 2 * time.Second
)

// extendCallCopy adds data, the next bytes for the server of the call c, to the copy if there is one.
func (l *loop) extendCallCopy(c *conn, data []byte) {
	switch h := l.http.at(c.index); {
	case h.repeat == nil:
	case h.repeat.size()+len(data) > maxCallCopy:
		l.settleRequest(h)
	default:
		l.pool.extend(&h.repeat, data)
	}
}

// trimCallCopy frees the copy of the call c before it can make the budget for buffers reset anybody.
func (l *loop) trimCallCopy(c *conn, h *httpState) {
	if h.repeat.footprint() > maxUncountedCopy && (l.buffers.tight || l.quietFor(c) >= callCopyTime) {
		l.settleRequest(h)
	}
}

// isRepeatable reports whether the request can be sent again although its server may have processed it.
func (h *httpState) isRepeatable() bool { return h.repeat != nil && (!h.hasJoined() || h.CanRepeat()) }

// isRefusedCall reports whether h is a call that its server has refused, and that can be sent again.
func (h *httpState) isRefusedCall() bool {
	return h.call() != nil && h.call().Refused() && h.repeat != nil
}
