package rig

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
	"testing"
	"time"
)

// Authority is a CA for client certificates, with random serial numbers.
type Authority struct {
	Next int64 // the next serial number; 0: they are random

	t    testing.TB
	cert *x509.Certificate
	key  ed25519.PrivateKey
}

// NewAuthority returns a root with that name and a new key.
func NewAuthority(t testing.TB, name string) *Authority {
	a := &Authority{t: t}
	own := a.sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	})
	a.cert = own.Leaf
	return a
}

func (a *Authority) sign(c *x509.Certificate) tls.Certificate {
	public, private, _ := ed25519.GenerateKey(nil)
	if a.key == nil {
		a.key = private
	}
	if a.Next > 0 {
		c.SerialNumber = big.NewInt(a.Next)
		a.Next++
	}
	c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, c, cmp.Or(a.cert, c), public, a.key)
	if err == nil {
		c, err = x509.ParseCertificate(der)
	}
	if err != nil {
		a.t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: c}
}

// PEM returns the CA's certificate.
func (a *Authority) PEM() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw}))
}

// Client returns the configuration of a new client, which accepts any server.
func (a *Authority) Client() *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{a.sign(&x509.Certificate{})}, InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}
}

// CRL returns a list in PEM that revokes results of Client. point is its distribution point, or empty.
func (a *Authority) CRL(point string, number int, revoked ...*tls.Config) string {
	list := &x509.RevocationList{Number: big.NewInt(int64(number)), ThisUpdate: time.Now(), NextUpdate: a.cert.NotAfter}
	for _, c := range revoked {
		entry := x509.RevocationListEntry{SerialNumber: c.Certificates[0].Leaf.SerialNumber, RevocationTime: time.Now()}
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
	}
	if point != "" {
		var issuing struct { // RFC 5280, 5.2.5
			Point struct {
				FullName []asn1.RawValue `asn1:"tag:0"`
			} `asn1:"tag:0"`
		}
		issuing.Point.FullName = []asn1.RawValue{{Class: asn1.ClassContextSpecific, Tag: 6, Bytes: []byte("http://ca.test/" + point)}}
		value, _ := asn1.Marshal(issuing)
		list.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 28}, Critical: true, Value: value}}
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, a.cert, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
}
