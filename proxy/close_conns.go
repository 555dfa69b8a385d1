package proxy

// CloseConnection closes the connection in a slot at once. It reports whether there was one.
func (p *Proxy) CloseConnection(service string, slot int) bool {
	f := p.frontend(service)
	if f == nil {
		return false
	}
	all, _ := endConns(p.engine, f, inSlot(slot))
	return all > 0
}

// CloseServer ends all connections that clients have to the server of that index, and
// tells how many there were.
func (p *Proxy) CloseServer(service string, index int) int {
	f := p.frontend(service)
	if f == nil {
		return 0
	}
	_, clients := endConns(p.engine, f, func(c *ConnStats) bool { return c.Server == index })
	return clients
}

// CloseConnections ends the connections of clients that match, and tells how many there were.
func (p *Proxy) CloseConnections(service string, match func(*ConnStats) bool) int {
	f := p.frontend(service)
	if f == nil {
		return 0
	}
	_, clients := endConns(p.engine, f, func(c *ConnStats) bool { return !c.Idler && match(c) })
	return clients
}
