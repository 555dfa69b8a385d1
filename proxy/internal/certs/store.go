// Package certs manages a service's TLS: certificate files and their reloading, certificates by
// server name (SNI), CAs for client certificates, ciphers and session ticket keys. It opens no
// connection.
package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"pen/proxy/internal/files"
	"pen/state"
)

// Store has the certificates of a service, and reads them again when their files have changed.
type Store struct {
	Config *tls.Config // for handshakes; it finds the certificate for each client

	service string
	log     *slog.Logger
	set     state.TLS
	fsys    files.Source
	keys    *Tickets

	main        *certList // the certificates of ssl_certificate; nil in a store from NewRejecting
	certsByName cache
	reads       blockingCalls // the handshakes that are reading certificate files
	trust       clientTrust
	issued      atomic.Pointer[issuedNames] // the certificates from ACME; nil: none
	former      map[string]*tls.Certificate // the previous store's certificates, which may serve until ACME has issued new ones
}

// ErrNoCertificate fails a handshake for which the service has no certificate, or cannot load it.
var ErrNoCertificate = errors.New("no certificate")

// New reads the files that the settings name. If the files of a certificate in ssl_certificate are
// missing or access is denied, it uses what the store previous has read from them. previous may be nil.
// A route's target without a certificate gets a store that has only its CAs and revocation lists.
func New(log *slog.Logger, sv *state.Service, keys *Tickets, previous *Store) (*Store, error) {
	t := NewRejecting(log, sv, keys)
	if !sv.TLS.Enabled() && !sv.TLS.HasOwnCAs() {
		return nil, errors.New("ssl_certificate is not set")
	}
	if dir := sv.TLS.SNIPath; dir != "" {
		if err := isDirectory(t.fsys, dir); err != nil {
			return nil, fmt.Errorf("ssl_sni_path: %w", err)
		}
	}
	main, err := newCertList(t, previous)
	if err != nil {
		return nil, err
	}
	t.main = main
	if sv.TLS.ACME != "" {
		t.former = formerCertificates(previous)
	}
	t.RefreshTrust()
	if err := t.checkRevocations(previous); err != nil {
		return nil, err
	}
	return t, nil
}

// NewRejecting returns a store that fails every handshake: a service configured for TLS does not
// fall back to plain text.
func NewRejecting(log *slog.Logger, sv *state.Service, keys *Tickets) *Store {
	t := &Store{service: sv.Name, log: log, set: sv.TLS, fsys: files.From(sv.Files), keys: keys}
	t.reads = make(blockingCalls, maxBlocked)
	t.Config = t.baseConfig() // versions and ciphers decide which certificate suits a client
	t.Config.GetConfigForClient = t.configForClient
	return t
}

// Settings returns the TLS settings for which the store was made.
func (t *Store) Settings() state.TLS { return t.set }

// Serves reports whether the store was loaded with exactly these settings and stored files.
func (t *Store) Serves(settings *state.TLS, stored *state.Files) bool {
	return t.main != nil && t.set == *settings && t.fsys == files.From(stored)
}

// loadedCert is a certificate ready for use.
type loadedCert struct {
	config *tls.Config
	stamps []files.Stamp
	leaf   []byte            // the leaf certificate in DER; nil: no ssl_certificate, only client CAs
	trust  [sha256.Size]byte // the digest of the CAs for client certificates
	scope  Digest            // identifies the session tickets that are valid with it

	stapleExpiry time.Time // when the OCSP response expires; zero: never
}

// listed returns the certificates of ssl_certificate as they were read last, or nil. t may be nil.
func (t *Store) listed() *certIndex {
	if t == nil || t.main == nil {
		return nil
	}
	return t.main.index.Load()
}

// Check returns an error if this machine cannot serve TLS with a service's settings, for example because
// a file is unreadable or the key does not match. As in New, previous supplies the certificates whose
// files are missing or inaccessible, and may be nil.
func Check(sv *state.Service, previous *Store) error {
	_, err := New(slog.New(slog.DiscardHandler), sv, &Tickets{}, previous)
	return err
}

func isDirectory(fsys files.Source, name string) error {
	info, err := fsys.Stat(name)
	switch {
	case err != nil:
		return files.Error(name, err)
	case !info.IsDir():
		return fmt.Errorf("read %s: %w", name, errors.New("is not a directory"))
	}
	return nil
}
