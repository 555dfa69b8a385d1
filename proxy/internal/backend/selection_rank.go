package backend

import (
	"math"
	"net/netip"

	"pen/internal/base/inet"
	"pen/proxy/internal/balance"
	"pen/state"
)

// A rank orders servers by preference. New clients get only servers of the best rank that has an
// available one; the others are in reserve. A full server is still available, so load alone never
// reaches a backup. It can reach the emergency server, see advance. Ranks are compared at each choice,
// because marks expire without an event.
type rank int64

// The ranks, best first.
const (
	rankRegular   rank = 0
	rankBackup    rank = 1 << 32 // a backup server's rank is this plus its prio, a 32-bit number
	rankEmergency rank = math.MaxInt64 - 1
	rankUnchecked rank = math.MaxInt64 // the server awaits its first health check
)

// configuredRank is the server's rank once it has been checked.
func (slot *serverSlot) configuredRank() rank {
	if slot.backup == state.BackupOff {
		return rankRegular
	}
	return rankBackup + rank(slot.prio)
}

func (slot *serverSlot) rank() rank {
	if slot.server.isUnchecked() {
		return rankUnchecked
	}
	return slot.configuredRank()
}

// activeRank returns the best rank that has an available server, and so gets new clients. It is usually
// cheap, since the scan ends at the first available server of rankRegular.
func (cfg *serviceConfig) activeRank(now state.Time) rank {
	best := rankUnchecked
	for i := 0; i < len(cfg.slots) && best != rankRegular; i++ {
		slot := &cfg.slots[i]
		if r := slot.rank(); r < best && slot.usable && !cfg.excludes(slot) && !cfg.isUnavailable(slot.server, now) {
			best = r
		}
	}
	if best == rankUnchecked && cfg.hasEmergency(now) {
		return rankEmergency
	}
	return best
}

// excludes reports whether the balancing method never chooses the server, because its weight is 0.
func (cfg *serviceConfig) excludes(slot *serverSlot) bool {
	method := balance.Params{Method: cfg.algorithm, EqualWeights: cfg.equalWeights}
	return method.Excludes(slot.weight)
}

// isInReserve reports whether a server of a better rank than v's is available.
func (cfg *serviceConfig) isInReserve(v *Server, now state.Time) bool {
	if !cfg.usable(v.index) {
		return false
	}
	r := cfg.slots[v.index].rank()
	return r != rankRegular && r > cfg.activeRank(now)
}

// isRelieved reports whether the server is a backup whose clients return to a better server.
func (cfg *serviceConfig) isRelieved(slot *serverSlot, now state.Time) bool {
	return slot.backup == state.BackupOn && slot.configuredRank() > cfg.activeRank(now)
}

// restartIfOutdated starts a new round over the servers after a failed connect, in two cases. Another
// connection of the client has found a server meanwhile, and this selection must not move the client
// away from it. Or the server just tried was the last available one of its rank, so that the servers in
// reserve, which the round has passed over, now get clients.
func (s *Service) restartIfOutdated(cfg *serviceConfig, sel *Selection, client netip.Addr, now state.Time) {
	if sel.tries == 0 || sel.tries == maxTries || sel.stage == exhausted || cfg.Stubborn || !cfg.usable(int(sel.index)) {
		return
	}
	if sel.tries == 1 && cfg.RemembersClients() && !sel.isIdler() && sel.clientSlot != byCookie {
		known := s.affinity.ServerOf(inet.Canonical(client), now)
		if known != int(sel.remembered) && known != int(sel.index) && cfg.usable(known) {
			sel.index, sel.remembered, sel.stage = int16(known), int16(known), chosen
			return
		}
	}
	if cfg.activeRank(now) > cfg.slots[sel.index].rank() &&
		cfg.isUnavailable(cfg.slots[sel.index].server, now) &&
		cfg.serves(now) {
		s.chooseAgain(cfg, sel, client, now)
	}
}

// chooseAgain starts a selection over with a new first choice, if the balancing method finds a server.
func (s *Service) chooseAgain(cfg *serviceConfig, sel *Selection, client netip.Addr, now state.Time) {
	if i := s.pickServer(cfg, cfg.pickParamsOf(sel, inet.Canonical(client)), now, true); i != state.None {
		sel.index = int16(i)
		sel.stage = chosen
		sel.origin = byMethod
	}
}
