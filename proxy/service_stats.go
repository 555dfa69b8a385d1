package proxy

import (
	"time"

	"pen/state"
)

// ServerStats are the statistics of one server on this node.
type ServerStats struct {
	Conns    int        // connections and attempts
	Sent     uint64     // bytes read from clients for it
	Received uint64     // bytes read from it
	Attempts uint64     // connects begun
	Failures uint64     // connects that failed
	FailedAt state.Time // of the failure for which clients skip it; 0: none
	Down     state.Down // since when it fails its health checks, and why
	Silent   state.Down // since when it accepts but does not respond, and why
	OutUntil state.Time // an operator has taken it out until then; 0: none has
	Skipped  bool       // clients skip it now, for whatever reason
	Share    int        // percent of its share of new clients that it gets; less than 100 while it is starting slowly
	Checks   uint64     // health checks and retrier probes by this node
	WentDown uint64     // times that it went down while this node was serving
	CameUp   uint64     // and came back

	FirstByte time.Duration // until the first byte of its answer, a running mean; 0: it has not answered

	// The last failure that this node has seen, even if the server has recovered. Reason is nil if
	// there was none.
	LastFailure state.Time
	Reason      error
}

// refusalCounts returns how many clients found no server, by reason.
func (s *service) refusalCounts() map[string]uint64 {
	counts := make(map[string]uint64, refusals)
	for r := range refusals {
		if n := s.refused[r].Load(); n > 0 || r < refusedQueueFull || s.config.Load().Queue.Places > 0 {
			counts[r.String()] = n
		}
	}
	return counts
}

// recordingFailures returns how many affinity updates were dropped, and how many proposals were
// retried.
func (s *service) recordingFailures() (unrecorded, retried uint64) {
	unrecorded, retried = s.affinity.FailureCounts()
	return unrecorded, retried + s.reporter.failures.Load()
}

// serverStats returns the statistics of the regular servers, in order.
func (s *service) serverStats() []ServerStats {
	cfg := s.config.Load()
	stats, now := make([]ServerStats, len(cfg.slots)), s.reporter.clock.At(time.Now())
	for i := range cfg.slots {
		s.notePresence(cfg, cfg.slots[i].server, now)
		stats[i] = cfg.stats(&cfg.slots[i], now)
	}
	return stats
}

// specialStats returns the statistics of the emergency and the abuse server.
func (s *service) specialStats() (emergency, abuse ServerStats) {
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
	st.Skipped = cfg.isSkipped(slot.server, now) || cfg.isSilent(slot.server)
	st.Share = cfg.sharePercent(slot.server, now)
	return st
}
