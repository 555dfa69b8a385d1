package certs

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pen/internal/base/plaintext"
	"pen/proxy/internal/files"
	"pen/state"
)

// Limits on the files that are read and on the certificates in them.
const (
	maxPEM         = 4 << 20 // the size limit of a PEM file, in bytes
	maxOCSP        = 64 << 10
	maxAuthorities = 1000 // the most CA certificates, files in a CA directory, or lists in a CRL file
	maxChain       = 8
)

// sources are the files of one certificate: chain, key, CAs and OCSP response.
type sources struct {
	fsys             files.Source
	certificate, key string
	caFile, caPath   string
	ocsp             string // the file of the OCSP response, which need not exist
	optionalOCSP     bool   // a missing OCSP file causes no warning
	found            bool   // the certificate was found in a directory of ssl_certificate

	// fallback is the previously loaded certificate and key, or nil. It is used if the files are now
	// missing or access is denied, and after any error if the certificate was found in a directory.
	fallback *tls.Certificate

	// named says that these are the files of a server name in ssl_sni_path. If the name has no CA file
	// of its own, defaultCAFile and defaultCAPath apply.
	named                        bool
	defaultCAFile, defaultCAPath string
}

// namedSources returns the files of a server name in ssl_sni_path.
func namedSources(fsys files.Source, settings *state.TLS, name string) sources {
	base := filepath.Join(settings.SNIPath, name)
	return sources{
		fsys:          fsys,
		certificate:   base + ".crt",
		key:           base + ".key",
		caFile:        base + ".ca",
		ocsp:          base + ".ocsp",
		named:         true,
		optionalOCSP:  true,
		defaultCAFile: settings.CAFile,
		defaultCAPath: settings.CAPath,
	}
}

// bundle is the parsed content of sources.
type bundle struct {
	certificate  tls.Certificate
	authorities  *x509.CertPool // the CAs for client certificates
	trust        [sha256.Size]byte
	fromFallback bool    // the certificate's files could not be loaded, so sources.fallback is in use
	warnings     []error // problems that do not keep the certificate from being served
	faults       []error // unreadable blocks in the certificate and key files
	caFaults     []error // unreadable blocks in the CA files
}

// files returns the names of all files of the certificate, including the files in its CA directories.
func (src *sources) files() (all []string) {
	for _, name := range append([]string{src.certificate, src.caFile, src.defaultCAFile, src.ocsp}, src.keyFiles()...) {
		if name != "" {
			all = append(all, name)
		}
	}
	for _, dir := range []string{src.caPath, src.defaultCAPath} {
		if dir == "" {
			continue
		}
		all = append(all, dir)
		entries, _ := src.fsys.ReadDir(dir)
		for _, e := range entries[:min(len(entries), maxAuthorities)] {
			all = append(all, filepath.Join(dir, e.Name()))
		}
	}
	return all
}

// keyFiles returns where the key may be, apart from the certificate's own file.
func (src *sources) keyFiles() []string {
	if src.key != "" || src.certificate == "" {
		return []string{src.key}
	}
	names := []string{
		src.certificate + ".key",
		strings.TrimSuffix(src.certificate, filepath.Ext(src.certificate)) + ".key",
	}
	if dir, name := splitName(src.certificate); name == certbotChain {
		names = append(names, dir+certbotKey)
	}
	return names
}

// splitName is like filepath.Split, but treats state.StoredPrefix as a part of the directory.
func splitName(file string) (dir, name string) {
	_, name = filepath.Split(strings.TrimPrefix(file, state.StoredPrefix))
	return strings.TrimSuffix(file, name), name
}

// The names of certbot's files.
const certbotChain, certbotLeaf, certbotKey = "fullchain.pem", "cert.pem", "privkey.pem"

// keyFile returns the file with the key, given the content of the certificate's file.
func (src *sources) keyFile(cert []byte) string {
	if !hasKey(cert) {
		for _, name := range src.keyFiles() {
			if _, err := src.fsys.Stat(name); err == nil {
				return name
			}
		}
	}
	return cmp.Or(src.key, src.certificate)
}

// stamps returns the current stamps of the files; a change calls for a reload.
func (src *sources) stamps() []files.Stamp { return files.Stamps(src.files()...) }

// load reads and parses the files.
func (src *sources) load() (*bundle, error) {
	b := &bundle{}
	if src.certificate == "" {
		authorities, faults, err := src.authorities()
		b.caFaults = faults
		b.setClientCAs(authorities)
		return b, err
	}
	pair, faults, err := src.pair()
	// src.fallback replaces missing and inaccessible files. Other errors are returned, so that the new
	// settings are refused. But newCertList would just leave out a bad file that it found in a directory,
	// and its site would lose its certificate. So for such a file src.fallback applies after any error.
	if err != nil &&
		src.fallback != nil &&
		(src.found || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)) {
		b.warnings = append(b.warnings, fmt.Errorf("%w: the previous version stays in use", err))
		pair = *src.fallback
		err = nil
		b.fromFallback = true
	}
	if err != nil {
		return nil, err
	}
	b.certificate = pair
	if end := b.certificate.Leaf.NotAfter; time.Now().After(end) {
		b.warnings = append(b.warnings, fmt.Errorf("certificate %s: expired on %s", src.certificate, end.Format(time.DateTime)))
	}
	authorities, caFaults, err := src.authorities()
	if err != nil {
		return nil, err
	}
	b.faults = faults
	b.caFaults = caFaults
	b.setClientCAs(authorities)
	b.completeChain(authorities)
	src.staple(b)
	return b, nil
}

