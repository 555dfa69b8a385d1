package certs

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"slices"
)

// FirstToExpire looks at those of ssl_certificate, those loaded for server names, and those issued by
// ACME. It returns nil if none is loaded.
func (t *Store) FirstToExpire() (first *x509.Certificate) {
	if t == nil || t.main == nil {
		return first
	}
	include := func(c *tls.Certificate) {
		if c != nil && c.Leaf != nil && (first == nil || c.Leaf.NotAfter.Before(first.NotAfter)) {
			first = c.Leaf
		}
	}
	for _, w := range slices.AppendSeq(slices.Clip(t.listed().all), maps.Values(t.certsByName.all())) {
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
