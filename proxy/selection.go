package proxy

import (
	"math"
	"net/netip"
	"time"

	"pen/proxy/internal/balance"
	"pen/state"
)

// selection is one connection's way through the servers: which one is next, and
// what is left when that one cannot be had. It is kept in the connection.
type selection struct {
	clientSlot int32 // of the client in the client table; -1: it has none yet
	index      int16 // the server to try next, or tried last
	remembered int16 // the server that the client's slot remembers
	remaining  int16 // servers left in the round
	stage      stage
	refusal    refusal      // counted when no server is found
	tries      uint8        // servers tried, 255 at most
	origin     choiceOrigin // what made the first choice
	sawFull    bool         // a server was passed over because it has all that it may have
	idler      bool         // there is no client, see idlers
}

// noClient stands for the client of an idler.
var noClient netip.Addr

// stage is how far a selection has come.
type stage uint8

const (
	chosen       stage = iota // nothing tried: index is the first choice
	tryingMarked              // the first choice is being tried although it is marked, see ignoresMark
	scanning                  // the first choice was tried
	exhausted                 // nothing follows what is being tried
)

// choiceOrigin is what made the first choice.
type choiceOrigin uint8

const (
	byMethod    choiceOrigin = iota // as for a client whom nobody knows
	byMemory                        // the server that the client had
	byFollowing                     // the machine that it has in another service, see follow
)

// refusal is why a client was sent away without a server.
type refusal uint8

const (
	refusedServers      refusal = iota // no server could be had
	refusedACL                         // client_acl denies the client, and there is no abuse server
	refusedAbuse                       // the abuse server could not be had
	refusedPorts                       // a server was passed over for lack of a local port, and no other could be had
	refusedAllDown                     // all servers fail their health checks, see whenAllDown
	refusedQueueFull                   // all servers were full, and the queue, too
	refusedQueueTimeout                // it has waited for queue_timeout
	refusals
)

// String is the reason's name in counters.
func (r refusal) String() string {
	return [...]string{
		refusedServers: "no_server", refusedACL: "denied", refusedAbuse: "no_abuse_server", refusedPorts: "ports", refusedAllDown: "all_down",
		refusedQueueFull: "queue_full", refusedQueueTimeout: "queue_timeout",
	}[r]
}

// target is a server to connect to. A place at it is taken, and the attempt
// ends with exactly one of connected, failed and cancelAttempt.
type target struct {
	server *server
	source netip.Addr // local address to connect from; invalid: the kernel's choice
}

// startSelection starts the selection of a new connection: it notes the client's visit and
// makes the first choice. The invalid client stands for all on Unix sockets.
func (s *service) startSelection(client netip.Addr, port uint16, now state.Time) selection {
	client = canonicalAddr(client)
	if s.refusesAllDown(client) {
		return selection{clientSlot: -1, index: state.None, remembered: state.None, stage: exhausted, refusal: refusedAllDown}
	}
	known, slot := s.affinity.Record(client, now)
	return s.newSelection(client, port, known, slot, now, true)
}

// newSelection makes the first choice for a client that remembers the known server. Unless it is
// taken, it stays whose turn it is.
func (s *service) newSelection(client netip.Addr, port uint16, known, slot int, now state.Time, commit bool) selection {
	cfg := s.config.Load()
	sel := selection{remembered: int16(known), clientSlot: int32(slot)}
	permits := cfg.acls.Permits
	if commit {
		permits = cfg.acls.Admit
	}
	switch {
	case !permits(cfg.ClientACL, client):
		sel.deny(cfg)
	case cfg.RoundRobin:
		sel.index = int16(s.pickServer(cfg, cfg.pickParamsFor(client, port), now, commit))
	default:
		followed := s.followedServer(cfg, client, now)
		switch {
		case followed != state.None && followed != known:
			sel.index, sel.origin = int16(followed), byFollowing
		case cfg.usable(known):
			sel.index, sel.origin = sel.remembered, byMemory
		default:
			sel.index = int16(s.pickServer(cfg, cfg.pickParamsFor(client, port), now, commit))
		}
	}
	return sel
}

// selectForIdler makes the first choice for an idler: whoever's turn it is.
func (s *service) selectForIdler(now state.Time) selection {
	cfg := s.config.Load()
	at := s.pickServer(cfg, balance.Params{Method: balance.RoundRobin}, now, true)
	return selection{clientSlot: -1, index: int16(at), remembered: state.None, idler: true}
}

// countRefusal counts a client that gets no server.
func (s *service) countRefusal(why refusal, client netip.Addr) {
	s.refused[why].Add(1)
	s.lastRefused[why].note(client)
}

