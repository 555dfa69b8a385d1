package backend

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/inet"
	"pen/state"
)

// A server may accept connections and never respond, because its kernel accepts on behalf of a hung
// process. Client traffic reveals this. A server that has responded before is marked silent when
// several clients with different addresses have sent data and waited for silenceTimeout, and it has
// sent nothing to any client meanwhile; mayMarkSilent has further conditions. New clients skip a
// silent server, except for an occasional trial client. Any byte that it sends to a client ends the
// silence; a successful connect does not.
//
// If the protocol has no responses, no server becomes silent. Nor does a UDP server become silent: it
// may rightly ignore a datagram, and anybody can forge one. A server with slow responses gets a longer
// timeout. findHanging is a second way to detect a silent server.

const (
	silentClients = 3 // distinct clients that must time out before a server is silent
	// maxWaitingClients is the most timed-out clients recorded for a server. Once it is reached, every
	// client of the server counts as timed out.
	maxWaitingClients   = 256
	silentTrialInterval = state.Time(5_000)   // milliseconds between trial clients of a silent server
	slowAnswerWindow    = state.Time(600_000) // milliseconds for which a slow response is remembered
	maxAnswerTimeout    = 2 * time.Minute
	idleClockSlack      = state.Time(100) // milliseconds by which a connection's idle time may be off
)

// silence tracks whether, and how fast, a server responds to its clients.
type silence struct {
	silent        atomic.Pointer[state.Down] // since when the server is silent, and why; nil: it is not marked silent
	lastByte      atomic.Int64               // state.Time of the server's last byte to any client
	silentTriedAt atomic.Int64               // state.Time of the last trial client, or of markSilent if later
	speaksFirst   atomic.Bool                // the server sends before the client does
	firstByteTime firstByteTime
	slowest       atomic.Int64 // the longest recent time to first byte, in nanoseconds
	slowAt        atomic.Int64 // state.Time of the last response about as slow as the slowest recent one
	anyWaiting    atomic.Bool  // a client has timed out since the server's last response

	mu      sync.Mutex   // guards the fields below
	waiting []netip.Addr // clients timed out since the last response, at most maxWaitingClients
	endedAt state.Time   // when endSilence last ended the server's silence
}

// answerTimeout returns how long a client must wait for v before it counts as timed out. It grows
// with v's slowest recent response, so that a slow server is not marked silent.
func (v *silence) answerTimeout(least time.Duration) time.Duration {
	return max(least, min(2*time.Duration(v.slowest.Load()), maxAnswerTimeout))
}

// Silence returns how long a connection must be idle before it counts as unanswered.
func (s *Service) Silence() time.Duration { return s.silence }

// AnswerTimeout returns how long a client may wait for v's first byte before RecordResponseTimeout
// is due.
func (s *Service) AnswerTimeout(v *Server) time.Duration { return v.answerTimeout(s.silence) }

// SpeaksFirst reports whether v sends before its clients do, so that even a client that has sent
// nothing waits for v.
func (v *Server) SpeaksFirst() bool { return v.speaksFirst.Load() }

// RecordFirstByte records that v has sent its first byte on a connection, after the time waited. spoke
// says that the client had sent data before that.
func (s *Service) RecordFirstByte(v *Server, waited time.Duration, spoke bool, now state.Time) {
	if speaksFirst := !spoke && waited < s.silence; speaksFirst != v.speaksFirst.Load() {
		v.speaksFirst.Store(speaksFirst)
	}
	if v.silent.Load() != nil || waited >= s.silence/2 || v.slowestExpired(now) {
		v.noteLateAnswer(waited, now)
	} else {
		v.firstByteTime.add(waited)
	}
	s.RecordData(v, now)
}

// RecordData records that v has sent data to a client, which refutes its silence. It is cheap enough to
// call for every read: normally it writes to shared memory only once per millisecond.
func (s *Service) RecordData(v *Server, now state.Time) {
	if last := state.Time(v.lastByte.Load()); now > last || now < last-clockSkew { // the clock may be set back
		v.lastByte.Store(int64(now))
	}
	if v.anyWaiting.Load() || v.silent.Load() != nil {
		v.forgetWaiting()
		s.endSilence(v, "answers again", now)
	}
}

