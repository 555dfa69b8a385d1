package certs

import (
	"crypto/tls"
	"maps"
	"slices"
	"time"
)

// EarliestExpiry returns the earliest expiry of the default certificate, of those loaded for server
// names, and of those issued by ACME. It is zero if none is loaded.
func (t *Store) EarliestExpiry() (first time.Time) {
	if t == nil || t.main == nil {
		return first
	}
	include := func(c *tls.Certificate) {
		if c != nil && c.Leaf != nil && (first.IsZero() || c.Leaf.NotAfter.Before(first)) {
			first = c.Leaf.NotAfter
		}
	}
	for _, w := range append([]*watchedCert{t.main}, slices.Collect(maps.Values(t.certsByName.all()))...) {
		if l := w.loaded.Load(); l != nil && !w.removed.Load() {
			include(&l.config.Certificates[0])
		}
	}
	if issued := t.issued.Load(); issued != nil {
		for _, n := range issued.byName {
			include(n.cert)
		}
	}
	return first
}
