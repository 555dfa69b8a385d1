package proxy

import (
	"slices"
	"time"

	"pen/proxy/internal/sock"
)

// A call that its client has given up must not reach the server later, or it could overwrite the client's
// newer write. The reset of its stream travels behind its data, and only the close of the socket takes
// that data back. So a shared connection is cut off, with its other calls, if such data is held up.

// maxAbandonedWait is how long an abandoned call may be under way on a connection that loses no packet.
const maxAbandonedWait = time.Second

// abandonedCalls says where the bytes of a connection's abandoned calls end, as values of http2Server.sent.
type abandonedCalls struct {
	end       int64 // of all such calls; 0: the server has them all
	dueEnd    int64 // of those that must have arrived by due
	due       tick
	checkedAt tick
}

// noteAbandoned is called when the unanswered call c leaves s, which has other calls.
func (l *loop) noteAbandoned(c *conn, s *serverConn) {
	end := l.http.at(c.index).loopStream().callEnd
	if end == 0 || s.delivered() >= end {
		return
	}
	sock.ResetOnClose(s.fd) // the other calls may end first
	if l.isWithheld(c) {
		l.cutConnection(s, NodeStandsBy)
		return
	}
	abandoned := &s.http2.abandoned
	if abandoned.end == 0 {
		l.abandoningServers = append(l.abandoningServers, s.id)
	}
	abandoned.end = max(abandoned.end, end)
	abandoned.checkedAt = 0
}

// checkAbandoned checks each connection with abandoned calls, and forgets those that need no further check.
func (l *loop) checkAbandoned() {
	l.abandoningServers = slices.DeleteFunc(l.abandoningServers, func(id int32) bool {
		s := l.serverConns[id]
		return s == nil || s.http2.calls == 0 || !l.awaitsAbandoned(s)
	})
}

// awaitsAbandoned reports whether abandoned calls are still on their way over s. It cuts s off if they are
// held up.
func (l *loop) awaitsAbandoned(s *serverConn) bool {
	abandoned := &s.http2.abandoned
	if abandoned.checkedAt == l.tick {
		return true
	}
	abandoned.checkedAt = l.tick
	delivered := s.delivered()
	if delivered >= abandoned.end {
		*abandoned = abandonedCalls{}
		return false
	}
	if delivered >= abandoned.dueEnd || abandoned.due == 0 {
		abandoned.dueEnd = abandoned.end
		abandoned.due = l.tick + ticks(maxAbandonedWait)
	}
	switch _, lost := sock.Silence(s.fd); {
	case l.isStalled(s.http2.session.conn):
		l.cutConnection(s, NodeStandsBy)
	case lost > 0 || l.tick >= abandoned.due:
		l.cutConnection(s, ServerUnreachable)
	default:
		return true
	}
	return false
}

// delivered returns the value of http2Server.sent up to which the server's kernel has acknowledged the
// frames. With TLS it may be too low, since the unacknowledged records are larger than their contents.
func (s *serverConn) delivered() int64 {
	outstanding := sock.Unacked(s.fd)
	if s.tls != nil {
		outstanding += len(s.tls.transport.unsent)
	}
	return s.http2.sent - int64(outstanding)
}
