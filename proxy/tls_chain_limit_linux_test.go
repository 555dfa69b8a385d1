package proxy

import (
	"crypto/tls"
	"fmt"
	"slices"
	"testing"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// chainBelow returns n intermediate CAs, each issued by the next one, and the last by root.
func chainBelow(t *testing.T, root *certtest.Cert, n int) (cas []*certtest.Cert) {
	issuer := root
	for i := range n {
		issuer = certtest.NewAuthority(t, fmt.Sprint("level ", i), issuer)
		cas = slices.Insert(cas, 0, issuer)
	}
	return cas
}

// showing returns the configuration of a client that has a certificate from cas[0], and sends cas with it.
func showing(name string, cas []*certtest.Cert) *tls.Config {
	cfg := visitorConfig(name, cas[0].Issue("ann"), "http/1.1")
	for _, ca := range cas {
		cfg.Certificates[0].Certificate = append(cfg.Certificates[0].Certificate, ca.X509.Raw)
	}
	return cfg
}

func TestAHandshakeChecksOnlyAFewSignatures(t *testing.T) {
	s := newNamedSite(t, state.ClientCertificateRequest)
	s.visitWith(showing(adminName, chainBelow(t, s.staff, 8))).want(t, adminName, "admin CN=ann")
	s.visitWith(showing(adminName, chainBelow(t, s.staff, 9))).want(t, adminName, noHandshake)
	s.demand("", state.ClientCertificateRequest, s.staff)
	s.visitWith(showing(wwwName, chainBelow(t, s.staff, 8))).want(t, wwwName, "www CN=ann")
	s.visitWith(showing(wwwName, chainBelow(t, s.staff, 9))).want(t, wwwName, noHandshake)
}

func TestATargetChecksOnlyAFewSignatures(t *testing.T) {
	for length, want := range map[int]string{8: "admin CN=ann", 9: "403"} {
		s := newNamedSite(t, state.ClientCertificateRequired)
		cas := chainBelow(t, s.staff, length)
		s.demand("", state.ClientCertificateRequired, cas[0])
		s.visitWith(showing(adminName, cas)).want(t, adminName, want)
	}
}

func TestALimitedChainIsResumedAndRevoked(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		s := newNamedSite(t, state.ClientCertificateRequired)
		s.revoke("admin", 1)
		cas := chainBelow(t, s.staff, 2)
		cfg := showing(adminName, slices.Concat(cas, slices.Repeat([]*certtest.Cert{s.root}, 20)))
		cfg.ClientSessionCache = &anyNameCache{}
		cfg.MaxVersion = version
		for _, resumes := range []bool{false, true} {
			v := s.visitWith(cfg)
			v.want(t, adminName, "admin CN=ann")
			if got := v.ConnectionState().DidResume; got != resumes {
				t.Errorf("%s: resumed %t, want %t", tls.VersionName(version), got, resumes)
			}
		}
		s.revoke("admin", 2, cas[1])
		s.reloadFiles()
		s.visitWith(cfg).want(t, adminName, noHandshake)
		cfg.ClientSessionCache = nil
		s.visitWith(cfg).want(t, adminName, noHandshake)
	}
}