func (v *silence) forgetWaiting() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.waiting = v.waiting[:0]
	v.anyWaiting.Store(false)
}

// noteLateAnswer records a time to first byte that may change the slowest one, for RecordFirstByte. It
// ignores the wait if the server is silent or the wait began before endedAt, since that measures the
// hang.
func (v *silence) noteLateAnswer(waited time.Duration, now state.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if began := now - state.Time(waited.Milliseconds()); v.silent.Load() == nil && began >= v.endedAt {
		v.firstByteTime.add(waited)
		v.rememberSlow(waited, now)
	}
}

// rememberSlow updates the slowest recent response time. The caller holds mu.
func (v *silence) rememberSlow(waited time.Duration, now state.Time) {
	slowest := time.Duration(v.slowest.Load())
	if waited >= slowest || v.slowestExpired(now) {
		v.slowest.Store(int64(waited))
		v.slowAt.Store(int64(now))
	} else if waited >= slowest*3/4 {
		v.slowAt.Store(int64(now))
	}
}

// slowestExpired reports whether v's slowest response is too old to count.
func (v *silence) slowestExpired(now state.Time) bool {
	return v.slowest.Load() != 0 && now-state.Time(v.slowAt.Load()) > slowAnswerWindow
}

// RecordResponseTimeout records that a client has waited for v's response for AnswerTimeout,
// starting at since.
func (s *Service) RecordResponseTimeout(v *Server, client netip.Addr, since, now state.Time) {
	answered := state.Time(v.lastByte.Load())
	if (answered == 0 && v.silent.Load() == nil) || since+idleClockSlack < answered {
		// A server that has never responded may have a protocol without responses. One that has
		// responded since this client began to wait is not silent.
		return
	}
	v.mu.Lock()
	if who := clientIdentity(client); len(v.waiting) < maxWaitingClients && !slices.Contains(v.waiting, who) {
		v.waiting = append(v.waiting, who)
		v.anyWaiting.Store(true)
	}
	enough := len(v.waiting) >= silentClients
	v.mu.Unlock()
	if enough {
		s.markSilent(v, fmt.Sprintf("accepted, no answer to %d clients in %.3g s", silentClients, v.answerTimeout(s.silence).Seconds()), now)
	}
}

// clientIdentity returns the key that tells clients apart: the address, or for IPv6 its /64,
// because one host may have many addresses.
func clientIdentity(client netip.Addr) netip.Addr {
	client = inet.Canonical(client)
	if client.Is6() {
		if network, err := client.Prefix(64); err == nil {
			return network.Addr()
		}
	}
	return client
}

// markSilent marks v silent if mayMarkSilent allows it. If many servers seem silent, a shared dependency
// is the more likely cause.
func (s *Service) markSilent(v *Server, reason string, now state.Time) {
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
		s.log.Warn("server is silent", "service", s.name, v.Attrs(), "why", reason)
	}
}

// endSilence ends v's silence, if it is silent, and replicates and announces the change.
func (s *Service) endSilence(v *Server, why string, now state.Time) {
	before := v.silent.Swap(nil)
	if before == nil {
		return
	}
	v.mu.Lock()
	v.endedAt = now
	v.mu.Unlock()
	s.reporter.queue(v)
	if s.noteTransition(v, why) {
		s.log.Info("server answers again", "service", s.name, v.Attrs(),
			"after", (time.Duration(now-before.Since) * time.Millisecond).Round(time.Second))
	}
}

// mayMarkSilent reports whether v may be marked silent. At most a third of the servers may be silent, or
// one if there are fewer than three. Another server of v's rank or a better one must be available:
// silence is only a guess, and must not send clients to a backup, which may then be a second writer.
func (cfg *serviceConfig) mayMarkSilent(v *Server, now state.Time) bool {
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
		case slot.server != v &&
			slot.rank() <= cfg.slots[v.index].rank() &&
			!cfg.excludes(slot) &&
			!cfg.isUnavailable(slot.server, now):
			left++
		}
	}
	return left > 0 && silent < max(all/3, 1)
}

