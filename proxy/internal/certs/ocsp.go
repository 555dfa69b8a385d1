package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"golang.org/x/crypto/ocsp"

	"pen/proxy/internal/files"
)

// Clients refuse a site whose stapled response is for another certificate or has expired, while they
// accept one without a response. So such a response is left out.

// staple attaches the OCSP response to b's certificate. Without a usable response the certificate is
// still served. A missing file causes no warning if optionalOCSP is set.
func (src *sources) staple(b *bundle) {
	if src.ocsp == "" {
		return
	}
	response, err := readOCSP(src.fsys, src.ocsp, &b.certificate)
	if err != nil && (!src.optionalOCSP || !errors.Is(err, fs.ErrNotExist)) {
		b.warnings = append(b.warnings, err)
	}
	b.certificate.OCSPStaple = response
}

// keepStaple gives b the OCSP response of old if b has no usable response and its certificate is the
// same.
func (src *sources) keepStaple(b *bundle, old *loadedCert) {
	if b.certificate.OCSPStaple == nil && src.ocsp != "" && bytes.Equal(b.certificate.Certificate[0], old.leaf) {
		b.certificate.OCSPStaple = old.config.Certificates[0].OCSPStaple
	}
}

// readOCSP reads an OCSP response, if it is a current one for c.
func readOCSP(fsys files.Source, name string, c *tls.Certificate) ([]byte, error) {
	der, err := fsys.Read(name, maxOCSP)
	if err != nil {
		return nil, err
	}
	if err := checkOCSP(der, c); err != nil {
		return nil, fmt.Errorf("OCSP response %s: is not stapled: %w", name, err)
	}
	return der, nil
}

// checkOCSP returns an error unless der is a response for c that has not expired. The client verifies
// who has signed it.
func checkOCSP(der []byte, c *tls.Certificate) error {
	response, err := ocsp.ParseResponseForCert(der, c.Leaf, nil)
	switch {
	case errors.As(err, new(asn1.StructuralError)), errors.As(err, new(asn1.SyntaxError)):
		return errors.New("it is not a DER-encoded OCSP response")
	case err != nil:
		return err
	case !namesIssuer(response, c):
		return errors.New("it is for a certificate of another CA")
	case hasPassed(response.NextUpdate):
		return fmt.Errorf("it expired on %s", response.NextUpdate.Format(time.DateTime))
	}
	return nil
}

// namesIssuer reports whether a response has the hash of the name of c's issuer, and that of its key if
// the chain contains the issuer (RFC 6960, 4.1.1). Package ocsp compares only the serial number, which
// two CAs may both have used, and does not return these hashes.
func namesIssuer(response *ocsp.Response, c *tls.Certificate) bool {
	hasHashOf := func(b []byte) bool {
		h := response.IssuerHash.New()
		h.Write(b)
		return bytes.Contains(response.TBSResponseData, h.Sum(nil))
	}
	key := issuerKey(c)
	return hasHashOf(c.Leaf.RawIssuer) && (key == nil || hasHashOf(key))
}

// issuerKey returns the public key of c's issuer as OCSP hashes it, or nil if the chain lacks the issuer.
func issuerKey(c *tls.Certificate) []byte {
	for _, der := range c.Certificate[1:] {
		ca, err := x509.ParseCertificate(der)
		if err != nil || c.Leaf.CheckSignatureFrom(ca) != nil {
			continue
		}
		var info struct {
			Algorithm asn1.RawValue
			Key       asn1.BitString
		}
		if _, err := asn1.Unmarshal(ca.RawSubjectPublicKeyInfo, &info); err == nil {
			return info.Key.RightAlign()
		}
	}
	return nil
}

// stapleExpiry returns when the response that is stapled to c expires; zero if it does not, or if there
// is none.
func stapleExpiry(c *tls.Certificate) time.Time {
	response, err := ocsp.ParseResponseForCert(c.OCSPStaple, c.Leaf, nil)
	if err != nil {
		return time.Time{}
	}
	return response.NextUpdate
}

// hasPassed reports whether an expiry is in the past. The zero time stands for none.
func hasPassed(expiry time.Time) bool { return !expiry.IsZero() && time.Now().After(expiry) }

// dropStaple removes the OCSP response from the configuration of one connection, which shares its
// certificates with those of other connections.
func dropStaple(own *tls.Config) {
	bare := own.Certificates[0]
	bare.OCSPStaple = nil
	own.Certificates = []tls.Certificate{bare}
}
