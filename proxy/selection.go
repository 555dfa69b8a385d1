package proxy

import (
	"math"
	"net/netip"

	"pen/proxy/internal/balance"
	"pen/state"
)

// selection is the state of one connection's search for a server: the current candidate, and what
// remains if that one is unavailable. It is kept in the connection. The first candidate comes from
// the affinity table or, for a new client, from the algorithms of package balance.
type selection struct {
	clientSlot int32 // the client's slot in the affinity table; -1: none yet
	index      int16 // the server to try next, or tried last
	remembered int16 // the client's server in the affinity table
	remaining  int16 // servers left in the round
	stage      stage
	refusal    refusal      // counted when no server is found
	tries      uint8        // servers tried, 255 at most
	origin     choiceOrigin // what made the first choice
	sawFull    bool         // a server was skipped for its connection limit, or by the hang filter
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
	byMethod    choiceOrigin = iota // the balancing method, as for a new client
	byMemory                        // the affinity table
	byFollowing                     // the client's machine in the followed service, see follow.go
)

// refusal is why a client was sent away without a server.
type refusal uint8

const (
	refusedServers      refusal = iota // no server was available
	refusedACL                         // client_acl denies the client, and there is no abuse server
	refusedAbuse                       // the abuse server was unavailable
	refusedPorts                       // no local port for one server, and no other server available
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

// startSelection starts the selection for a new connection: it records the client in the affinity
// table and makes the first choice. All Unix socket clients share the invalid address.
func (s *service) startSelection(client netip.Addr, port uint16, now state.Time) selection {
	client = canonicalAddr(client)
	if s.refusesAllDown(client) {
		return selection{clientSlot: -1, index: state.None, remembered: state.None, stage: exhausted, refusal: refusedAllDown}
	}
	known, slot := s.affinity.Record(client, now)
	return s.newSelection(client, port, known, slot, now, true)
}

// newSelection makes the first choice for a client whose affinity entry names server known. If
// commit is false it is a dry run, which advances no round robin and counts no ACL hit.
func (s *service) newSelection(client netip.Addr, port uint16, known, slot int, now state.Time, commit bool) selection {
	cfg := s.config.Load()
	sel := selection{remembered: int16(known), clientSlot: int32(slot)}
	switch {
	case commit && !cfg.admitByClientACL(client), !commit && !cfg.passesClientACL(client):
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

// selectForIdler makes the first choice for an idler, by round robin.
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

// nextServer finds the next eligible server and reserves a connection on it. If there is none, it
// counts the refusal and returns false; the caller then closes the connection. The engines call it
// again after each failed connect: loop.connectNext and netConn.connect.
func (s *service) nextServer(sel *selection, client netip.Addr, now state.Time) (target, bool) {
	cfg := s.config.Load()
	client = canonicalAddr(client)
	if sel.idler && s.queue.length.Load() > 0 {
		return target{}, false
	}
	hangFilter := noHangFilter
	if sel.stage != exhausted { // the filter may scan all servers, and refused clients come in floods
		hangFilter = s.hangFilterAt(cfg, sel, client, now)
	}
	for sel.advance(cfg) {
		if slot := cfg.slot(int(sel.index)); slot != nil && cfg.tryReserve(slot, sel, client, now, hangFilter) {
			return s.attempt(cfg, sel, slot.server, now), true
		}
	}
	if slot := s.pickAmongFailed(cfg, sel, client, now); slot != nil {
		return s.countAttempt(sel, cfg.Source, slot.server, now), true
	}
	if !sel.idler {
		s.countRefusal(sel.refusal, client)
	}
	return target{}, false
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

// tryReserve reserves a connection on the server if it is eligible for the client, and reports
// whether it did. A client with affinity to the server may use it up to its hard limit.
func (cfg *serviceConfig) tryReserve(slot *serverSlot, sel *selection, client netip.Addr, now state.Time, hangFilter hangFilter) bool {
	return cfg.isEligible(slot, sel, client, now, hangFilter) && cfg.maySend(slot.server, now) && cfg.tryReserveFor(slot, sel)
}

// isEligible reports whether the client may use the server, leaving its connection limit aside.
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

// connLimit returns the connection limit of server sel.index for this client: the hard limit if the
// client has affinity to it, otherwise the soft one.
func (sel *selection) connLimit(slot *serverSlot) int64 {
	if slot.soft == 0 {
		return math.MaxInt64
	}
	if sel.remembered == sel.index {
		return max(int64(slot.soft), int64(slot.hard))
	}
	return int64(slot.soft)
}

// tryReserveFor reserves a connection on server sel.index, and reports whether its limit allowed
// it.
func (cfg *serviceConfig) tryReserveFor(slot *serverSlot, sel *selection) bool {
	took := slot.server.reserve(sel.connLimit(slot))
	sel.sawFull = sel.sawFull || !took
	return took
}

// countTraffic adds what a connection has carried to its client's counters: bytes
// sent to the client and received from it. It may be called more than once for
// a connection, with what is new.
func (s *service) countTraffic(sel *selection, client netip.Addr, sent, received uint64) {
	s.affinity.CountTraffic(canonicalAddr(client), int(sel.clientSlot), sent, received)
}

// canonicalAddr returns the address that identifies a client: IPv4-mapped addresses are unmapped,
// and the zone is dropped.
func canonicalAddr(client netip.Addr) netip.Addr { return client.Unmap().WithZone("") }

// pickParamsFor returns the balancing parameters for a client without affinity.
func (cfg *serviceConfig) pickParamsFor(client netip.Addr, port uint16) balance.Params {
	q := balance.Params{Method: cfg.algorithm, Client: client, EqualWeights: cfg.equalWeights, Machines: cfg.machines}
	if cfg.RoundRobin {
		q.Port = port
	}
	return q
}

// pickServer applies the balancing method: it passes the servers' current state to balance.Pick,
// which has the algorithms, and returns the chosen index or state.None. If commit is false it is a
// dry run, which advances neither round robin nor slow start.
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
			c.WithheldSteps = cfg.heldSteps(slot.server, now)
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

// recordDummyClient records a client that gets the page in the affinity table. The client keeps its
// server, if it has one.
func (s *service) recordDummyClient(client netip.Addr, now state.Time) selection {
	known, slot := s.affinity.Record(canonicalAddr(client), now)
	return selection{clientSlot: int32(slot), index: state.None, remembered: int16(known), stage: exhausted}
}
