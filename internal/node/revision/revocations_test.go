package revision

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"

	"pen/state"
)

func TestAServiceThatLosesItsRevocationsIsReported(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	ca := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}
	der, err := x509.CreateCertificate(rand.Reader, ca, ca, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	files := &state.Files{Data: map[string][]byte{"ca": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})}}
	for n := range int64(4) {
		list := &x509.RevocationList{Number: big.NewInt(n)}
		if files.Data[list.Number.String()], err = x509.CreateRevocationList(rand.Reader, list, ca, key); err != nil {
			t.Fatal(err)
		}
	}
	with := func(file string) *state.Service {
		s := &state.Service{Name: "a", Files: files}
		s.TLS.Client, s.TLS.CRLFile = state.ClientCertificateRequest, file
		return s
	}
	for next, want := range map[string]string{"": "without ssl_crl_file", state.StoredPrefix + "1": "lacks the revocation list", state.StoredPrefix + "3": ""} {
		got := strings.Join(lostRevocations(with(state.StoredPrefix+"2"), with(next)), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: got %q, want %q", next, got, want)
		}
	}
}
