package proxy

// A cluster node is either serving or on standby. Its listeners are open in both cases, so that
// taking over involves nothing that can fail.

// Serve starts accepting clients, effective when it returns. It blocks only for a Standby call in
// progress.
func (p *Proxy) Serve() {
	for _, f := range *p.frontends.Load() {
		f.backend.UnconfirmMarks()
	}
	p.engine.activate()
	p.ticketCheck.Send()
	p.wakeIdlers()
	p.health.Update()
}

// serving reports whether clients are accepted.
func (p *Proxy) serving() bool { return !p.engine.isStandby() }

// Standby stops accepting and resets every connection, including those without a server yet and
// those in the listen backlog. When it returns, none is left. New connects get no answer, so that
// the client retransmits and reaches the node that serves by then. On a Unix socket, which no other
// node can serve, clients are turned away. Listeners stay open, and new ones are still opened.
//
// The reset goes to clients and servers. Unix sockets have no reset and are just closed.
func (p *Proxy) Standby() {
	p.engine.enterStandby()
	p.health.Update()
}
