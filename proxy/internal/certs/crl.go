package certs

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"time"
)

// ErrRevoked fails the handshake of a client that is in a revocation list.
var ErrRevoked = errors.New("the client's certificate is revoked")

// Revocations are the verified lists of ssl_crl_file. They are immutable. nil revokes nobody.
type Revocations struct {
	lists      []*revokedByCA
	revokedCAs []*x509.Certificate // of the trusted ones, at which a client's chain may end

	// Err says why the file could not be read again. The lists are then those that it had before.
	Err error
}

// revokedByCA is the sum of one CA's lists.
type revokedByCA struct {
	ca         *x509.Certificate
	serials    map[string]struct{}
	nextUpdate time.Time // the latest; zero: none is promised
}

// newRevocations parses and verifies the contents of a file.
func newRevocations(name string, data []byte, authorities []caCert) (*Revocations, error) {
	lists, err := parseCRLs(name, data)
	if err != nil {
		return nil, err
	}
	r, byCA := &Revocations{}, map[*x509.Certificate]*revokedByCA{}
	for _, list := range lists {
		ca, err := signerOf(list, authorities)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		sum := byCA[ca]
		if sum == nil {
			sum = &revokedByCA{ca: ca, serials: make(map[string]struct{}, len(list.RevokedCertificateEntries))}
			byCA[ca], r.lists = sum, append(r.lists, sum)
		}
		if list.NextUpdate.After(sum.nextUpdate) {
			sum.nextUpdate = list.NextUpdate
		}
		for _, e := range list.RevokedCertificateEntries {
			sum.serials[e.SerialNumber.Text(16)] = struct{}{}
		}
	}
	for known := -1; known < len(r.revokedCAs); { // each round finds those that the last round's have issued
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
	return r != nil && slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return slices.ContainsFunc(chain, r.has) })
}

func (r *Revocations) has(c *x509.Certificate) bool {
	issuedBy := func(ca *x509.Certificate) bool { // two CAs may have one name
		return bytes.Equal(c.RawIssuer, ca.RawSubject) && ca.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
	}
	serial := c.SerialNumber.Text(16)
	for _, list := range r.lists {
		if _, listed := list.serials[serial]; listed && issuedBy(list.ca) {
			return true
		}
	}
	return slices.ContainsFunc(r.revokedCAs, issuedBy)
}

// Outdated returns an error for each CA whose next list is overdue.
func (r *Revocations) Outdated(now time.Time) (all []error) {
	if r == nil {
		return nil
	}
	for _, list := range r.lists {
		if due := list.nextUpdate; !due.IsZero() && now.After(due) {
			all = append(all, fmt.Errorf("the revocation list of %q is outdated since %s", list.ca.Subject.String(), due.Format(time.DateOnly)))
		}
	}
	return all
}

// isUnread reports whether the system has refused a read. That can end without a new stamp, as by chown.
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

// loadRevocations reads ssl_crl_file. After an error the lists in force stay. named are the CAs of
// ssl_sni_path.
func (t *Store) loadRevocations(named []caCert) {
	r, err := t.readRevocations(named)
	switch old := t.Revocations(); {
	case err == nil:
	case old == nil:
		r = &Revocations{Err: crlError{err}} // see checkRevocations
	case old.Err != nil && old.Err.Error() == err.Error():
		return
	default:
		t.log.Warn("a changed revocation list is no good: the one before stays in force", "service", t.service, "err", err)
		r = &Revocations{old.lists, old.revokedCAs, crlError{err}}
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
	return newRevocations(t.set.CRLFile, data, append(common, named...))
}

// crlError marks an error as one of ssl_crl_file.
type crlError struct{ error }

func (e crlError) Unwrap() error { return e.error }

// checkRevocations returns why a new store has no lists. If their file is only out of reach, as after
// dropping privileges, it takes those of previous instead, which may be nil.
func (t *Store) checkRevocations(previous *Store) error {
	r, old := t.Revocations(), previous.Revocations()
	if r == nil {
		return nil
	}
	if old == nil || previous.set.CRLFile != t.set.CRLFile || !errors.Is(r.Err, fs.ErrPermission) && !errors.Is(r.Err, fs.ErrNotExist) {
		return r.Err
	}
	t.trust.revocations.Store(&Revocations{old.lists, old.revokedCAs, r.Err})
	return nil
}
