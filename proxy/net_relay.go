package proxy

import (
	"sync"
	"time"
)

// relay moves bytes both ways until both streams have ended.
func (c *netConn) relay() {
	var other sync.WaitGroup
	other.Go(func() { c.pump(clientSide) })
	c.pump(serverSide)
	other.Wait()
}

// pump moves the bytes of one side to the other until its stream ends or the
// other side takes no more. It reads no more than it can write, so a slow reader
// slows its writer down.
func (c *netConn) pump(from int) {
	src, dst := c.conns[from], c.conns[1-from]
	in := newConnReader(src, c.datagrams)
	defer in.release()
	for {
		data, err := in.read()
		if n := len(data); n > 0 || err == nil { // an empty datagram is one, too
			if c.datagrams && from == serverSide && c.read[from].Load() == 0 {
				c.frontend.serverUp(c.server, c.engine.opts.Clock.At(time.Now()))
			}
			c.dumpData(from, data)
			c.read[from].Add(uint64(n))
			last := c.touch()
			if from == clientSide {
				c.reportRequest(data)
			} else {
				c.onServerData(last)
			}
			m, err := writeTo(dst, data)
			if from == serverSide {
				c.sent.Add(uint64(m))
			}
			if err != nil && c.datagrams {
				c.flowFailed(err)
				return
			}
			if err != nil {
				// What that side still has to say, the other pump delivers. It
				// ends, because nobody is there.
				c.markBroken(1 - from)
				return
			}
			c.touch()
		}
		in.release()
		if err != nil {
			c.readStopped(from, err)
			return
		}
	}
}