// deny sends the selection to the abuse server, or nowhere: not on to the others,
// nor to the emergency server.
func (sel *selection) deny(cfg *serviceConfig) {
	sel.index, sel.refusal = state.Abuse, refusedAbuse
	if cfg.abuse == nil {
		sel.index, sel.stage, sel.refusal = state.None, exhausted, refusedACL
	}
}

// nextServer finds the next server that may be tried and takes a place at it. False
// means that there is none: the connection is to be closed, and that is counted.
func (s *service) nextServer(sel *selection, client netip.Addr, now state.Time) (target, bool) {
	cfg := s.config.Load()
	client = canonicalAddr(client)
	if sel.idler && s.queue.length.Load() > 0 {
		return target{}, false
	}
	hangFilter := noHangFilter
	if sel.tries == 0 && sel.stage != exhausted { // who has met a failure takes any that is left
		hangFilter = s.hangFilterFor(cfg, client, now)
	}
	for sel.advance(cfg) {
		if slot := cfg.slot(int(sel.index)); slot != nil && cfg.tryReserve(slot, sel, client, now, hangFilter) {
			return s.attempt(cfg, sel, slot.server, now), true
		}
	}
	if slot := s.lastResort(cfg, sel, client, now); slot != nil {
		return s.countAttempt(sel, cfg.Source, slot.server, now), true
	}
	if !sel.idler {
		s.countRefusal(sel.refusal, client)
	}
	return target{}, false
}

// attempt begins an attempt at a server that may be tried for the client, and at which a place is taken.
func (s *service) attempt(cfg *serviceConfig, sel *selection, v *server, now state.Time) target {
	if cfg.ignoresMark(sel, v, now) {
		sel.stage = tryingMarked
		v.retriedFailure.Store(v.failedAt.Load())
	}
	return s.countAttempt(sel, cfg.Source, v, now)
}

// countAttempt counts an attempt at a server at which a place is taken.
func (s *service) countAttempt(sel *selection, source netip.Addr, v *server, now state.Time) target {
	s.pending.Add(1)
	if v.connects.Add(1) == 1 {
		v.lastAccept.Store(int64(now))
	}
	if sel.tries > 0 && !sel.idler {
		s.failovers.Add(1)
	}
	sel.tries = max(sel.tries, sel.tries+1)
	return target{server: v, source: source}
}

// attemptDone notes that an attempt at v is not under way any more.
func (s *service) attemptDone(v *server) {
	s.pending.Add(-1)
	v.connects.Add(-1)
}

// advance moves on to the next candidate: the first choice, then one round by
// index from there up to and including the first choice, then the emergency
// server. After the emergency or the abuse server nothing follows.
func (sel *selection) advance(cfg *serviceConfig) bool {
	n, before := len(cfg.slots), sel.stage
	sel.stage = max(sel.stage, scanning)
	if before == chosen {
		switch {
		case sel.index == state.Abuse:
			sel.stage = exhausted
			return true
		case sel.index != state.None:
			if n > 1 {
				sel.remaining = int16(n)
			}
			return true
		}
	}
	switch {
	case sel.stage == exhausted || cfg.Stubborn:
		return false
	case sel.remaining > 0 && n > 1:
		sel.remaining--
		sel.index = int16((int(sel.index) + 1) % n)
		return true
	}
	sel.stage, sel.index = exhausted, state.Emergency
	return cfg.emergency != nil && !sel.idler
}

// tryReserve reports whether the server may be tried for the client, and takes a
// place if so. Who already has the server may use its extra places.
func (cfg *serviceConfig) tryReserve(slot *serverSlot, sel *selection, client netip.Addr, now state.Time, hangFilter hangFilter) bool {
	return cfg.isEligible(slot, sel, client, now, hangFilter) && cfg.maySend(slot.server, now) && cfg.tryReserveFor(slot, sel)
}

// isEligible reports whether tryReserve would succeed.
func (cfg *serviceConfig) isEligible(slot *serverSlot, sel *selection, client netip.Addr, now state.Time, hangFilter hangFilter) bool {
	if !slot.usable || cfg.isSkippedBy(sel, slot.server, now) || sel.idler && cfg.isSilent(slot.server) {
		return false
	}
	if sel.index >= 0 && !cfg.acls.Permits(slot.acl, client) {
		return false
	}
	if sel.index >= 0 && !hangFilter.accepts(slot.server) {
		sel.sawFull = true
		return false
	}
	return true
}

// connLimit is how many the server sel.index has for the client.
func (sel *selection) connLimit(slot *serverSlot) int64 {
	if slot.soft == 0 {
		return math.MaxInt64
	}
	if sel.remembered == sel.index {
		return max(int64(slot.soft), int64(slot.hard))
	}
	return int64(slot.soft)
}

