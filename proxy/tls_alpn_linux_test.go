package proxy

import (
	"crypto/tls"
	"strings"
	"testing"

	"pen/state"
)

func TestHTTP2IsAvoidedWithCBCCiphers(t *testing.T) {
	const cbc, gcm = "ECDHE-ECDSA-AES128-SHA", "ECDHE-ECDSA-AES128-GCM-SHA256"
	s := newSafeWeb(t, site(t, "own"))
	for _, c := range []struct {
		ciphers       string
		version       uint16
		suites        []uint16
		offered, want string
	}{
		{cbc, tls.VersionTLS12, nil, "h2 http/1.1", "http/1.1"},
		{cbc + ":ECDHE-RSA-AES128-GCM-SHA256", tls.VersionTLS12, nil, "h2 http/1.1", "http/1.1"}, // the key is ECDSA
		{"", tls.VersionTLS12, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}, "h2 http/1.1", "http/1.1"},
		{cbc, tls.VersionTLS12, nil, "h2", "h2"},
		{cbc, tls.VersionTLS13, nil, "h2 http/1.1", "h2"},
		{cbc + ":" + gcm, tls.VersionTLS12, nil, "h2 http/1.1", "h2"},
		{"", tls.VersionTLS12, nil, "h2 http/1.1", "h2"},
	} {
		s.text(state.OptTLSCiphers, c.ciphers)
		cfg := s.client()
		cfg.MaxVersion, cfg.CipherSuites, cfg.NextProtos = c.version, c.suites, strings.Fields(c.offered)
		conn := s.connect(cfg)
		if got := conn.ConnectionState().NegotiatedProtocol; got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
		conn.Close()
	}
}
