package proxy

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
)

func TestACertificateWithOnlyACommonNameIsExplained(t *testing.T) {
	for want, c := range map[string]*x509.Certificate{
		"certificate has no subject alternative name": {Subject: pkix.Name{CommonName: "localhost"}},
		"certificate is not for localhost":            {DNSNames: []string{"other"}},
	} {
		if got := explainHandshake(x509.HostnameError{Certificate: c, Host: "localhost"}); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
