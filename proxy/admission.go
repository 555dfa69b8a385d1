package proxy

import "net/netip"

// Who may come in: each connection has a place of its service, which has conn_max of them, and
// descriptors of this process. Both are taken before a client is accepted, whichever engine
// carries it, so that nobody is accepted in vain. Who finds no place waits, and evict.go makes room.

// shortage is what there is not enough of to take another client in.
type shortage uint8

const (
	shortOfNothing shortage = iota
	shortOfConns            // who gives one back looks after those who wait
	shortOfFiles
)

// admit takes all that a connection of f needs before it is accepted, or nothing of it if
// something is lacking.
func (b *fileBudget) admit(f *frontend) shortage {
	if f.pending.Load() >= int64(f.settings.Load().PendingMax) {
		return shortOfConns
	}
	if !b.reserveFiles(FilesPerConn) {
		return shortOfFiles
	}
	if !f.tryAcquire() {
		b.releaseFiles(FilesPerConn)
		return shortOfConns
	}
	return shortOfNothing
}

// isFull reports whether f has no place for another client.
func (b *fileBudget) isFull(f *frontend) bool {
	return f.conns.Load() >= int64(f.settings.Load().ConnMax) || b.filesLeft() < FilesPerConn
}

// releaseAdmission gives back what admit took.
func (b *fileBudget) releaseAdmission(f *frontend) {
	f.conns.Add(-1)
	b.releaseFiles(FilesPerConn)
}

// tryAcquire acquires a place of f, and reports whether there was one.
func (f *frontend) tryAcquire() bool {
	if f.conns.Add(1) <= int64(f.settings.Load().ConnMax) {
		return true
	}
	f.conns.Add(-1)
	return false
}

// denies reports whether there is nothing for the client here, whatever it says.
func (s *service) denies(client netip.Addr) bool {
	cfg := s.config.Load()
	return cfg.abuse == nil && !cfg.acls.Permits(cfg.ClientACL, canonicalAddr(client))
}

// refusesAllDown reports whether a client is turned away because all servers fail their health checks. One that
// is for the abuse server still gets that.
func (s *service) refusesAllDown(client netip.Addr) bool {
	if !s.refusing.Load() {
		return false
	}
	cfg := s.config.Load()
	return cfg.acls.Permits(cfg.ClientACL, canonicalAddr(client))
}

// refusesEarly reports whether a client gets no server, whatever it says, and counts it: before it costs
// a handshake.
func (s *service) refusesEarly(client netip.Addr) (Cause, bool) {
	sel := selection{refusal: refusedACL}
	if !s.denies(client) {
		sel.refusal = refusedAllDown
		if !s.refusesAllDown(client) {
			return causeUnset, false
		}
	}
	if sel.refusal == refusedACL {
		cfg := s.config.Load()
		cfg.acls.Admit(cfg.ClientACL, canonicalAddr(client)) // for the count
	}
	s.countRefusal(sel.refusal, client)
	return sel.cause(), true
}

// refusesAtAccept is refusesEarly for an entry. That its own servers are down is no reason where
// a client may get another service, or an answer.
func (f *frontend) refusesAtAccept(client netip.Addr) (Cause, bool) {
	if (f.dispatches() || f.errorPage.Load() != nil) && !f.denies(client) {
		return causeUnset, false
	}
	return f.refusesEarly(client)
}
