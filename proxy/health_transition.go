package proxy

import (
	"sync"
	"sync/atomic"
	"time"
)

// A server is down while it has a mark, is silent or fails its health checks, and up when none of it is so
// any more. Clients, tries and checks find that out side by side, often at the same moment; whichever
// is the first makes the transition, and the others confirm it.
//
// The node that has the clients tells of transitions. What other nodes have found out comes with
// the state, and they have told it.

// ServerTransition is a server that has gone down or has come back.
type ServerTransition struct {
	Service string
	Server  int    // index, or state.Emergency, state.Abuse
	Name    string // it may have none
	Address string
	Down    bool
	Reason  string
}

// transitions are those of one server.
type transitions struct {
	counts            [2]atomic.Uint64 // to up, to down, while this node had the clients
	changedExternally atomic.Bool      // the state has brought a change that syncTransitions has yet to look at

	mu   sync.Mutex // held until a transition is told, so that they are told in their order; guards down
	down bool       // as it was told last, here or elsewhere
}

// transitionHook is who is told. nil is nobody.
type transitionHook struct {
	notify  func(ServerTransition) // nil: nobody
	serving func() bool            // this node has clients
	shared  func() bool            // and another has some, or takes them over; nil: none does
}

// serves reports whether this node tells of transitions.
func (h *transitionHook) serves() bool { return h == nil || h.serving() }

// servesAlone reports whether nobody else tells of them.
func (h *transitionHook) servesAlone() bool {
	return h.serves() && (h == nil || h.shared == nil || !h.shared())
}

// isDownOrFailed reports whether v is down, by whatever evidence. Without a blacklist time what clients meet
// has no consequences.
func (s *service) isDownOrFailed(v *server) bool {
	return v.down.Load() != nil || (v.failedAt.Load() != 0 || v.silent.Load() != nil) && s.config.Load().Blacklist > 0
}

// noteTransition is called after each change of what is known of v. It reports whether v has gone
// down or come back by that. A server that is in no slot any more has connections at the most.
func (s *service) noteTransition(v *server, reason string) bool {
	cfg := s.config.Load()
	if slot := cfg.slot(v.index); slot == nil || slot.server != v {
		return false
	}
	s.notePresence(cfg, v, s.reporter.clock.At(time.Now()))
	t := &v.transitions
	t.mu.Lock()
	defer t.mu.Unlock()
	down := s.isDownOrFailed(v)
	if down == t.down {
		return false
	}
	t.down = down
	if !s.transitionHook.serves() {
		return false
	}
	to := 0
	if down {
		to = 1
	}
	t.counts[to].Add(1)
	if s.transitionHook != nil && s.transitionHook.notify != nil {
		s.transitionHook.notify(ServerTransition{
			Service: s.name, Server: v.index, Name: v.name(), Address: v.String(), Down: down, Reason: reason,
		})
	}
	return true
}

// Why a server is up of which nobody has seen an answer.
const (
	failureCleared = "its failure was cleared"
	addressChanged = "it has another address"
)

// syncTransitions takes over what a new view has changed. Another node has told of it, unless this is
// the only one with clients: then an operator has cleared a failure, or a name has another address, and who
// was told that the server is down has to hear of it.
func (s *service) syncTransitions(cfg, old *serviceConfig) {
	for slot := range cfg.allSlots() {
		v, why := slot.server, failureCleared
		if v.inheritDownState(old) {
			why = addressChanged
		}
		if !cfg.isChecked(slot) || !v.transitions.changedExternally.Swap(false) {
			continue
		}
		if !s.isDownOrFailed(v) && s.transitionHook.servesAlone() {
			if s.noteTransition(v, why) {
				s.log.Info("server is up", "service", s.name, v.attrs(), "why", why)
			}
			continue
		}
		v.transitions.mu.Lock()
		v.transitions.down = s.isDownOrFailed(v)
		v.transitions.mu.Unlock()
	}
}

// inheritDownState reports whether v is in the slot of another server that was told to be down. To whom it
// was told they are one.
func (v *server) inheritDownState(old *serviceConfig) bool {
	if old == nil {
		return false
	}
	before := old.slot(v.index)
	if before == nil || before.server == v {
		return false
	}
	from := &before.server.transitions
	from.mu.Lock()
	down := from.down
	from.down = false
	from.mu.Unlock()
	v.transitions.mu.Lock()
	v.transitions.down = down
	v.transitions.mu.Unlock()
	v.transitions.changedExternally.Store(true)
	return down
}

// transitionCounts are how often v has come back and gone down.
func (v *server) transitionCounts() (up, down uint64) {
	return v.transitions.counts[0].Load(), v.transitions.counts[1].Load()
}
