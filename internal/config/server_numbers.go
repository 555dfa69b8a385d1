package config

import (
	"fmt"
	"maps"
	"slices"

	"pen/state"
)

// A `server` line with a new name, and a `discover` line without slots, get numbers that nothing else
// uses. A file is planned for an empty state, so a reload then corrects them with state.KeepNumbers.

// writtenNumbers returns the server numbers that the statements give explicitly, by service.
func writtenNumbers(statements []Statement) map[string]state.UsedNumbers {
	all := map[string]state.UsedNumbers{}
	add := func(service string, first, last int) {
		if all[service] == nil {
			all[service] = state.UsedNumbers{}
		}
		all[service].Add(first, last)
	}
	for i := range statements {
		switch s := &statements[i]; {
		case len(s.Args) == 0:
		case s.Keyword.Name == "server" && !isName(s.Args[0].Text):
			add(s.Service, s.Args[0].Int, s.Args[0].Int)
		case s.Keyword.Name == "discover" && s.hasKey("slots"):
			d, _ := s.discovery() // it was checked
			add(s.Service, d.First, d.Last)
		}
	}
	return all
}

// numbering returns a service's draft, prepared for assigning server numbers. The numbers in the file
// stay reserved even if a command has removed their server; otherwise a reload would mistake a new
// server for the removed one.
func (p *planDraft) numbering(name string) *serviceDraft {
	d := p.service(name)
	if d.used == nil {
		if p.written == nil {
			p.written = writtenNumbers(p.statements)
			p.seed, _ = p.view.SeedSettings() // a reload reports the error
		}
		d.seed = &state.Service{}
		if p.seed != nil {
			d.seed = ServiceOrEmpty(p.seed, name)
		}
		d.used = state.NumbersOf(d.before, d.seed)
		maps.Copy(d.used, p.written[name])
		d.assigned.Servers = map[int]bool{}
	}
	return d
}

// assignSlot returns the slot for a server that is added by name. If the file has a server of that
// name, it gets that server's slot again, provided that the slot is empty.
func (p *planDraft) assignSlot(service, name string) (int, error) {
	d := p.numbering(service)
	slot := d.before.Numbers.Slot(d.seed.FindServer(name))
	if there := d.before.Server(slot); slot == state.None || (there != nil && *there != (state.Server{})) {
		slot = d.takeNumber()
	}
	if slot >= state.MaxServers {
		return 0, rejectedWith("", fmt.Errorf("server %s: all %d numbers of the service are in use", name, state.MaxServers))
	}
	d.assigned.Servers[slot] = true
	return slot, nil
}

// takeNumber reserves the lowest unused server number.
func (s *serviceDraft) takeNumber() int {
	for s.used[s.unused] {
		s.unused++
	}
	s.used.Add(s.unused, s.unused)
	return s.unused
}

// assignRange returns the server slots for a discovery: its present range, or else the range that the
// file gave it, or else a new range.
func (p *planDraft) assignRange(service, name string) (first, last int) {
	d := p.numbering(service)
	if !slices.Contains(d.assigned.Discoveries, name) {
		d.assigned.Discoveries = append(d.assigned.Discoveries, name)
	}
	for _, s := range []*state.Service{d.before, d.seed} {
		if old, ok := s.Discoveries[name]; ok {
			return old.First, old.Last
		}
	}
	return d.used.TakeRange(state.DiscoverySlots)
}

// isSurplus reports whether s is a `server` or `discover` line of a service that has run out of server
// numbers. Such lines are skipped: the line that ran out already has an error, and planning the later
// ones would take quadratic time.
func (p *planDraft) isSurplus(s *Statement) bool {
	d := p.services[s.Service]
	return d != nil && d.used[state.MaxServers] && (s.Keyword.Name == "server" || s.Keyword.Name == "discover")
}

// assigned returns the lines whose numbers were assigned, by service.
func (p *planDraft) assigned() map[string]state.Assigned {
	all := map[string]state.Assigned{}
	for name, d := range p.services {
		all[name] = d.assigned
	}
	return all
}
