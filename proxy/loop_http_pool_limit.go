package proxy

// makeRoom is called before c connects to its server, so that idle and busy connections together stay
// within that server's limit. If the idle ones are in other loops, it reports false: c then waits in
// phaseNoFiles while an idleSearch fetches an idle connection, and then dials again.
func (l *loop) makeRoom(c *conn) bool {
	f, v := c.frontend, c.server
	key := poolKey{service: f, server: v}
	// Each request that needs a new connection adds one to the pool, which would grow with the rate of
	// such requests. So the oldest idle connection is closed in exchange.
	if !l.idleServers.isEmpty() &&
		c.half[clientSide].is(speaksHTTP) &&
		l.http.at(c.index).needsNewConn() &&
		l.idleServers.closeOldest(key) {
		return true
	}
	if !f.backend.IsCrowded(&c.selection, v) {
		return true
	}
	keys := []poolKey{key, {service: f, server: v, grpc: true}, {service: f, server: v, queries: true}}
	if l.idleServers.closeOldest(keys...) {
		return true
	}
	c.phase = phaseNoFiles
	l.wheel.add(&l.conns, c, l.tick+1)
	loops, first := l.engine.runningLoops(), v.IdleHolder()
	search := &idleSearch{asker: l, conn: connRef{c.index, c.half[clientSide].gen}, keys: keys}
	for i := range loops {
		if other := loops[(first+i)%len(loops)]; other != l {
			search.ahead = append(search.ahead, other)
		}
	}
	search.passOn()
	return false
}

// idleSearch goes from loop to loop until one has an idle connection, and then returns to the asker. It
// needs no lock, since it is posted to one loop at a time.
type idleSearch struct {
	asker *loop
	conn  connRef
	keys  []poolKey
	ahead []*loop
}

func (s *idleSearch) passOn() {
	for len(s.ahead) > 0 {
		next := s.ahead[0]
		s.ahead = s.ahead[1:]
		if next.post(s.visit) {
			return
		}
	}
	// No loop had an idle connection: another request may have taken it meanwhile.
	s.asker.post(s.resume)
}

func (s *idleSearch) visit(l *loop) {
	key, idle, ok := l.idleServers.takeOldest(s.keys...)
	if !ok {
		s.passOn()
		return
	}
	l.unwatchServerConn(idle.conn)
	if !s.asker.post(func(l *loop) {
		l.adoptIdle(key, idle)
		s.resume(l)
	}) {
		l.idleServers.drop(key, idle)
	}
}

func (s *idleSearch) resume(l *loop) {
	if c := l.conns.at(s.conn.index); c.half[clientSide].gen == s.conn.gen && c.phase == phaseNoFiles {
		l.redial(c)
	}
}

// unwatchServerConn removes an idle connection from this loop and its poller.
func (l *loop) unwatchServerConn(s *serverConn) {
	delete(l.serverConns, s.id)
	l.poller.Remove(s.fd)
}

// adoptIdle adds another loop's idle connection to the pool.
func (l *loop) adoptIdle(key poolKey, idle idleConn) {
	if s := idle.conn.tls; s != nil {
		s.transport.pool = &l.pool
	}
	if l.watchServerConn(idle.conn) != 0 {
		l.idleServers.drop(key, idle)
		return
	}
	l.idleServers.add(key, idle)
}
