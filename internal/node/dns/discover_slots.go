package dns

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"pen/state"
)

// missesToLeave is the number of consecutive DNS answers that must lack a target before it loses its
// server slot. Some name servers list only a part of the targets in each answer; discover_keep is for
// name servers that list a small part. A target that has failed leaves at the first miss, since its
// address may soon have another owner.
const missesToLeave = 3

// miss is how often in a row, and since when, a target has not been listed.
type miss struct {
	count int
	since state.Time
}

// answer is what DNS lists for a discovery.
type answer struct {
	targets map[netip.AddrPort]state.Target // with address, port, weight and priority
	// failed are the hosts of SRV records whose own lookup has failed. Their targets stay.
	failed map[string]bool
	err    error // why targets may be missing, or nil

	hasFailed func() map[int]bool     // see failedIn
	isRefused func(state.Target) bool // see config.AddressRules
}

func endpoint(t state.Target) netip.AddrPort { return netip.AddrPortFrom(t.IP, t.Port) }

// slotPlan is what one answer changes in the slots of a discovery.
type slotPlan struct {
	changes  map[int]state.Target    // by slot
	misses   map[netip.AddrPort]miss // of the targets that have a slot and are not listed
	unplaced int                     // targets for which there is no slot
}

// planSlots assigns the targets of an answer to the slots of d. misses is from the previous plan.
func planSlots(s *state.Service, d state.Discovery, a answer, misses map[netip.AddrPort]miss, now state.Time) slotPlan {
	p := slotPlan{changes: map[int]state.Target{}, misses: map[netip.AddrPort]miss{}}
	arrivals := maps.Clone(a.targets)
	var vacant, missing []state.Target
	for slot := d.First; slot <= d.Last; slot++ {
		t := s.Targets[slot]
		listed, isListed := arrivals[endpoint(t)]
		t.Discovery = d.Name
		t.Slot = slot
		missed := miss{misses[endpoint(t)].count + 1, cmp.Or(misses[endpoint(t)].since, now)}
		switch {
		case isListed: // it keeps its slot, or returns to it
			delete(arrivals, endpoint(t))
			listed.Discovery = d.Name
			listed.Slot = slot
			listed.Since = t.Since
			if listed != t {
				p.put(listed, t, now)
			}
		case !s.Discovered(slot):
			vacant = append(vacant, t)
		case a.isRefused(t):
			vacant = append(vacant, p.remove(t, now))
		case a.failed[t.Host]:
		case len(a.targets) == 0 && !a.hasFailed()[slot]: // a mistake in DNS must not remove all servers
		case missed.count < missesToLeave && !a.hasFailed()[slot],
			now.Time().Sub(missed.since.Time()) < time.Duration(s.DiscoverKeep)*time.Second:
			p.misses[endpoint(t)] = missed
			missing = append(missing, t)
		default:
			vacant = append(vacant, p.remove(t, now))
		}
	}
	slices.SortStableFunc(vacant, func(a, b state.Target) int { return cmp.Compare(a.Since, b.Since) })
	if len(arrivals) == len(a.targets) { // all were replaced at once: the new ones do not wait for room
		vacant = append(vacant, missing...)
	}
	queue := slices.SortedFunc(maps.Values(arrivals), func(a, b state.Target) int {
		return cmp.Or(cmp.Compare(a.Prio, b.Prio), endpoint(a).Compare(endpoint(b)))
	})
	for i := range min(len(queue), len(vacant)) {
		delete(p.misses, endpoint(vacant[i]))
		p.put(queue[i], vacant[i], now)
	}
	p.unplaced = max(len(queue)-len(vacant), 0)
	return p
}

// remove plans that t leaves its slot, and returns what then remains there.
func (p *slotPlan) remove(t state.Target, now state.Time) state.Target {
	t.Gone = true
	p.put(t, t, now)
	return p.changes[t.Slot]
}

// put plans to replace before with t. The change must not look older than what it replaces, which a
// former leader may have dated by a clock that was slightly ahead.
func (p *slotPlan) put(t, before state.Target, now state.Time) {
	t.Discovery, t.Slot, t.Since = before.Discovery, before.Slot, max(now, before.Since)
	p.changes[t.Slot] = t
}
