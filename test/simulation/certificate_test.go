package simulation

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"time"

	"pen/state"
)

// This file has the certificate files of the site `tls`.

const year = 365 * 24 * time.Hour

func (m *machine) certificatePath() string { return filepath.Join(m.site.dir, m.name+".pem") }

// ownFiles lets the path in the shared settings lead to this machine's copy.
func (m *machine) ownFiles(v *state.View) *state.View {
	i := slices.IndexFunc(v.Services, func(s *state.Service) bool { return s.TLS.Certificate != "" })
	if i < 0 {
		return v
	}
	view, service := *v, *v.Services[i]
	service.TLS.Certificate = m.certificatePath()
	view.Services = slices.Clone(v.Services)
	view.Services[i] = &service
	return &view
}

func writeCertificate(path string, validFor time.Duration) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	leaf := &x509.Certificate{DNSNames: []string{"shop.test"}, NotBefore: time.Now().Add(-year), NotAfter: time.Now().Add(validFor)}
	der, err := x509.CreateCertificate(rand.Reader, leaf, leaf, key.Public(), key)
	must(err)
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	must(err)
	text := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}))
	must(os.WriteFile(path+".new", text, 0o600))
	must(os.Rename(path+".new", path))
}

func (m *machine) hasValidFile() bool { return !m.badCertificate }

func (m *machine) startedWithoutCertificate() bool {
	return m.runs() && !m.lostCertificateAt.IsZero() && !m.lostCertificateAt.After(m.started)
}

// expireCertificate leaves pen the time to load the file while it is valid.
func expireCertificate(m *machine) {
	m.badCertificate = true
	writeCertificate(m.certificatePath(), 4*time.Second)
}

// loseCertificate matters from the next start on.
func loseCertificate(m *machine) {
	m.badCertificate, m.lostCertificateAt = true, time.Now()
	must(os.Remove(m.certificatePath()))
}

func renewCertificate(m *machine) {
	m.badCertificate, m.lostCertificateAt = false, time.Time{}
	writeCertificate(m.certificatePath(), year)
}

// wrongCertificate demands a valid certificate if the holder or a possible successor has one.
func (s *site) wrongCertificate() string {
	for _, m := range s.entries(virtual[0]) {
		if s.is("tls") && m.isSound() && (m.hasValidFile() || m.hasSuccessor()) && !s.hasCertificate(m) {
			return m.name + " serves without a valid certificate"
		}
	}
	return ""
}
