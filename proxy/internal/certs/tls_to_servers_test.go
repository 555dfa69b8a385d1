package certs

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"testing"

	"pen/proxy/internal/certs/certtest"
	"pen/proxy/internal/files"
	"pen/state"
)

func TestOnlyInsecureOffersOldCiphersToServers(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	cert := certtest.SignKey(t, &x509.Certificate{DNSNames: []string{"localhost"}}, key, nil)
	caFile := certtest.WriteFile(t, t.TempDir(), "ca.pem", cert.PEM())
	for _, c := range []struct {
		suite            uint16
		insecure, verify bool
	}{
		{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, true, true},
		{tls.TLS_RSA_WITH_AES_256_GCM_SHA384, true, false},
		{tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256, true, false},
		{tls.TLS_ECDHE_RSA_WITH_RC4_128_SHA, false, false},
	} {
		s := &server{t: t, Store: &Store{Config: &tls.Config{
			Certificates: []tls.Certificate{cert.Pair()},
			MaxVersion:   tls.VersionTLS12,
			CipherSuites: []uint16{c.suite},
		}}}
		for set, want := range map[state.ServerTLS]bool{
			{Mode: state.ServerTLSInsecure}:               c.insecure,
			{Mode: state.ServerTLSVerify, CAFile: caFile}: c.verify,
		} {
			client, err := NewClient(files.Source{}, set)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.try(client.Config("localhost", "", nil)); (err == nil) != want {
				t.Errorf("%s, mode %v: got %v, want success: %t", tls.CipherSuiteName(c.suite), set.Mode, err, want)
			}
		}
	}
}
