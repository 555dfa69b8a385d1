package backend

import (
	"time"

	"pen/internal/health"
	"pen/proxy/internal/tally"
	"pen/state"
)

// ServerStats are the statistics of one server on this node.
type ServerStats struct {
	Conns    int        // connections and pending connects
	Pending  int        // the part of Conns that is still connecting
	Foreign  int        // the part of Conns that is on draining nodes
	Sent     uint64     // bytes read from clients for the server
	Received uint64     // bytes read from the server
	Attempts uint64     // connects begun
	Failures uint64     // failed connects, flows and unacknowledged requests
	FailedAt state.Time // the server's failure mark, which may have expired; 0: none
	Down     state.Down // since when the server fails its health checks, and why
	Silent   state.Down // since when the server accepts but does not respond, and why
	OutUntil state.Time // end of an operator's `disable` or `blacklist`, which may have passed; 0: none
	Skipped  bool       // clients skip the server now, because it has failed or is taken out
	Share    int        // percent of the server's full share of new clients; below 100 during slow start
	Checks   uint64     // health checks and retrier probes by this node
	WentDown uint64     // how often the server changed from healthy to failed while this node was serving
	CameUp   uint64     // how often the server came back while this node was serving

	Unchecked    bool // the server must pass a health check before it is in service again
	FailedProbes int  // connects by checks and the retrier that have failed in a row

	Certificate   *health.Validity // validity of the certificate that a check saw last; nil or zero: none
	PortForChecks bool             // the health check goes to another port than clients do

	FirstByte time.Duration // running mean of the time to the server's first byte; 0: no response yet

	// The last failure that a client or the retrier has met on this node, even if the server has
	// recovered. Reason is nil if there was none.
	LastFailure state.Time
	Reason      error
}

// Stats is a snapshot of a service's counters.
type Stats struct {
	Current        int    // index of the server tried last
	Refusing       bool   // all servers that are not taken out fail their checks, and clients are refused
	Queued         int    // clients that wait for a server
	Unanswered     int    // idle connections on which the server has sent nothing
	Failovers      uint64 // attempts after a selection's first, and flows that moved to another server
	Paused         uint64 // clients that have waited for a failed server
	RetriesLimited uint64 // seconds in which `retries` paused as many clients as it may
	Unrecorded     uint64 // affinity updates that were dropped
	Retried        uint64 // proposals to the replicated state that have failed; most are made again

	Refused map[string]uint64 // clients that found no server, by Refusal.String; the caller may keep it
}

// allReasons is the initial size of Stats.Refused. It leaves room for the refusal reasons that the
// caller adds.
const allReasons = 56

// Stats returns the service's counters.
func (s *Service) Stats() Stats {
	st := Stats{
		Current: int(s.current.Load()), Refusing: s.refusing.Load(), Queued: int(s.queue.length.Load()),
		Unanswered: int(s.unanswered.Load()), Failovers: s.failovers.Load(), Paused: s.paused.Load(),
		RetriesLimited: s.pauseBudget.exhausted.Load(), Refused: make(map[string]uint64, allReasons),
	}
	st.Unrecorded, st.Retried = s.affinity.FailureCounts()
	st.Retried += s.reporter.failures.Load()
	for r := range refusals {
		if n := s.refused[r].Load(); n > 0 || r < RefusedQueueFull || s.config.Load().Queue.Places > 0 {
			st.Refused[r.String()] = n
		}
	}
	return st
}

// LastRefused returns the record of the last refused client for each Refusal.String. The caller may
// keep the map.
func (s *Service) LastRefused() map[string]*tally.LastClient {
	all := map[string]*tally.LastClient{}
	for r := range refusals {
		all[r.String()] = &s.lastRefused[r]
	}
	return all
}

// ServerStats returns the statistics of the regular servers, in order.
func (s *Service) ServerStats() []ServerStats {
	cfg := s.config.Load()
	stats, now := make([]ServerStats, len(cfg.slots)), s.reporter.clock.At(time.Now())
	for i := range cfg.slots {
		s.notePresence(cfg, cfg.slots[i].server, now)
		stats[i] = cfg.stats(&cfg.slots[i], now)
		stats[i].Unchecked = cfg.needsCheck(&cfg.slots[i], now) && s.transitionHook.serves()
	}
	return stats
}

// SpecialStats returns the statistics of the emergency and the abuse server.
func (s *Service) SpecialStats() (emergency, abuse ServerStats) {
	cfg, now := s.config.Load(), s.reporter.clock.At(time.Now())
	if cfg.emergency != nil {
		emergency = cfg.stats(cfg.emergency, now)
	}
	if cfg.abuse != nil {
		abuse = cfg.stats(cfg.abuse, now)
	}
	return emergency, abuse
}

func (cfg *serviceConfig) stats(slot *serverSlot, now state.Time) ServerStats {
	st := slot.server.stats()
	st.Skipped = slot.server.isTakenOut(now) || cfg.hasFailed(slot.server, now) || cfg.isSilent(slot.server)
	st.Share = cfg.sharePercent(slot.server, now)
	st.PortForChecks = cfg.hasPortForChecks(slot.server)
	if cfg.check != nil && cfg.check.UsesTLS() {
		st.Certificate = slot.server.certificate.Load()
	}
	return st
}
