package proxy

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/state"
)

// A server may accept and never answer: its kernel accepts for a process that hangs. Clients
// show that. It is silent when several of them, from different addresses, have said something
// and waited for silenceTimeout, while it has answered nobody, though it has answered others
// before. Then clients pass it by, but for one in a while, and the first answer ends that: to
// that one, or to somebody who waits still. A connect proves nothing.
//
// Where servers never answer, because the protocol knows no answers, none is silent. One whose
// answers are slow has more time.

const (
	silentClients       = 3                   // so many clients have to wait in vain
	silentTrialInterval = state.Time(5_000)   // one client in so many milliseconds tries a silent server
	slowAnswerWindow    = state.Time(600_000) // for so long a slow answer is remembered
	maxAnswerTimeout    = 2 * time.Minute
	idleClockSlack      = state.Time(100) // by so many milliseconds it may be wrong since when nothing has moved
)

// silence is what clients have found out about a server that takes connections.
type silence struct {
	silent        atomic.Pointer[state.Down] // since when it answers nobody, and why; nil: it is not known to be silent
	lastFirstByte atomic.Int64               // state.Time of the last first byte on a connection
	silentTriedAt atomic.Int64               // state.Time at which a client was let try it
	speaksFirst   atomic.Bool                // it speaks first
	firstByteTime atomic.Int64               // microseconds until its first byte, a running mean; 0: there was none
	slowest       atomic.Int64               // the longest such time lately, in nanoseconds
	slowAt        atomic.Int64               // state.Time at which an answer took about as long
	anyWaiting    atomic.Bool                // waiting is not empty

	mu      sync.Mutex   // guards the rest
	waiting []netip.Addr // clients that have waited in vain since the last answer, silentClients at the most
	endedAt state.Time   // when it was silent last
}

// answerTimeout is how long a client has to wait for v until that counts. A server whose answers take
// long is not silent.
func (v *silence) answerTimeout(least time.Duration) time.Duration {
	return max(least, min(2*time.Duration(v.slowest.Load()), maxAnswerTimeout))
}

// noteAnswer notes v's first byte on a connection, that came after so long. spoke says that the
// client had said something before.
func (s *service) noteAnswer(v *server, waited time.Duration, spoke bool, now state.Time) {
	v.lastFirstByte.Store(int64(now))
	if speaksFirst := !spoke && waited < s.silence; speaksFirst != v.speaksFirst.Load() {
		v.speaksFirst.Store(speaksFirst)
	}
	if v.anyWaiting.Load() || v.silent.Load() != nil || waited >= s.silence/2 || v.slowestExpired(now) {
		s.noteLateAnswer(v, waited, now)
	} else {
		v.averageFirstByte(waited)
	}
}

// averageFirstByte takes one more time into the mean.
func (v *silence) averageFirstByte(waited time.Duration) {
	const weight = 16
	mean, last := v.firstByteTime.Load(), max(waited.Microseconds(), 1)
	if mean != 0 {
		last = max(mean+(last-mean)/weight, 1)
	}
	v.firstByteTime.Store(last)
}

// noteLateAnswer is for an answer that took long, or for which others wait.
func (s *service) noteLateAnswer(v *server, waited time.Duration, now state.Time) {
	v.mu.Lock()
	v.waiting = v.waiting[:0]
	v.anyWaiting.Store(false)
	if began := now - state.Time(waited.Milliseconds()); v.silent.Load() == nil && began >= v.endedAt { // else it hung
		v.averageFirstByte(waited)
		v.rememberSlow(waited, now)
	}
	v.mu.Unlock()
	s.endSilence(v, "answers again", now)
}

// rememberSlow notes how long answers may take. The caller holds mu.
func (v *silence) rememberSlow(waited time.Duration, now state.Time) {
	slowest := time.Duration(v.slowest.Load())
	if waited >= slowest || v.slowestExpired(now) {
		v.slowest.Store(int64(waited))
		v.slowAt.Store(int64(now))
	} else if waited >= slowest*3/4 {
		v.slowAt.Store(int64(now))
	}
}

// slowestExpired reports whether v's slow answers are too long ago to count.
func (v *silence) slowestExpired(now state.Time) bool {
	return v.slowest.Load() != 0 && now-state.Time(v.slowAt.Load()) > slowAnswerWindow
}