// isSilent reports whether v is marked silent and blacklisting is on.
func (cfg *serviceConfig) isSilent(v *Server) bool {
	return cfg.Blacklist > 0 && v.silent.Load() != nil
}

// ignoresSilence reports whether v is silent, but is the client's own server and keeps this client.
func (cfg *serviceConfig) ignoresSilence(sel *Selection, v *Server, client netip.Addr) bool {
	return cfg.isSilent(v) && sel.isAtHome() && cfg.keepsClient(v, client)
}

// answersChecks reports whether v passes a check that a hung program would fail. A check at another
// port than the clients' does not count, since another program may answer there.
func (cfg *serviceConfig) answersChecks(v *Server) bool {
	if cfg.check == nil || !cfg.check.NeedsAnswer() || v.down.Load() != nil {
		return false
	}
	port := cfg.healthPort(v)
	return port == 0 || port == v.addr.Port()
}

// keepsClient reports whether v keeps one of its own clients although it seems to hang. Slow pages,
// long polls or other clients' odd requests can make a healthy server seem to hang. So keepsClient is
// false only if no health check shows that v responds, and either the client itself or
// maxWaitingClients others have timed out waiting for v.
func (cfg *serviceConfig) keepsClient(v *Server, client netip.Addr) bool {
	if cfg.answersChecks(v) {
		return true
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.waiting) < maxWaitingClients && !slices.Contains(v.waiting, clientIdentity(client))
}

// needsTrial reports whether it is time to send a trial client to the unresponsive v.
func (v *silence) needsTrial(now state.Time) bool {
	return now-state.Time(v.silentTriedAt.Load()) >= silentTrialInterval
}

// maySend reports whether a client may go to v now. A silent server gets one trial client per
// silentTrialInterval, and a true result claims that trial.
func (cfg *serviceConfig) maySend(v *Server, now state.Time) bool {
	if !cfg.isSilent(v) {
		return true
	}
	last := v.silentTriedAt.Load()
	return v.needsTrial(now) && v.silentTriedAt.CompareAndSwap(last, int64(now))
}

// silentNow returns since when v has been silent, and why; zero if it is not.
func (v *silence) silentNow() state.Down {
	if d := v.silent.Load(); d != nil {
		return *d
	}
	return state.Down{}
}

// updateSilence adopts v's replicated silent state. An external change wins: another node has found v
// silent or seen a response, or an operator has given a command. The echo of our own proposal is
// ignored.
func (v *Server) updateSilence(d state.Down) (outdated bool) {
	n := &v.sync
	if d.Since != n.stateSilent {
		echo := n.silenceEchoPending && d.Since == n.proposedSilent
		n.stateSilent = d.Since
		n.silenceEchoPending = false
		if !echo {
			v.transitions.changedExternally.Store(true)
			v.forgetWaiting()
			if d.Since == 0 {
				v.silent.Store(nil)
			} else {
				v.silent.Store(&d)
			}
		}
	}
	return v.silentNow().Since != n.stateSilent
}

// A server is hanging if minHangingConns connections wait for its first byte and it has sent nothing
// for hangingAfter. Unlike RecordResponseTimeout, this needs neither distinct clients nor an earlier
// response. As long as another server responds, it therefore detects a server that has hung ever since
// this node began serving, or whose clients share one address. The server is marked silent if
// mayMarkSilent allows, and otherwise just skipped.
const (
	minHangingConns = 50
	hangingAfter    = state.Time(10_000)
)

// findHanging notes which servers hang, and reports whether any does.
func (s *Service) findHanging(cfg *serviceConfig, now state.Time) (any bool) {
	for i := range cfg.slots {
		v := cfg.slots[i].server
		if v.unanswered.Load() >= minHangingConns && now-state.Time(v.lastByte.Load()) >= hangingAfter {
			if !v.isHanging() {
				s.markSilent(v, fmt.Sprintf("accepted, no answer on %d connections", v.unanswered.Load()), now)
			}
			v.hangingSeenAt.Store(int64(now))
		}
		any = any || v.isHanging()
	}
	return any
}

// isHanging reports whether v was found to hang and has not answered since.
func (v *Server) isHanging() bool { return v.hangingSeenAt.Load() > v.lastByte.Load() }