// tryReserveFor takes a place at the server sel.index if there is one. It reports whether it did.
func (cfg *serviceConfig) tryReserveFor(slot *serverSlot, sel *selection) bool {
	took := slot.server.reserve(sel.connLimit(slot))
	sel.sawFull = sel.sawFull || !took
	return took
}

// connecting notes that a connect to v is under way or done: from this moment
// the client has this server, whatever becomes of the attempt.
func (s *service) connecting(sel *selection, v *server, client netip.Addr, now state.Time) {
	v.attempts.Add(1)
	if v.isHanging() {
		v.silentTriedAt.Store(int64(now))
	}
	s.current.Store(int32(v.index))
	if int(sel.remembered) != v.index && !sel.idler {
		sel.remembered = int16(v.index)
		s.affinity.SetServer(canonicalAddr(client), v.index, s.config.Load().choiceReason(sel, v.index), now)
	}
}

// connected notes that the connect to v has succeeded; its place stays taken
// until release.
func (s *service) connected(v *server, now state.Time) {
	s.attemptDone(v)
	v.lastAccept.Store(int64(now))
	s.serverUp(v, now)
	s.serveQueue(maxQueueScan) // pending_max may have kept others waiting
}

// failed notes that the connect to v was refused, timed out or could not be
// begun: v is blacklisted, and the place is free again.
func (s *service) failed(v *server, reason error, now state.Time) {
	s.attemptDone(v)
	v.release()
	v.failures.Add(1)
	s.blacklist(v, reason, now)
	s.serveQueue(maxQueueScan)
}

// cancelAttempt ends an attempt that says nothing about v: the client has gone, or
// this node lacks something.
func (s *service) cancelAttempt(v *server) {
	s.attemptDone(v)
	s.release(v)
}

// noLocalPort ends an attempt for which this node has no local port or address
// left. It says nothing about v, but it is why the client may find no server.
func (s *service) noLocalPort(sel *selection, v *server, reason error) {
	s.cancelAttempt(v)
	sel.refusal = refusedPorts
	if s.portWarnings.allow(time.Now(), shortageLogEvery) {
		s.log.Warn("no local port to connect from", "service", s.name, v.attrs(), "err", reason)
	}
}

// release gives back the place of a connection to v that has ended.
func (s *service) release(v *server) {
	v.release()
	s.serveQueue(maxQueueScan)
}

// countTraffic adds what a connection has carried to its client's counters: bytes
// sent to the client and received from it. It may be called more than once for
// a connection, with what is new.
func (s *service) countTraffic(sel *selection, client netip.Addr, sent, received uint64) {
	s.affinity.CountTraffic(canonicalAddr(client), int(sel.clientSlot), sent, received)
}

// canonicalAddr is the address by which a client is known: IPv4 clients of an IPv6
// listener are the IPv4 clients that they are, and a zone says nothing.
func canonicalAddr(client netip.Addr) netip.Addr { return client.Unmap().WithZone("") }

// pickParamsFor is the question which server a client gets whom nobody knows.
func (cfg *serviceConfig) pickParamsFor(client netip.Addr, port uint16) balance.Params {
	q := balance.Params{Method: cfg.algorithm, Client: client, EqualWeights: cfg.equalWeights, Machines: cfg.machines}
	if cfg.RoundRobin {
		q.Port = port
	}
	return q
}

// pickServer makes the choice that q asks for. Unless it is taken, it stays whose turn it is.
func (s *service) pickServer(cfg *serviceConfig, q balance.Params, now state.Time, commit bool) int {
	hangFilter := s.hangFilterFor(cfg, q.Client, now)
	if q.Starting = s.isStarting(cfg, now); q.Starting {
		q.Turn = s.startingTurn.Load()
		if commit {
			q.Turn = s.startingTurn.Add(1)
		}
	}
	at := func(i int) balance.Server {
		slot := &cfg.slots[i]
		c := balance.Server{
			Usable: slot.usable, Skipped: cfg.isSkipped(slot.server, now) || !hangFilter.accepts(slot.server),
			Weight: slot.weight, Prio: slot.prio, Key: slot.key,
			Conns: slot.server.conns.Load(),
		}
		if cfg.SlowStart > 0 {
			s.notePresence(cfg, slot.server, now)
			c.Held = cfg.heldSteps(slot.server, now)
		}
		return c
	}
	for {
		last := s.lastRoundRobin.Load()
		q.Last = int(last)
		i := balance.Pick(q, len(cfg.slots), at)
		if q.Method != balance.RoundRobin || i == state.None || !commit || s.lastRoundRobin.CompareAndSwap(last, int64(i)) {
			return i
		}
	}
}