// noteWait notes that a client has waited for v in vain since that moment, for as long as answerTimeout.
func (s *service) noteWait(v *server, client netip.Addr, since, now state.Time) {
	answered := state.Time(v.lastFirstByte.Load())
	if answered == 0 || since+idleClockSlack < answered {
		return // it may know no answers, or others get theirs
	}
	v.mu.Lock()
	if who := clientIdentity(client); len(v.waiting) < silentClients && !slices.Contains(v.waiting, who) {
		v.waiting = append(v.waiting, who)
		v.anyWaiting.Store(true)
	}
	enough := len(v.waiting) >= silentClients
	v.mu.Unlock()
	if enough {
		s.markSilent(v, fmt.Sprintf("accepted, no answer to %d clients in %.3g s", silentClients, v.answerTimeout(s.silence).Seconds()), now)
	}
}

// clientIdentity is what tells clients apart: who has an address of IPv6 has many.
func clientIdentity(client netip.Addr) netip.Addr {
	client = canonicalAddr(client)
	if client.Is6() {
		if network, err := client.Prefix(64); err == nil {
			return network.Addr()
		}
	}
	return client
}

// markSilent lets clients pass v by, unless too many servers are silent already: what all of them
// wait for is more likely to be ill then than each of them.
func (s *service) markSilent(v *server, reason string, now state.Time) {
	s.silenceMu.Lock()
	cfg := s.config.Load()
	if v.silent.Load() != nil || !cfg.mayMarkSilent(v, now) {
		s.silenceMu.Unlock()
		return
	}
	v.silentTriedAt.Store(int64(now))
	v.silent.Store(&state.Down{Since: now, Reason: reason})
	s.silenceMu.Unlock()
	s.reporter.queue(v)
	if s.noteTransition(v, reason) {
		s.log.Warn("server is silent", "service", s.name, v.attrs(), "why", reason)
	}
}

// endSilence notes that v has answered.
func (s *service) endSilence(v *server, why string, now state.Time) {
	before := v.silent.Swap(nil)
	if before == nil {
		return
	}
	v.mu.Lock()
	v.endedAt = now
	v.mu.Unlock()
	s.reporter.queue(v)
	if s.noteTransition(v, why) {
		s.log.Info("server answers again", "service", s.name, v.attrs(), "after", (time.Duration(now-before.Since) * time.Millisecond).Round(time.Second))
	}
}

// mayMarkSilent reports whether v may be passed by as silent: never more than a third of the servers
// are, or one of a few, and never the last that clients can have.
func (cfg *serviceConfig) mayMarkSilent(v *server, now state.Time) bool {
	if slot := cfg.slot(v.index); cfg.Blacklist <= 0 || v.index < 0 || slot == nil || slot.server != v {
		return false
	}
	all, silent, left := 0, 0, 0
	for i := range cfg.slots {
		slot := &cfg.slots[i]
		if !slot.usable || slot.server.isTakenOut(now) {
			continue
		}
		all++
		switch {
		case slot.server.silent.Load() != nil:
			silent++
		case slot.server != v && !cfg.isSkipped(slot.server, now):
			left++
		}
	}
	return left > 0 && silent < max(all/3, 1)
}

// isSilent reports whether v is known to answer nobody.
func (cfg *serviceConfig) isSilent(v *server) bool {
	return cfg.Blacklist > 0 && v.silent.Load() != nil
}

// needsTrial reports whether the next client tries v although that answers nobody.
func (v *silence) needsTrial(now state.Time) bool {
	return now-state.Time(v.silentTriedAt.Load()) >= silentTrialInterval
}

// maySend reports whether a client may go to v now: to one that answers nobody goes a single client in a
// while.
func (cfg *serviceConfig) maySend(v *server, now state.Time) bool {
	if !cfg.isSilent(v) {
		return true
	}
	last := v.silentTriedAt.Load()
	return v.needsTrial(now) && v.silentTriedAt.CompareAndSwap(last, int64(now))
}

// silentNow says since when v answers nobody, and why.
func (v *silence) silentNow() state.Down {
	if d := v.silent.Load(); d != nil {
		return *d
	}
	return state.Down{}
}

// updateSilence takes over what the state says of v's silence. What other hands have changed wins: an
// answer that another node has seen is one, and so is an operator's word. The echo of our own news is
// none.
func (v *server) updateSilence(d state.Down) (outdated bool) {
	n := &v.sync
	if d.Since != n.stateSilent {
		echo := n.silenceEchoPending && d.Since == n.proposedSilent
		n.stateSilent, n.silenceEchoPending = d.Since, false
		if !echo {
			v.transitions.changedExternally.Store(true)
			v.mu.Lock()
			v.waiting = v.waiting[:0]
			v.mu.Unlock()
			if d.Since == 0 {
				v.silent.Store(nil)
			} else {
				v.silent.Store(&d)
			}
		}
	}
	return n.stateHasHealth && v.silentNow().Since != n.stateSilent
}
