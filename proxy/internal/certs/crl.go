package certs

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"syscall"
	"time"
)

// ErrRevoked fails the handshake of a client that is in a revocation list.
var ErrRevoked = errors.New("the client's certificate is revoked")

// Revocations are the verified certificate revocation lists that a service enforces. They are immutable.
// nil revokes nobody.
type Revocations struct {
	lists      []*revokedByCA
	revokedCAs []*x509.Certificate // the trusted CAs that are revoked; a client's chain may end at one
	unlisted   []string            // the trusted CAs for which ssl_crl_file has no revocation list

	// Err says why the file could not be read again. The lists are then from the last successful read.
	Err error
}

// revokedByCA holds the revoked serial numbers from all lists of one series, that is, of one signing key
// and distribution point.
type revokedByCA struct {
	ca         *x509.Certificate
	series     string
	version    CRLVersion
	serials    map[string]time.Time // when each was revoked
	nextUpdate time.Time            // the latest NextUpdate among the revocation lists; zero: none is promised
	inFile     bool                 // the revocation lists come from ssl_crl_file, not from the revision
}

func (s signedLists) revoked(series string) *revokedByCA {
	sum := &revokedByCA{ca: s.ca, series: series, version: s.version()}
	sum.serials = make(map[string]time.Time, sum.version.Entries)
	for _, list := range s.lists {
		if list.NextUpdate.After(sum.nextUpdate) {
			sum.nextUpdate = list.NextUpdate
		}
		for _, e := range list.RevokedCertificateEntries {
			serial := e.SerialNumber.Text(16)
			if known, listed := sum.serials[serial]; !listed || e.RevocationTime.After(known) {
				sum.serials[serial] = e.RevocationTime
			}
		}
	}
	return sum
}

// newRevocations parses and verifies the contents of a CRL file, and adds the lists that the revision
// keeps.
func newRevocations(name string, data []byte, authorities []caCert, kept ...*revokedByCA) (*Revocations, error) {
	lists, err := parseCRLs(name, data)
	if err != nil {
		return nil, err
	}
	signed, err := bySeries(lists, authorities)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	r := &Revocations{}
	for _, id := range slices.Sorted(maps.Keys(signed)) {
		sum := signed[id].revoked(id)
		sum.inFile, r.lists = true, append(r.lists, sum)
	}
	for _, ca := range authorities {
		if !slices.ContainsFunc(r.lists, func(l *revokedByCA) bool { return sameName(&l.ca.Subject, &ca.Subject) }) {
			r.unlisted = append(r.unlisted, ca.Subject.String())
		}
	}
	r.lists = append(r.lists, kept...)
	// Each round finds the CAs that were issued by the revoked CAs of the previous round.
	for known := -1; known < len(r.revokedCAs); {
		known = len(r.revokedCAs)
		for _, ca := range authorities {
			if !slices.Contains(r.revokedCAs, ca.Certificate) && r.has(ca.Certificate) {
				r.revokedCAs = append(r.revokedCAs, ca.Certificate)
			}
		}
	}
	return r, nil
}

// Revokes reports whether a certificate in one of a client's verified chains is revoked.
func (r *Revocations) Revokes(chains [][]*x509.Certificate) bool {
	return r != nil && slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool {
		return slices.ContainsFunc(chain, r.has)
	})
}

// randomSerialBits is the length from which a serial number counts as random, so that two CAs do not
// issue the same number by chance.
const randomSerialBits = 48

// has reports whether a certificate is revoked. A list also covers the other keys of its CA's name,
// since a new key may sign for the old one (RFC 5280, 6.3.3). But a rebuilt CA may count from 1 again.
// So another key's entry for a short serial number does not count for a certificate that is newer than
// the revocation.
func (r *Revocations) has(c *x509.Certificate) bool {
	issuedBy := func(ca *x509.Certificate) bool {
		return bytes.Equal(c.RawIssuer, ca.RawSubject) &&
			ca.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
	}
	serial := c.SerialNumber.Text(16)
	for _, list := range r.lists {
		revoked, listed := list.serials[serial]
		if !listed || !sameName(&c.Issuer, &list.ca.Subject) {
			continue
		}
		mayBeRepeated := c.SerialNumber.BitLen() < randomSerialBits && c.NotBefore.After(revoked)
		if !mayBeRepeated || issuedBy(list.ca) {
			return true
		}
	}
	return slices.ContainsFunc(r.revokedCAs, issuedBy)
}

