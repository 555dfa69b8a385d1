package proxy

import (
	"net/netip"
	"time"

	"pen/proxy/internal/certs"
)

// refusedCertificateLogEvery bounds the log about refused certificates, which any client can provoke.
const refusedCertificateLogEvery = 10 * time.Second

// logRefusedCertificate logs, rate-limited, why a client's certificate is invalid, if that is what err says.
// The client gets only an alert, so the operator has no other way to find out. err may be nil.
func (f *frontend) logRefusedCertificate(client netip.Addr, err error) {
	invalid := certs.AsInvalid(err)
	if invalid == nil || !f.clientCertLog.Allow(time.Now(), refusedCertificateLogEvery) {
		return
	}
	f.log.Warn("client certificate refused", "service", f.name, "client", client,
		"subject", invalid.Subject, "issuer", invalid.Issuer, "err", invalid.Reason)
}
