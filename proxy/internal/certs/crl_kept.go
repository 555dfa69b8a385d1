package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"weak"

	"pen/proxy/internal/files"
	"pen/state"
)

// A revision keeps the newest revocation lists of each signing key and distribution point in
// Files.CRLs. Every service that checks its clients against an ssl_crl_file enforces these lists too.

// HasCRLs reports whether a file has revocation lists, and none of them is damaged.
func HasCRLs(file []byte) bool {
	_, err := parseCRLs("", file)
	return err == nil
}

// CRLReader returns a function that extracts from a file the revocation lists that a CA of the revision
// has signed. The function finds none in a damaged file, or in a file of another kind.
func CRLReader(revision *state.Files) func(file []byte) state.CRLs {
	authorities := sync.OnceValue(func() (all []caCert) {
		for _, name := range slices.Sorted(maps.Keys(revision.Data)) {
			some, _, _ := readAuthorities(files.From(revision), state.StoredPrefix+name)
			all = append(all, some...)
		}
		return all
	})
	return func(file []byte) state.CRLs {
		if !isDER(file) && !bytes.Contains(file, []byte(crlBlock)) { // avoids decoding every certificate file
			return nil
		}
		// Parse and signature errors are reported by the service that loads the file.
		lists, _ := parseCRLs("", file)
		signed, _ := bySeries(lists, authorities())
		found := state.CRLs{}
		for id, s := range signed {
			crl := state.CRL{Signer: s.ca.Raw}
			for _, list := range s.lists {
				crl.Lists = append(crl.Lists, list.Raw...)
			}
			found[id] = crl
		}
		return found
	}
}

// parseKept parses the signer and the revocation lists of crl. The zero CRL has no lists.
func parseKept(crl state.CRL) (s signedLists) {
	s.ca, _ = x509.ParseCertificate(crl.Signer)
	if s.ca != nil {
		s.lists, _ = parseCRLs("", crl.Lists)
	}
	return s
}

// VersionOf returns the version of the newest revocation list in crl.
func VersionOf(crl state.CRL) CRLVersion { return parseKept(crl).version() }

// SwapCRL converts the contents of a valid CRL file to PEM, with the lists of newer in place of the
// lists of old. Other PEM blocks in the file, such as CA certificates, are kept.
func SwapCRL(file []byte, old, newer state.CRL) (text []byte) {
	lists, _ := splitCRLs("", file)
	added, _ := splitCRLs("", newer.Lists)
	file, _ = cleanPEM("", file)
	for b, rest := pem.Decode(file); b != nil; b, rest = pem.Decode(rest) {
		if b.Type != crlBlock {
			text = append(text, pem.EncodeToMemory(b)...)
		}
	}
	lists = append(slices.DeleteFunc(lists, func(der []byte) bool { return bytes.Contains(old.Lists, der) }), added...)
	slices.SortFunc(lists, bytes.Compare)
	for _, der := range lists {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: crlBlock, Bytes: der})...)
	}
	return text
}

// lastKept lets the services of a revision share one result of keptLists.
var lastKept atomic.Pointer[keptOfRevision]

type keptOfRevision struct {
	revision weak.Pointer[state.Files]
	lists    []*revokedByCA
}

// keptLists returns the revocation lists that a revision keeps. revision may be nil.
func keptLists(revision *state.Files) []*revokedByCA {
	if revision == nil {
		return nil
	}
	kept := &keptOfRevision{revision: weak.Make(revision)}
	if last := lastKept.Load(); last != nil && last.revision == kept.revision {
		return last.lists
	}
	for id, crl := range revision.CRLs {
		if s := parseKept(crl); s.ca != nil {
			kept.lists = append(kept.lists, s.revoked(id))
		}
	}
	lastKept.Store(kept)
	return kept.lists
}
