package state

import "slices"

// IsUnusedDefault reports whether s is the service "default", which always exists, and is unused:
// there are other services, and s has no listener, no servers and no route to it.
func (v *View) IsUnusedDefault(s *Service) bool {
	if len(v.Services) < 2 || s.Name != DefaultService || s.Listen.Text != "" || s.HasServers() {
		return false
	}
	return !slices.ContainsFunc(v.Services, func(entry *Service) bool { return entry.LeadsTo(s.Name) })
}
