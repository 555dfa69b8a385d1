package proxy

import (
	"bytes"
	"maps"
	"slices"
	"sync/atomic"

	"pen/state"
)

// edition stands for the settings between two changes of who may reach which server. It holds none of
// them, so a connection can keep it for months.
type edition struct {
	replaced atomic.Bool
}

// isOutdated reports whether a later edition is in force. It is false for nil.
func (e *edition) isOutdated() bool { return e != nil && e.replaced.Load() }

// publishEdition notes the listeners that c closes, and begins a new edition if c calls for one.
func (e *engine) publishEdition(c *change) {
	old := e.edition.Load()
	for _, ln := range c.listeners {
		if c.used != nil && c.used[ln] == nil {
			ln.lastEdition.Store(old)
		}
	}
	if c.ofAccess {
		old.replaced.Store(true)
		e.edition.Store(new(edition))
	}
}

// changesAccess reports whether the same client could reach other servers under sv than under old, once
// it has arrived at the service. The results of health checks and lookups do not count, and neither does
// where the service listens.
func changesAccess(old, sv *state.Service) bool {
	settings := sv.Settings
	settings.Listen = old.Listen
	settings.FurtherPorts = old.FurtherPorts
	return settings != old.Settings ||
		!sameData(old.Files, sv.Files) ||
		!maps.Equal(old.Routes, sv.Routes) ||
		!slices.Equal(old.Diverts, sv.Diverts) ||
		!slices.Equal(old.Headers, sv.Headers) ||
		!slices.Equal(old.Restrictions, sv.Restrictions) ||
		!maps.Equal(old.Discoveries, sv.Discoveries) ||
		!sameServerLines(old, sv)
}

// sameData reports whether two revisions store the same users, keys, certificates and other data. Either
// may be nil.
func sameData(a, b *state.Files) bool {
	return a == b || (a != nil && b != nil && maps.EqualFunc(a.Data, b.Data, bytes.Equal))
}

// sameServerLines reports whether the operator has written the same hosts and ports for the servers of a
// and b.
func sameServerLines(a, b *state.Service) bool {
	type line struct {
		host string
		port uint16
	}
	lineOf := func(sv *state.Service, slot int) line {
		if _, isDiscovered := sv.Targets[slot]; isDiscovered || sv.Server(slot) == nil {
			return line{}
		}
		return line{sv.Server(slot).Host, sv.Server(slot).Port}
	}
	for slot := state.Abuse; slot < max(len(a.Servers), len(b.Servers)); slot++ {
		if lineOf(a, slot) != lineOf(b, slot) {
			return false
		}
	}
	return true
}
