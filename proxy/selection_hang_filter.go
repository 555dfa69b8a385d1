package proxy

import (
	"fmt"
	"math"
	"net/netip"
	"time"

	"pen/state"
)

// A server may accept and never answer: its kernel accepts for a process that hangs. So
// connections on which it is silent are counted, and where these hold half the places of
// a service, the servers with most of them get no more; and one that has answered nobody
// for some time gets no more long before. Nobody is cut by that, and nobody is sent
// away: it is for new clients, as long as another server can be had.

// silenceTimeout is how long nothing may move on a connection until it counts as one
// that the server does not answer, or, when the client's stream has ended, as one that
// it may have left.
const silenceTimeout = 5 * time.Second

// addUnanswered counts a connection on which the server has not sent a byte, and nobody
// else for silenceTimeout. It makes no difference whether the client has said anything: with
// many protocols the server is the first.
func (s *service) addUnanswered(v *server, n int64) {
	s.unanswered.Add(n)
	v.unanswered.Add(n)
}

// A server hangs if so many connections wait for its first byte, and it has not sent a
// first byte on any for so long. That needs no different clients, nor that it has ever answered: so
// a server is found that hangs since this node has the clients, or behind one address. It is
// marked as silent where that may be, else passed over without.
const (
	minHangingConns = 50
	hangingAfter    = state.Time(10_000)
)

// notAcceptingAfter is how long a server may have accepted nobody, with connects to it under way,
// until it is taken for one whose machine is off or whose program accepts no more. Nobody
// lets a client wait that long who is near, and from one that is far and busy there is news
// all the time.
const notAcceptingAfter = state.Time(50)

// hangFilter says which servers are passed over for a new client because they do not answer.
type hangFilter struct {
	maxUnanswered     int64      // unanswered connections that a server may have
	now               state.Time // 0: nobody is known to answer, so those that hang are as good as any
	maxConnects       int64      // under way that a server may have which accepts nobody
	notAcceptingSince state.Time // it has accepted nobody since then
}

// noHangFilter passes nobody over.
var noHangFilter = hangFilter{maxUnanswered: math.MaxInt64, maxConnects: math.MaxInt64}

// hangFilterFor looks at the servers that can be had for a client. Mostly all are good. When
// unanswered connections hold half the places, a server may have no more of them than
// the mean. So there is always one left, and where servers never answer, because the
// protocol knows no answers, all go on by turns. Long before that one is passed over that
// hangs, while another one answers.
func (s *service) hangFilterFor(cfg *serviceConfig, client netip.Addr, now state.Time) hangFilter {
	unanswered := s.unanswered.Load()
	full := 2*unanswered >= int64(cfg.ConnMax)
	crowded := 2*s.pending.Load() >= int64(cfg.PendingMax)
	if unanswered < minHangingConns && !full && !crowded && !s.anyHanging.Load() {
		return noHangFilter
	}
	limits, last := noHangFilter, state.Time(0)
	if crowded {
		limits.maxConnects, limits.notAcceptingSince = s.meanConnects(cfg, client, now), now-notAcceptingAfter
	}
	for i := range cfg.slots {
		if slot := &cfg.slots[i]; cfg.isAvailable(slot, client, now) {
			last = max(last, state.Time(slot.server.lastFirstByte.Load()))
		}
	}
	if now-last < hangingAfter {
		limits.now = now
		s.anyHanging.Store(s.findHanging(cfg, now))
	}
	var sum, servers int64
	for i := range cfg.slots {
		if slot := &cfg.slots[i]; full && cfg.isAvailable(slot, client, now) && limits.accepts(slot.server) {
			sum += slot.server.unanswered.Load()
			servers++
		}
	}
	if servers > 0 {
		limits.maxUnanswered = sum / servers
	}
	return limits
}

// meanConnects is how many connects to a server are under way, of those that can be had for
// a client. Half of pending_max is gone, and when the rest is, nobody gets any server. So one
// that accepts nobody gets no more than the mean, and there is always one left.
func (s *service) meanConnects(cfg *serviceConfig, client netip.Addr, now state.Time) int64 {
	var sum, servers int64
	for i := range cfg.slots {
		if slot := &cfg.slots[i]; cfg.isAvailable(slot, client, now) {
			sum += slot.server.connects.Load()
			servers++
		}
	}
	return sum / max(servers, 1)
}

// findHanging notes which servers hang, and reports whether any does.
func (s *service) findHanging(cfg *serviceConfig, now state.Time) (any bool) {
	for i := range cfg.slots {
		v := cfg.slots[i].server
		if v.unanswered.Load() >= minHangingConns && now-state.Time(v.lastFirstByte.Load()) >= hangingAfter {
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
func (v *server) isHanging() bool { return v.hangingSeenAt.Load() > v.lastFirstByte.Load() }

// accepts reports whether a server may have one more client.
func (h hangFilter) accepts(v *server) bool {
	return v.unanswered.Load() <= h.maxUnanswered &&
		(v.connects.Load() <= h.maxConnects || state.Time(v.lastAccept.Load()) > h.notAcceptingSince) &&
		(h.now == 0 || !v.isHanging() || v.needsTrial(h.now))
}

// isAvailable reports whether a regular server could be had for a new client now.
func (cfg *serviceConfig) isAvailable(slot *serverSlot, client netip.Addr, now state.Time) bool {
	return slot.usable && !cfg.isSkipped(slot.server, now) && cfg.acls.Permits(slot.acl, client) &&
		(slot.soft == 0 || slot.server.conns.Load() < int64(slot.soft))
}
