package certs

import (
	"bytes"
	"crypto/x509"
	"slices"

	"pen/state"
)

// CRL numbers and dates can order two lists wrongly: a CA that was restored from a backup repeats its
// numbers, and a CA with a wrong clock dates a list ahead. So if replacing a list would lose a
// revocation, both lists are kept, unless number and date agree on which is the newer.

// Outdates reports whether newer has a later version than older, and supersedes all its lists. Both
// are results of CRLReader for one series. The zero CRL is the oldest.
func Outdates(newer, older state.CRL) bool {
	if older.Lists == nil || newer.Lists == nil {
		return newer.Lists != nil
	}
	if bytes.Equal(older.Lists, newer.Lists) {
		return false
	}
	a, b := parseKept(older), parseKept(newer)
	return a.version().Before(b.version()) && len(notSuperseded(a.lists, b.lists)) == 0
}

// Suffices reports whether a makes b unnecessary: for each revocation list of b, a has a list that
// supersedes it or contains all its entries.
func Suffices(a, b state.CRL) bool {
	lists := parseKept(a).lists
	return !slices.ContainsFunc(notSuperseded(parseKept(b).lists, lists), func(other *x509.RevocationList) bool {
		return !slices.ContainsFunc(lists, func(l *x509.RevocationList) bool { return hasAllEntries(l, other) })
	})
}

// Merge returns the newer of two results of CRLReader for one series, together with the lists of the
// older result that the newer cannot replace. Either may be the zero CRL.
func Merge(a, b state.CRL) state.CRL {
	switch {
	case b.Lists == nil || bytes.Equal(a.Lists, b.Lists):
		return a
	case a.Lists == nil:
		return b
	}
	newer, older := parseKept(a), parseKept(b)
	if newer.version().Before(older.version()) {
		a, newer, older = b, older, newer
	}
	rest := notSuperseded(older.lists, newer.lists)
	merged := state.CRL{Signer: a.Signer}
	for _, list := range slices.Concat(notSuperseded(newer.lists, rest), rest) {
		if !bytes.Contains(merged.Lists, list.Raw) {
			merged.Lists = append(merged.Lists, list.Raw...)
		}
	}
	return merged
}

// notSuperseded returns the lists that none of the others supersedes.
func notSuperseded(lists, others []*x509.RevocationList) []*x509.RevocationList {
	return slices.DeleteFunc(slices.Clone(lists), func(list *x509.RevocationList) bool {
		return slices.ContainsFunc(others, func(other *x509.RevocationList) bool { return supersedes(other, list) })
	})
}

// supersedes reports whether a has a later version than b, and either has all of b's entries, or has a
// higher CRL number and no earlier date. A date alone may be wrong.
func supersedes(a, b *x509.RevocationList) bool {
	if !versionOfList(b).Before(versionOfList(a)) {
		return false
	}
	return (a.Number != nil && b.Number != nil && a.Number.Cmp(b.Number) > 0 && !a.ThisUpdate.Before(b.ThisUpdate)) ||
		hasAllEntries(a, b)
}

func hasAllEntries(a, b *x509.RevocationList) bool {
	has := make(map[string]bool, len(a.RevokedCertificateEntries))
	for _, e := range a.RevokedCertificateEntries {
		has[e.SerialNumber.String()] = true
	}
	return !slices.ContainsFunc(b.RevokedCertificateEntries, func(e x509.RevocationListEntry) bool {
		return !has[e.SerialNumber.String()]
	})
}
