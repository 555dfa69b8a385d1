package proxy

import "time"

// census returns what each connection with a client counts towards.
func (e *netEngine) census() (all []connUse) {
	for _, c := range e.allConns() {
		c.mu.Lock()
		use := connUse{frontend: c.frontend, stream: c.isStream}
		if !c.serverLeft {
			use.server = c.server
		}
		if c.counts != nil {
			use.client = c.client
		}
		c.mu.Unlock()
		if !c.idler {
			all = append(all, use)
		}
	}
	return all
}

// askToReconnect is one step of runReconnectSweep.
func (e *netEngine) askToReconnect() {
	for _, c := range e.allConns() {
		c.askToReconnect()
	}
	e.idleServers.with(e.idleServers.removeAll)
}

// askToReconnect is that of the loops, see there.
func (c *netConn) askToReconnect() {
	idle := time.Since(origin)-time.Duration(c.active.Load()) >= reconnectIdle
	c.mu.Lock()
	session, between := c.session, c.betweenMessages
	kept := (c.open || c.serverless) && !c.isStream && !c.flushing && !c.closed && between != nil
	c.mu.Unlock()
	switch {
	case session != nil:
		session.locked(func() {
			if idle || session.protocol.Begun() {
				session.protocol.Shutdown()
			}
		})
	case kept && idle && between() && c.isDelivered():
		c.flushAndClose(Idle)
	}
}

// isDelivered reports whether the peers have had all that was written to them since the last call.
func (c *netConn) isDelivered() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.hasProgress() && c.unacked == 0
}
