package certs

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"slices"
	"time"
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
	for _, c := range t.fromFiles() {
		include(c)
	}
	if issued := t.issued.Load(); issued != nil {
		for _, n := range issued.byName {
			include(n.cert)
		}
	}
	return first
}

// FileExpiries returns the names in the certificates that are loaded from files, each with the
// earliest expiry among its certificates. A certificate without a name has the empty one.
func (t *Store) FileExpiries() map[string]time.Time {
	all := map[string]time.Time{}
	for _, c := range t.fromFiles() {
		names := namesOf(c.Leaf)
		if names == nil {
			names = []string{""}
		}
		for _, name := range names {
			if end, ok := all[name]; !ok || c.Leaf.NotAfter.Before(end) {
				all[name] = c.Leaf.NotAfter
			}
		}
	}
	return all
}

// fromFiles returns the loaded certificates of ssl_certificate and ssl_sni_path. t may be nil.
func (t *Store) fromFiles() (all []*tls.Certificate) {
	if t.listed() == nil {
		return nil
	}
	for _, w := range slices.AppendSeq(slices.Clip(t.listed().all), maps.Values(t.certsByName.all())) {
		if w.loaded.Load() != nil && !w.removed.Load() && w.pair().Leaf != nil {
			all = append(all, w.pair())
		}
	}
	return all
}
