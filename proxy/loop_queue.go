package proxy

import (
	"pen/proxy/internal/backend"
	"pen/proxy/internal/sock"
)

// enqueue queues a client until a server can take another connection. A client that has sent EOF is
// reset instead. It returns false if the queue is full or closed.
func (l *loop) enqueue(c *conn) bool {
	f, h := c.frontend, &c.half[clientSide]
	c.server = nil
	if h.flags&(peerEnded|readEnded) != 0 {
		c.phase = phaseConnecting
		l.abandonWait(c)
		return true
	}
	index, gen := c.index, h.gen
	w := &backend.Waiter{ListenerPort: l.listenerPort(c)}
	w.Resume = func(sel backend.Selection, v *backend.Server) bool {
		return l.post(func(l *loop) {
			if l.queued[index] != w || l.conns.at(index).half[clientSide].gen != gen {
				if v != nil {
					f.backend.Cancel(v)
				}
				return
			}
			l.resumeQueued(l.conns.at(index), sel, v)
		})
	}
	c.phase = phaseQueued
	l.queued[index] = w
	port := sock.PeerAddr(h.fd).Port()
	if h.is(isStream) {
		port = l.http.at(index).addrs.Client.Port()
	}
	if f.backend.Enqueue(w, &c.selection, c.client, port) {
		return true
	}
	delete(l.queued, index)
	c.phase = phaseConnecting
	return false
}

// resumeQueued continues with a client whose wait in the queue is over.
func (l *loop) resumeQueued(c *conn, sel backend.Selection, v *backend.Server) {
	delete(l.queued, c.index)
	c.phase = phaseConnecting
	c.selection = sel
	if v != nil {
		c.server = v
		if l.dial(c) {
			return
		}
	}
	l.connectNext(c)
}

func (l *loop) onQueuedEvent(c *conn, _ int, events sock.Events) {
	if events&(sock.PeerEnded|sock.HungUp|sock.Failed) != 0 {
		l.abandonWait(c)
	}
}

// abandonWait resets a waiting client that has sent EOF or whose socket has failed. A half-close cannot
// be told from a full close, and most such clients are gone.
func (l *loop) abandonWait(c *conn) {
	sock.ResetOnClose(c.half[clientSide].fd)
	l.closeWithCause(c, ClientLeft)
}

// leaveQueue removes c from the queue, if it is there.
func (l *loop) leaveQueue(c *conn) {
	if w := l.queued[c.index]; w != nil {
		delete(l.queued, c.index)
		c.frontend.backend.LeaveQueue(w)
	}
}
