package backend

import (
	"net/netip"

	"pen/proxy/internal/balance"
	"pen/state"
)

// A client needs a substitute if its own server is unavailable to it, or if a connect has failed. The
// balancing method chooses the substitute, because the next slot would inherit all clients of a server.
// Only `hash compat` takes the next slot, as the original pen does.
//
// The decision is made just before an attempt, and not in Select. So it sees what the selection has been
// through, and a client that `retries` or an unconfirmed mark lets try its own server keeps that server.

// chooseSubstitute makes the balancing method's choice the next candidate, if the selection needs a
// substitute. If the method finds no other server, the selection goes on from its present slot. If
// commit is false it is a dry run, as in pickServer.
func (s *Service) chooseSubstitute(cfg *serviceConfig, sel *Selection, client netip.Addr, now state.Time, filter hangFilter, commit bool) {
	if cfg.Stubborn || sel.isIdler() || !cfg.needsSubstitute(sel, client, now, filter) {
		return
	}
	q := cfg.pickParamsOf(sel, client)
	if q.Method == balance.Compat {
		return
	}
	if i := s.pickServerExcept(cfg, q, int(sel.index), now, commit); i != state.None {
		sel.index = int16(i)
		sel.stage = substituted
	}
}

// needsSubstitute reports whether server sel.index has failed the client, or is the client's own and
// not eligible. A server that is only full needs no substitute.
func (cfg *serviceConfig) needsSubstitute(sel *Selection, client netip.Addr, now state.Time, filter hangFilter) bool {
	i := int(sel.index)
	switch {
	case sel.stage == chosen:
		return sel.origin == byMemory && cfg.usable(i) && !cfg.isEligible(&cfg.slots[i], sel, client, now, filter)
	case sel.stage != scanning && sel.stage != tryingMarked:
		return false
	case int(sel.tries) >= min(len(cfg.slots), maxTries):
		// Marks may expire as fast as connects fail. The pass over the slots ends all the same.
		return false
	}
	// Only a mark keeps the method from returning to a server that has failed earlier in this selection.
	// Without marks, as with `blacklist 0`, it chooses once, and the pass over the slots does the rest.
	return sel.tries == 1 || !cfg.usable(i) || cfg.isUnavailable(cfg.slots[i].server, now)
}