// pair reads the certificate and its key.
func (src *sources) pair() (pair tls.Certificate, faults []error, err error) {
	certFile, err := src.fsys.Read(src.certificate, maxPEM)
	if err != nil {
		return pair, nil, err
	}
	keyFile, from := certFile, src.keyFile(certFile)
	if from != src.certificate {
		if keyFile, err = src.fsys.Read(from, maxPEM); err != nil {
			return pair, nil, err
		}
	}
	if p := findParsed(certFile); p != nil && bytes.Equal(p.keyFile, keyFile) {
		return p.pair, nil, nil
	}
	if pair, faults, err = src.parsePair(certFile, keyFile, from); err == nil && len(faults) == 0 {
		pair = rememberParsed(certFile, keyFile, pair)
	}
	return pair, faults, err
}

// parsePair parses a certificate and its key from the contents of their files. from is the name of the
// key's file.
func (src *sources) parsePair(certFile, keyFile []byte, from string) (pair tls.Certificate, faults []error, err error) {
	cert, faults := cleanPEM(src.certificate, certFile)
	key := cert
	if from != src.certificate {
		var more []error
		key, more = cleanPEM(from, keyFile)
		faults = append(faults, more...)
	}
	if err = checkPEM(src.certificate, cert, from, key); err == nil {
		if pair, err = tls.X509KeyPair(cert, key); err != nil {
			err = fmt.Errorf("certificate %s with key %s: %w", src.certificate, from, wrongKeyReason(cert, key, err))
		}
	}
	if err != nil && len(faults) > 0 {
		err = errors.Join(faults...) // the unreadable blocks are the cause
	}
	if err != nil {
		return pair, nil, err
	}
	for i, der := range pair.Certificate {
		if _, err := x509.ParseCertificate(der); err != nil {
			faults = append(faults, fmt.Errorf("certificate %s: number %d of the chain: %w", src.certificate, i+1, err))
		}
	}
	return pair, faults, nil
}

// wrongKeyReason returns a clearer error than err if the key matches a later certificate of the
// file.
func wrongKeyReason(cert, key []byte, err error) error {
	number := 0
	for b, rest := pem.Decode(cert); b != nil; b, rest = pem.Decode(rest) {
		if b.Type != "CERTIFICATE" {
			continue
		}
		number++
		if _, other := tls.X509KeyPair(pem.EncodeToMemory(b), key); other == nil && number > 1 {
			return fmt.Errorf("the key belongs to certificate %d of the file: the server's own has to be the first, then the one that it was signed with, and so on", number)
		}
	}
	return err
}

// checkPEM detects common mistakes in PEM files and explains them better than the library.
func checkPEM(certFile string, cert []byte, keyFile string, key []byte) error {
	if countPEM(cert, "CERTIFICATE") == 0 {
		return fmt.Errorf("certificate %s: %w", certFile, missingCertReason(cert))
	}
	if countPEM(key, "ENCRYPTED PRIVATE KEY") > 0 || bytes.Contains(key, []byte("Proc-Type: 4,ENCRYPTED")) {
		return fmt.Errorf("key %s: is encrypted, and pen cannot prompt for a password; store it without one", keyFile)
	}
	if countPEM(key, "PRIVATE KEY")+countPEM(key, "RSA PRIVATE KEY")+countPEM(key, "EC PRIVATE KEY") == 0 {
		return fmt.Errorf("key %s: has no PEM block PRIVATE KEY", keyFile)
	}
	return nil
}

// missingCertReason says why there is no certificate in a file.
func missingCertReason(text []byte) error {
	if bytes.HasPrefix(text, []byte{0x30, 0x82}) {
		return fmt.Errorf("%w: it is DER; `openssl x509 -inform der` makes PEM of a certificate, `openssl pkcs12` of a store with its key", errNoCertificates)
	}
	return errNoCertificates
}

func hasKey(b []byte) bool { return strings.Contains(plaintext.Of(b), "PRIVATE KEY-----") }

func countPEM(b []byte, kind string) int { return bytes.Count(b, []byte("-----BEGIN "+kind+"-----")) }

// completeChain appends missing intermediate certificates from authorities, without the root.
func (b *bundle) completeChain(authorities []caCert) {
	if len(authorities) == 0 {
		return
	}
	last, err := x509.ParseCertificate(b.certificate.Certificate[len(b.certificate.Certificate)-1])
	for err == nil && len(b.certificate.Certificate) < maxChain && !bytes.Equal(last.RawIssuer, last.RawSubject) {
		i := slices.IndexFunc(authorities, func(a caCert) bool {
			return bytes.Equal(a.RawSubject, last.RawIssuer) && last.CheckSignatureFrom(a.Certificate) == nil
		})
		if i < 0 || bytes.Equal(authorities[i].RawIssuer, authorities[i].RawSubject) {
			return
		}
		last = authorities[i].Certificate
		b.certificate.Certificate = append(b.certificate.Certificate, last.Raw)
	}
}
