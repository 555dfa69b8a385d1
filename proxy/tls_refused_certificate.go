package proxy

import (
	"crypto/tls"
	"errors"
	"net/netip"
	"time"

	"pen/internal/base/textfmt"
)

// Bounds of the log about refused certificates, which any client can provoke and fill.
const (
	refusedCertificateLogEvery = 10 * time.Second
	maxCertificateText         = 200 // bytes
)

// logRefusedCertificate logs, rate-limited, why a client's certificate is invalid, if that is what the
// handshake's error says. The client gets only an alert, so the operator has no other way to find out.
func (f *frontend) logRefusedCertificate(client netip.Addr, err error) {
	invalid, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok || len(invalid.UnverifiedCertificates) == 0 || !f.clientCertLog.Allow(time.Now(), refusedCertificateLogEvery) {
		return
	}
	leaf := invalid.UnverifiedCertificates[0]
	f.log.Warn("client certificate refused", "service", f.name, "client", client,
		"subject", textfmt.Truncate(leaf.Subject.CommonName, maxCertificateText),
		"issuer", textfmt.Truncate(leaf.Issuer.CommonName, maxCertificateText),
		"err", textfmt.Truncate(invalid.Err.Error(), maxCertificateText))
}
