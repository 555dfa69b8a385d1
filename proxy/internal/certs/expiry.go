package certs

import (
	"maps"
	"slices"
	"time"
)

// EarliestExpiry returns the earliest expiry of the default certificate and of those loaded for
// server names. It is zero if none is loaded.
func (t *Store) EarliestExpiry() (first time.Time) {
	if t == nil || t.main == nil {
		return first
	}
	for _, w := range append([]*watchedCert{t.main}, slices.Collect(maps.Values(t.certsByName.all()))...) {
		l := w.loaded.Load()
		if l == nil || w.removed.Load() || l.config.Certificates[0].Leaf == nil {
			continue
		}
		if end := l.config.Certificates[0].Leaf.NotAfter; first.IsZero() || end.Before(first) {
			first = end
		}
	}
	return first
}
