package certs

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"slices"

	"pen/proxy/internal/files"
	"pen/state"
)

// CRLSetback is what a file of revocation lists loses against the current revision.
type CRLSetback struct {
	Older    []string // the CAs of which it has an older list
	Missing  []string // those of which it no longer has any
	Repaired []byte   // the file with the current lists in place of the older ones
}

// HasCRLs reports whether a file has revocation lists.
func HasCRLs(file []byte) bool {
	_, err := parseCRLs("", file)
	return err == nil
}

// CompareCRLs compares a file of the next revision with the file of that name in the current one, or
// with all its lists if the name is new. The result is empty for any other kind of file.
func CompareCRLs(name string, current, next *state.Files) (s CRLSetback) {
	lists, _ := parseCRLs(name, next.Data[name]) // loading it reports the error
	if len(lists) == 0 || bytes.Equal(current.Data[name], next.Data[name]) {
		return s
	}
	var authorities []caCert
	for _, file := range slices.Sorted(maps.Keys(next.Data)) {
		some, _, _ := readAuthorities(files.From(next), state.StoredPrefix+file)
		authorities = append(authorities, some...)
	}
	inForce, _ := parseCRLs(name, current.Data[name])
	isNew := inForce == nil
	if isNew {
		for _, file := range slices.Sorted(maps.Keys(current.Data)) {
			some, _ := parseCRLs(file, current.Data[file])
			inForce = append(inForce, some...)
		}
	}
	had, has := bySigner(inForce, authorities), bySigner(lists, authorities)
	for _, ca := range authorities {
		switch before, after := had[ca.Certificate], has[ca.Certificate]; {
		case before == nil, after == nil && isNew:
		case after == nil:
			s.Missing = append(s.Missing, ca.Subject.String())
		case compareAge(slices.MaxFunc(after, compareAge), slices.MaxFunc(before, compareAge)) < 0:
			s.Older = append(s.Older, ca.Subject.String())
			lists = append(slices.DeleteFunc(lists, func(l *x509.RevocationList) bool { return slices.Contains(after, l) }), before...)
		}
	}
	if s.Repaired = withCRLs(next.Data[name], lists); !isNew && bytes.Equal(s.Repaired, withCRLs(current.Data[name], inForce)) {
		s.Repaired = current.Data[name]
	}
	return s
}

// bySigner groups lists by their CA. Those of an unknown one are under nil.
func bySigner(lists []*x509.RevocationList, authorities []caCert) map[*x509.Certificate][]*x509.RevocationList {
	all := map[*x509.Certificate][]*x509.RevocationList{}
	for _, list := range lists {
		ca, _ := signerOf(list, authorities)
		all[ca] = append(all[ca], list)
	}
	return all
}

// compareAge orders the lists of one CA, the oldest first. Those of easy-rsa have no number, and their time
// has whole seconds.
func compareAge(a, b *x509.RevocationList) int {
	byNumber := 0
	if a.Number != nil && b.Number != nil {
		byNumber = a.Number.Cmp(b.Number)
	}
	return cmp.Or(byNumber, a.ThisUpdate.Compare(b.ThisUpdate), len(a.RevokedCertificateEntries)-len(b.RevokedCertificateEntries))
}

// withCRLs sorts lists, and returns a PEM file that has them instead of its own. It may have CAs too.
func withCRLs(file []byte, lists []*x509.RevocationList) (text []byte) {
	file, _ = cleanPEM("", file)
	for b, rest := pem.Decode(file); b != nil; b, rest = pem.Decode(rest) {
		if b.Type != crlBlock {
			text = append(text, pem.EncodeToMemory(b)...)
		}
	}
	slices.SortFunc(lists, func(a, b *x509.RevocationList) int { return bytes.Compare(a.Raw, b.Raw) })
	for _, list := range lists {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: crlBlock, Bytes: list.Raw})...)
	}
	return text
}