// Outdated returns an error for each series of revocation lists in ssl_crl_file whose next update is
// overdue.
func (r *Revocations) Outdated(now time.Time) (all []error) {
	if r == nil {
		return nil
	}
	for _, list := range r.lists {
		if due := list.nextUpdate; list.inFile && !due.IsZero() && now.After(due) {
			all = append(all, fmt.Errorf("the revocation list of %q is outdated since %s", list.version.CA, due.Format(time.DateOnly)))
		}
	}
	return all
}

// CRLSummary describes the ssl_crl_file that a service has loaded.
type CRLSummary struct {
	Versions map[string]CRLVersion `json:"versions"` // by signing key and distribution point
	Unlisted []string              `json:"unlisted"` // the sorted names of the trusted CAs without a revocation list
}

// Summary describes the revocation lists that come from ssl_crl_file.
func (r *Revocations) Summary() CRLSummary {
	s := CRLSummary{map[string]CRLVersion{}, slices.Compact(slices.Sorted(slices.Values(r.unlisted)))}
	for _, list := range r.lists {
		if list.inFile {
			s.Versions[list.series] = list.version
		}
	}
	return s
}

// isUnread reports whether the last read of the CRL or CA files failed in a system call. Such a failure
// can end without changing the file's stamp, for example through chown.
func (r *Revocations) isUnread() bool {
	return r != nil && errors.As(r.Err, new(syscall.Errno))
}

// Revocations returns the lists in force, or nil. t may be nil.
func (t *Store) Revocations() *Revocations {
	if t == nil {
		return nil
	}
	return t.trust.revocations.Load()
}

// loadRevocations reads ssl_crl_file. After an error, the previous lists stay in force. The parameter
// named has the CAs of ssl_sni_path.
func (t *Store) loadRevocations(named []caCert) {
	r, err := t.readRevocations(named)
	switch old := t.Revocations(); {
	case err == nil:
	case old == nil:
		r = &Revocations{Err: crlError{err}} // checkRevocations decides whether the store can be used
	case old.Err != nil && old.Err.Error() == err.Error():
		return
	default:
		t.log.Warn("a changed revocation list is no good: the one before stays in force", "service", t.service, "err", err)
		r = &Revocations{old.lists, old.revokedCAs, old.unlisted, crlError{err}}
	}
	t.trust.revocations.Store(r)
}

func (t *Store) readRevocations(named []caCert) (*Revocations, error) {
	common, _, err := t.commonCAs().authorities()
	if err != nil {
		return nil, err
	}
	data, err := t.fsys.Read(t.set.CRLFile, maxCRLFile)
	if err != nil {
		return nil, err
	}
	return newRevocations(t.set.CRLFile, data, append(common, named...), keptLists(t.fsys.Revision())...)
}

// crlError marks an error as concerning ssl_crl_file.
type crlError struct{ error }

func (e crlError) Unwrap() error { return e.error }

// checkRevocations returns the error that has left a new store without revocation lists. If their file
// is only missing or inaccessible, as after dropping privileges, the store takes the lists of previous
// instead, provided that previous has the same ssl_crl_file. previous may be nil.
func (t *Store) checkRevocations(previous *Store) error {
	r, old := t.Revocations(), previous.Revocations()
	if r == nil {
		return nil
	}
	if old == nil ||
		previous.set.CRLFile != t.set.CRLFile ||
		(!errors.Is(r.Err, fs.ErrPermission) && !errors.Is(r.Err, fs.ErrNotExist)) {
		return r.Err
	}
	t.trust.revocations.Store(&Revocations{old.lists, old.revokedCAs, old.unlisted, r.Err})
	return nil
}
