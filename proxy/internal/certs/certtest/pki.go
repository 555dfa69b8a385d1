// Package certtest makes certificates, keys and the files that tests of TLS need.
package certtest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"
)

// Cert is a certificate with its key, which may sign others.
type Cert struct {
	t    testing.TB
	X509 *x509.Certificate
	key  crypto.Signer
	by   *Cert // the issuer; nil: self-signed
}

var serial atomic.Int64

// NewAuthority makes a certificate authority.
func NewAuthority(t testing.TB, name string, by *Cert) *Cert {
	return Sign(t, &x509.Certificate{
		Subject:               pkix.Name{CommonName: name},
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}, by)
}

// Issue makes a certificate for a name, for servers and clients.
func (i *Cert) Issue(name string) *Cert {
	return Sign(i.t, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, i)
}

// Sign makes a certificate from the template c, with a new key. by signs it; nil makes it self-signed.
func Sign(t testing.TB, c *x509.Certificate, by *Cert) *Cert {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return SignKey(t, c, key, by)
}

// SignKey is Sign with a given key.
func SignKey(t testing.TB, c *x509.Certificate, key crypto.Signer, by *Cert) *Cert {
	t.Helper()
	c.SerialNumber = big.NewInt(serial.Add(1))
	c.NotBefore = time.Now().Add(-time.Hour)
	if c.NotAfter.IsZero() {
		c.NotAfter = time.Now().Add(time.Hour)
	}
	signer := &Cert{X509: c, key: key}
	if by != nil {
		signer = by
	}
	der, err := x509.CreateCertificate(rand.Reader, c, signer.X509, key.Public(), signer.key)
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &Cert{t: t, X509: parsed, key: key, by: by}
}

// CRL makes a current revocation list in PEM.
func (i *Cert) CRL(number int64, revoked ...*Cert) []byte {
	list := &x509.RevocationList{
		Number:     big.NewInt(number),
		ThisUpdate: time.Now(),
		NextUpdate: time.Now().Add(time.Hour),
	}
	for _, c := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{
			SerialNumber:   c.X509.SerialNumber,
			RevocationTime: time.Now(),
		})
	}
	return i.SignCRL(list)
}

// SignCRL makes a revocation list from the template list, in PEM.
func (i *Cert) SignCRL(list *x509.RevocationList) []byte {
	der, err := x509.CreateRevocationList(rand.Reader, list, i.X509, i.key)
	if err != nil {
		i.t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})
}

// PEM returns the certificate in PEM.
func (i *Cert) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.X509.Raw})
}

// KeyPEM returns the private key in PEM.
func (i *Cert) KeyPEM() []byte {
	der, err := x509.MarshalPKCS8PrivateKey(i.key)
	if err != nil {
		i.t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

// Both returns the certificate followed by its key, in PEM.
func (i *Cert) Both() []byte { return append(i.PEM(), i.KeyPEM()...) }

// Pair returns the certificate and its key in the form that package tls takes.
func (i *Cert) Pair() tls.Certificate {
	return tls.Certificate{Certificate: [][]byte{i.X509.Raw}, PrivateKey: i.key}
}

// Pool returns a pool that trusts only this certificate.
func (i *Cert) Pool() *x509.CertPool {
	p := x509.NewCertPool()
	p.AddCert(i.X509)
	return p
}

// WriteFile writes a file into a directory and returns its path. The file is replaced in one step, and
// its modification time differs from the replaced file's.
func WriteFile(t testing.TB, dir, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path+".new", content, 0o600); err != nil {
		t.Fatal(err)
	}
	if old, err := os.Stat(path); err == nil {
		later := old.ModTime().Add(time.Second)
		if err := os.Chtimes(path+".new", later, later); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
	return path
}

// OCSPResponse makes a response which says that leaf is good until a time; zero: without an end.
func (i *Cert) OCSPResponse(leaf *x509.Certificate, until time.Time) []byte {
	status := ocsp.Response{Status: ocsp.Good, SerialNumber: leaf.SerialNumber, ThisUpdate: leaf.NotBefore, NextUpdate: until}
	der, err := ocsp.CreateResponse(i.X509, i.X509, status, i.key)
	if err != nil {
		i.t.Fatal(err)
	}
	return der
}
