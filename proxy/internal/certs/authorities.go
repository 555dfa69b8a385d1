package certs

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"pen/proxy/internal/files"
)

// caCert is a CA certificate with its trust settings.
type caCert struct {
	*x509.Certificate
	trust trustSettings
}

// parseAuthority parses a PEM block. In OpenSSL's own format, TRUSTED CERTIFICATE, optional trust
// settings follow the certificate.
func parseAuthority(b *pem.Block) (a caCert, err error) {
	if b.Type != "TRUSTED CERTIFICATE" {
		a.Certificate, err = x509.ParseCertificate(b.Bytes)
		return a, err
	}
	var certificate asn1.RawValue
	rest, err := asn1.Unmarshal(b.Bytes, &certificate)
	if err != nil {
		return a, err
	}
	a.Certificate, err = x509.ParseCertificate(certificate.FullBytes)
	if err != nil || len(rest) == 0 {
		return a, err
	}
	if rest, err = asn1.Unmarshal(rest, &a.trust); err == nil && len(rest) > 0 {
		err = errors.New("trailing data after its trust settings")
	}
	return a, err
}

// trustSettings is the beginning of OpenSSL's X509_CERT_AUX: what a certificate is trusted for, and what
// it is rejected for. The later fields, such as an alias, are ignored.
type trustSettings struct {
	Trust  []asn1.ObjectIdentifier `asn1:"optional,omitempty"`
	Reject []asn1.ObjectIdentifier `asn1:"optional,omitempty,tag:0"`
}

// Extended key usages.
var (
	serverAuth = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}
	clientAuth = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}
	anyUse     = asn1.ObjectIdentifier{2, 5, 29, 37, 0}
)

// allows reports whether the CA is trusted for a use, by OpenSSL's rules: Reject takes precedence,
// and a Trust list excludes every use that it does not name.
func (s *trustSettings) allows(use asn1.ObjectIdentifier) bool {
	covers := func(named asn1.ObjectIdentifier) bool { return named.Equal(use) || named.Equal(anyUse) }
	return !slices.ContainsFunc(s.Reject, covers) && (s.Trust == nil || slices.ContainsFunc(s.Trust, covers))
}

// authorities reads the CA certificates for verifying clients. It is an error if a configured file
// or directory has none.
func (src *sources) authorities() (all []caCert, faults []error, err error) {
	file, dir := src.caFile, src.caPath
	if src.named {
		if _, err := src.fsys.Stat(file); errors.Is(err, fs.ErrNotExist) {
			file, dir = src.defaultCAFile, src.defaultCAPath
		}
	}
	if file != "" {
		if all, faults, err = readAuthorities(src.fsys, file); err != nil {
			return nil, nil, err
		}
	}
	if dir != "" {
		some, more, err := readDirectory(src.fsys, dir)
		if err != nil {
			return nil, nil, err
		}
		all, faults = append(all, some...), append(faults, more...)
	}
	if len(all) > maxAuthorities {
		return nil, nil, fmt.Errorf("%d CA certificates, the limit is %d", len(all), maxAuthorities)
	}
	return all, faults, nil
}

// readDirectory reads the CA certificates from the files of a directory. It skips files without any.
func readDirectory(fsys files.Source, dir string) (all []caCert, faults []error, err error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, nil, files.Error(dir, err)
	}
	if len(entries) > maxAuthorities {
		return nil, nil, fmt.Errorf("read %s: has %d files, the limit is %d", dir, len(entries), maxAuthorities)
	}
	for _, e := range entries {
		name := filepath.Join(dir, e.Name())
		if info, err := fsys.Stat(name); err != nil || !info.Mode().IsRegular() {
			continue
		}
		some, more, err := readAuthorities(fsys, name)
		if err != nil && !errors.Is(err, errNoCertificates) {
			return nil, nil, err
		}
		all, faults = append(all, some...), append(faults, more...)
	}
	switch {
	case len(all) > 0:
		return all, faults, nil
	case len(faults) > 0:
		return nil, nil, errors.Join(faults...)
	}
	return nil, nil, fmt.Errorf("read %s: no file in it has a certificate", dir)
}

var errNoCertificates = errors.New("has no PEM block CERTIFICATE")

// readAuthorities reads a CA file. It may return faults together with an error.
func readAuthorities(fsys files.Source, name string) (all []caCert, faults []error, err error) {
	text, faults, err := readPEM(fsys, name)
	if err != nil {
		return nil, nil, err
	}
	for b, rest := pem.Decode(text); b != nil; b, rest = pem.Decode(rest) {
		if b.Type != "CERTIFICATE" && b.Type != "TRUSTED CERTIFICATE" {
			continue
		}
		a, err := parseAuthority(b)
		if err != nil {
			return nil, faults, fmt.Errorf("authority %s: certificate %d: %w", name, len(all)+1, err)
		}
		all = append(all, a)
	}
	switch {
	case len(all) > 0:
		return all, faults, nil
	case len(faults) > 0:
		return nil, faults, &unreadableFile{errors.Join(faults...)}
	}
	return nil, nil, fmt.Errorf("authority %s: %w", name, missingCertReason(text))
}

// unreadableFile is the error for a CA file that yields no certificate because its PEM blocks are
// damaged.
type unreadableFile struct{ error }

func (*unreadableFile) Is(target error) bool { return target == errNoCertificates }

// setClientCAs sets the CAs for verifying clients. If none of them is trusted for client
// authentication, every client certificate is rejected.
func (b *bundle) setClientCAs(authorities []caCert) {
	b.authorities = x509.NewCertPool() // package tls would take nil for the system's CAs
	if len(authorities) == 0 {
		return
	}
	h := sha256.New()
	for _, a := range authorities {
		if !a.trust.allows(clientAuth) {
			continue
		}
		b.authorities.AddCert(a.Certificate)
		h.Write(a.Raw)
	}
	h.Sum(b.trust[:0])
}
