package proxy

import "time"

// serverFlushTime is how long CloseServer lets buffered data be delivered. A slow or vanished client
// would otherwise keep the server in use for minutes.
const serverFlushTime = 300 * time.Millisecond

// CloseConnection closes the connection in a slot at once. It reports whether there was one.
func (p *Proxy) CloseConnection(service string, slot int) bool {
	f := p.frontend(service)
	if f == nil {
		return false
	}
	all, _ := endConns(p.engine, f, inSlot(slot))
	return all > 0
}

// CloseServer closes all connections to the server with that index, and returns how many of them
// had a client. It waits for their end, for about serverFlushTime at most. Leftovers are included.
func (p *Proxy) CloseServer(service string, index int) int {
	f := p.frontend(service)
	if f == nil {
		return 0
	}
	return p.engine.endConnsSoon(f, func(c *ConnStats) bool { return c.Server == index }) +
		p.engine.endConnsSoon(removedServices, p.ToServer(service, index))
}

// endConnsSoon is endConns with a limit of serverFlushTime.
func (e *engine) endConnsSoon(f *frontend, match func(*ConnStats) bool) (clients int) {
	_, clients = endConns(e, f, match)
	if e.forEachClosing(f, match, func(*loopConn) {}) > 0 {
		time.Sleep(serverFlushTime)
		e.forEachClosing(f, match, func(c *loopConn) { c.loop.abort(c.conn) })
	}
	return clients
}

// forEachClosing calls do for the matching connections that only deliver their last data, and
// returns their number.
func (e *engine) forEachClosing(f *frontend, match func(*ConnStats) bool, do func(*loopConn)) (n int) {
	for _, here := range e.forEachConn(f, func(c *loopConn, r *iterResult) {
		if c.phase == phaseClosing && match(new(c.stats())) {
			r.all++
			do(c)
		}
	}) {
		n += here.all
	}
	return n
}

// CloseConnections closes the client connections that match, and returns their number.
func (p *Proxy) CloseConnections(service string, match func(*ConnStats) bool) int {
	f := p.frontend(service)
	if f == nil {
		return 0
	}
	_, clients := endConns(p.engine, f, func(c *ConnStats) bool { return !c.Idler && match(c) })
	return clients
}

// endConns ends the connections of f that match, and returns how many were ended, and how many of
// these had a client.
func endConns(e *engine, f *frontend, match func(*ConnStats) bool) (all, clients int) {
	for _, here := range e.forEachConn(f, func(c *loopConn, r *iterResult) {
		if st := c.stats(); match(&st) {
			r.all++
			if !st.Idler {
				r.conns = append(r.conns, st)
			}
			c.endByOperator()
		}
	}) {
		all += here.all
		clients += len(here.conns)
	}
	return all, clients
}
