package election

import (
	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

// A lifeline is an idle connection to a peer's process. It distinguishes that process's exit from a
// packet filter, which refuses connects too: only the peer can close the connection with a FIN.
// DESIGN.md has the argument. Without a lifeline (the zero value), a refused connect counts as an exit.
type lifeline struct {
	process ident.ID // the boot id of the peer's process
	broken  bool     // the idle connection to the peer was reset, or has timed out
	// refused is set if the peer's process seemed to end within MaxWatchGap of its last answer, usually
	// because a connect was refused. No machine reboots that fast, so a broken lifeline then points to a
	// packet filter, and not to a reboot.
	refused bool
}

// OnLifelineOpened records a connection that the peer's process keeps open for as long as it runs.
func (e *Elector) OnLifelineOpened(h transport.Hello) {
	e.UpdatePeer(h.Node.String(), func(p *Peer) { p.lifeline = lifeline{process: h.Boot} })
}

// OnLifelineEnded records the end of the connection that OnLifelineOpened has recorded. orderly means
// that the peer has closed it.
func (e *Elector) OnLifelineEnded(h transport.Hello, orderly bool) {
	e.UpdatePeer(h.Node.String(), func(p *Peer) {
		switch {
		case p.lifeline.process != h.Boot:
		case orderly:
			p.lifeline = lifeline{}
			// Wake the watchers: a refused connect may have been seen first, and blamed on a packet
			// filter.
			e.leaseChanged.Send()
		default:
			p.lifeline.broken = true
		}
	})
}

// onConnect is called when a connect to the peer has succeeded, so no filter is in the way now. It
// forgets earlier refusals, and a lifeline that has broken.
func (l *lifeline) onConnect() {
	l.refused = false
	if l.broken {
		*l = lifeline{}
	}
}

// Filtered reports whether the peer's port only seems closed, because a packet filter refuses connects.
func (p Peer) Filtered() bool {
	l := p.lifeline
	return p.State == ProcessEnded && !l.process.IsZero() && l.process == p.endedProcess && (!l.broken || l.refused)
}
