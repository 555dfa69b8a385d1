package proxy

import "syscall"

// startDummyPage sets up a client that gets the dummy page as soon as it sends something. early is
// the number of bytes already read from it.
func (l *loop) startDummyPage(c *conn, early int) {
	f := c.frontend
	c.phase = phaseDummyPage
	c.lastActive = l.tick
	var permitted bool
	c.selection, permitted = f.backend.SelectNone(c.client, l.stateTime)
	if !permitted {
		l.closeWithCause(c, ClientDenied)
		return
	}
	l.resetTimer(c)
	l.sendDummyPage(c, early)
}

func (l *loop) continueDummyPage(c *conn) { l.sendDummyPage(c, 0) }

// sendDummyPage sends the page and closes, if the client has sent something. Available input is
// read first: unread data would turn the close into a reset, which could discard the page.
func (l *loop) sendDummyPage(c *conn, received int) {
	clientHalf, why := &c.half[clientSide], ClientLeft
	n, err := l.recv(c, clientHalf, l.buf)
	for ; n > 0; n, err = l.recv(c, clientHalf, l.buf) {
		if l.dump != DumpOff {
			l.dumpData(c, clientSide, l.buf[:n])
		}
		received += n
		if received >= turnBudget {
			break
		}
	}
	if received > 0 {
		c.frontend.backend.CountTraffic(&c.selection, c.client, 0, uint64(received))
		// The access record takes the number of received bytes from clientHalf.read.
		clientHalf.read = uint64(received)
		if a := l.accessInfos.at(c.index); a != nil {
			a.sent = uint64(len(dummyPage))
		}
		why = ServerClosed
		// The result is ignored: the page fits into the buffer of a new socket, unless the client has
		// gone.
		_, _ = l.send(c, clientHalf, l.buf[:copy(l.buf, dummyPage)])
		clientHalf.sendCloseNotify()
	} else if err == syscall.EAGAIN {
		return
	}
	l.closeWithCause(c, why)
}
