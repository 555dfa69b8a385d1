package certs

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"pen/proxy/internal/files"
	"pen/state"
)

// Digest identifies a set of CAs by their contents.
type Digest = [sha256.Size]byte

// clientTrust tracks changes to the CA files and revocation lists of a store that verifies clients.
type clientTrust struct {
	revocations atomic.Pointer[Revocations] // nil: there is no ssl_crl_file, or clients are not verified
	// named is the digest of the CA files in ssl_sni_path, which handshakes load only on demand.
	named atomic.Pointer[Digest]

	mu     sync.Mutex // held while the CA and CRL files are checked for changes; guards stamps
	stamps []files.Stamp
}

// VerifiesClients reports whether clients are asked for certificates. t may be nil.
func (t *Store) VerifiesClients() bool {
	return t != nil && t.main != nil && t.set.Client != state.ClientCertificateOff
}

// ClientCAs returns a digest of the CAs by which clients are verified now. It reads no file. t may be
// nil.
func (t *Store) ClientCAs() Digest {
	if !t.VerifiesClients() {
		return Digest{}
	}
	all := [][]byte{t.trust.named.Load()[:]}
	for _, w := range t.listed().all {
		all = append(all, w.loaded.Load().trust[:])
	}
	return digestOf(all)
}

// digestOf hashes a set of byte strings, ignoring their order and any repetitions.
func digestOf(all [][]byte) Digest {
	slices.SortFunc(all, bytes.Compare)
	return sha256.Sum256(bytes.Join(slices.CompactFunc(all, bytes.Equal), nil))
}

// RefreshTrust reads the CAs for clients and their revocation lists again if a file has changed.
// It also retries the lists if a system call failed when they were last loaded. t may be nil.
func (t *Store) RefreshTrust() {
	if !t.VerifiesClients() {
		return
	}
	t.trust.mu.Lock()
	defer t.trust.mu.Unlock()
	named := NamedCAFiles(t.fsys, t.set.SNIPath)
	stamps, first := files.Stamps(slices.Concat(t.commonCAs().files(), named, []string{t.set.CRLFile})...),
		t.trust.named.Load() == nil
	same := files.Same(stamps, t.trust.stamps)
	if same && !t.Revocations().isUnread() {
		return
	}
	if !first && !same {
		// The certificates are reloaded before the new digest is published, so that a client that
		// reconnects is verified against the new CAs.
		t.logNotReloaded(errors.Join(t.Reload()...))
	}
	var all [][]byte
	var cas []caCert
	for _, name := range named {
		var b bundle
		authorities, _, _ := readAuthorities(t.fsys, name) // a handshake for that name reports the error
		b.setClientCAs(authorities)
		all, cas = append(all, fmt.Appendf(nil, "%q %x", filepath.Base(name), b.trust)), append(cas, authorities...)
	}
	if t.set.CRLFile != "" {
		t.loadRevocations(cas)
	}
	t.trust.stamps = stamps
	t.trust.named.Store(new(digestOf(all)))
}

// commonCAs returns the files of ssl_ca_file and ssl_ca_path.
func (t *Store) commonCAs() *sources {
	return &sources{fsys: t.fsys, caFile: t.set.CAFile, caPath: t.set.CAPath}
}

// NamedCAFiles returns the CA files in the directory of ssl_sni_path, which may be unset.
func NamedCAFiles(fsys files.Source, dir string) (names []string) {
	if dir == "" {
		return nil
	}
	entries, _ := fsys.ReadDir(dir) // Inspect reports the error
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".ca" {
			names = append(names, filepath.Join(dir, e.Name()))
		}
	}
	return names
}
