package localports

import (
	"sync"
	"time"
)

// Rotation chooses the local ports of connections to one server, when there are so many
// that the system is slow at it.
//
// Who ends a connection first, as pen does for a client that has ended, has its port wait for a
// minute (TIME_WAIT). Linux gives none that waits to the same server again, and each connect
// looks for one that is left. When half of them wait that takes milliseconds, and soon there is
// none. But a socket that is bound to a port that waits may connect from it: the timestamps
// of TCP tell the new connection from the old one (RFC 6191). So the ports are taken by turns,
// each after all others.
type Rotation struct {
	mu                     sync.Mutex
	minute                 int64 // of which connects are counted
	thisMinute, lastMinute int   // connects in it, and in the one before
	next                   int
}

const (
	// portRotationShare: one part in so many of our ports is used before those that are needed
	// for connections that stand. With Linux' defaults that is some 3500 ports.
	portRotationShare = 4

	// MaxTries is how many ports are tried before the system is asked for one.
	MaxTries = 8
)

// Connect has try connect from one local port after another until one can be had. 0 is
// the system's choice.
func (p *Rotation) Connect(r *Range, at time.Time, established int64, try func(port uint16) (taken bool)) {
	own := p.needsRotation(r, at, established)
	if own && p.rotate(r, established, try) {
		return
	}
	if try(0) && !own {
		p.rotate(r, established, try)
	}
}

// needsRotation counts a connect, and reports whether the system would be slow to find a port for it.
func (p *Rotation) needsRotation(r *Range, at time.Time, established int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if minute := at.Unix() / 60; minute > p.minute {
		if p.lastMinute = 0; minute == p.minute+1 {
			p.lastMinute = p.thisMinute
		}
		p.thisMinute, p.minute = 0, minute
	}
	p.thisMinute++
	few := len(r.rotation) / portRotationShare
	return p.thisMinute > 0 && (p.thisMinute+p.lastMinute > few || established > int64(few))
}

// rotate tries our ports by turns, and reports whether it got one. If not, the system chooses for a
// while: without timestamps nobody gets a port that waits.
func (p *Rotation) rotate(r *Range, established int64, try func(port uint16) (taken bool)) bool {
	for range min(MaxTries, len(r.rotation)) {
		if !try(p.nextPort(r, established)) {
			return true
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.thisMinute, p.lastMinute = -len(r.rotation)/portRotationShare, 0
	return false
}

// nextPort returns the next port. It goes round in more than there are connections, so that
// mostly it is free.
func (p *Rotation) nextPort(r *Range, established int64) uint16 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next++
	if p.next >= min(len(r.rotation), len(r.rotation)/portRotationShare+2*int(established)) {
		p.next = 0
	}
	return r.rotation[p.next]
}
