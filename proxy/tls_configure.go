package proxy

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"pen/proxy/internal/certs"
	"pen/proxy/internal/files"
	"pen/state"
)

// certsKey identifies the service and the TLS settings that certificates were loaded for.
type certsKey struct {
	service string
	set     state.TLS
	stored  *state.Files
}

func certsKeyOf(sv *state.Service) certsKey { return certsKey{sv.Name, sv.TLS, sv.Files} }

// CheckTLS returns why this machine cannot serve TLS with a service's settings, such as an
// unreadable file or a key that does not match the certificate. It returns nil for a service with neither a
// certificate nor CAs for its clients.
func CheckTLS(sv *state.Service) error {
	if !sv.TLS.Enabled() && !sv.TLS.HasOwnCAs() {
		return nil
	}
	return certs.Check(sv, nil)
}

// CanKeepTLS reports whether a running TLS service can apply these settings with the certificate
// that it has loaded, if the files can no longer be read.
func (p *Proxy) CanKeepTLS(sv *state.Service) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.certsFor(certsKeyOf(sv)) != nil {
		return true
	}
	return certs.Check(sv, p.currentCerts(sv)) == nil
}

// AllCertificateFiles returns the files that a service's ssl_certificate and ssl_sni_path stand for.
func AllCertificateFiles(sv *state.Service) []string {
	return append(certs.Files(sv), certs.NamedFiles(sv)...)
}

// HasNamedCAs reports whether a service's ssl_sni_path has a file NAME.ca.
func HasNamedCAs(sv *state.Service) bool {
	return len(certs.NamedCAFiles(files.From(sv.Files), sv.TLS.SNIPath)) > 0
}

// ReadLeaf returns the first certificate in a file. stored, the files of a revision, may be nil.
func ReadLeaf(stored *state.Files, file string) (*x509.Certificate, error) {
	return certs.ReadLeaf(files.From(stored), file)
}

// UnusableCertificates returns the files of ssl_certificate that cannot be loaded, with the reason. It
// omits files that may only be out of reach, as after dropping privileges or in a chroot.
func UnusableCertificates(sv *state.Service) map[string]error { return certs.Unusable(sv) }

// CertificateAndKeyFiles returns the files of ssl_certificate and the keys beside them, but not ssl_key.
func CertificateAndKeyFiles(sv *state.Service) []string {
	return append(certs.Files(sv), certs.KeyFiles(sv)...)
}

// currentCerts returns the certificates that the service has now, or nil. The caller holds mu.
func (p *Proxy) currentCerts(sv *state.Service) *certs.Store {
	if f := p.frontend(sv.Name); f != nil {
		return f.trust.Load()
	}
	return nil
}

// prepareTLS loads the certificates that view needs and that are not loaded yet. The caller holds
// mu.
func (p *Proxy) prepareTLS(view *state.View) (map[certsKey]*certs.Store, error) {
	fresh, behindTLS := map[certsKey]*certs.Store{}, view.BehindTLS()
	for _, sv := range view.Services {
		id := certsKeyOf(sv)
		if !needsStore(sv, behindTLS[sv.Name]) || p.certsFor(id) != nil {
			continue
		}
		t, err := certs.New(p.log, sv, &p.ticketRing, p.currentCerts(sv))
		switch {
		case err == nil:
			fresh[id] = t
		case !p.goesOnWithoutTLS(sv):
			return nil, withServiceName(sv, err)
		}
	}
	return fresh, nil
}

// goesOnWithoutTLS reports whether Prepare passes over a service whose TLS files cannot be loaded. A failure
// that the service has already must not refuse other changes. The caller holds mu.
func (p *Proxy) goesOnWithoutTLS(sv *state.Service) bool {
	if p.base == nil {
		return p.opts.StartImpaired || (p.opts.StartWithClosedTargets && !sv.TLS.Enabled())
	}
	f := p.frontend(sv.Name)
	return f != nil && f.tlsFailed && f.settings.Load().TLS == sv.TLS
}

// A closedTargetError says that a route's target admits nobody, since its CAs or revocation lists cannot be
// loaded.
type closedTargetError struct{ error }

func (e closedTargetError) Unwrap() error { return e.error }

// OnlyClosesTargets reports whether an error of Configure is only about the CAs or revocation lists of
// targets, so that all other services work.
func OnlyClosesTargets(err error) bool {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return !slices.ContainsFunc(joined.Unwrap(), func(part error) bool { return !OnlyClosesTargets(part) })
	}
	_, ok := errors.AsType[closedTargetError](err)
	return ok
}

// needsStore reports whether a service has certificates, or verifies the clients of another listener.
func needsStore(sv *state.Service, isBehindTLS bool) bool {
	return sv.TLS.Enabled() || (isBehindTLS && sv.TLS.HasOwnCAs())
}

// withServiceName adds the service's name to an error, unless it is the default service.
func withServiceName(sv *state.Service, err error) error {
	if sv.Name == state.DefaultService {
		return err
	}
	return fmt.Errorf("service %s: %w", sv.Name, err)
}

// certsFor returns the usable certificates already loaded for id, or nil. The caller holds mu.
func (p *Proxy) certsFor(id certsKey) *certs.Store {
	if t := p.preparedCerts[id]; t != nil {
		return t
	}
	if f := p.frontend(id.service); f != nil {
		if t := f.trust.Load(); t != nil && t.Serves(&id.set, id.stored) {
			return t
		}
	}
	return nil
}

// loadTLS returns a service's certificates and CAs; nil unless it needsStore. If they cannot be loaded, a
// service that had TLS keeps its old certificates, and any other service rejects its clients. The
// caller holds mu.
func (p *Proxy) loadTLS(f *frontend, sv *state.Service, issued *Issued, isBehindTLS bool) (t *certs.Store, err error) {
	defer func() { f.tlsFailed = err != nil }()
	if !needsStore(sv, isBehindTLS) {
		return nil, nil
	}
	if t = p.certsFor(certsKeyOf(sv)); t == nil {
		t, err = certs.New(p.log, sv, &p.ticketRing, p.currentCerts(sv))
	}
	if err != nil {
		err = withServiceName(sv, err)
		if !sv.TLS.Enabled() {
			err = closedTargetError{err}
		}
		t = f.trust.Load()
		if t == nil || (sv.TLS.Enabled() && f.tls.Load() == nil) {
			t = certs.NewRejecting(p.log, sv, &p.ticketRing)
		}
	}
	t.SetIssued(issued.Certificates, issued.TLSChallenges)
	return t, err
}

// FirstToExpire returns the one of a service's certificates that expires first; nil if it has none.
func (p *Proxy) FirstToExpire(service string) *x509.Certificate {
	if f := p.frontend(service); f != nil {
		return f.tls.Load().FirstToExpire()
	}
	return nil
}

// FileExpiries returns the host names in the certificates that a service has loaded from files, each
// with the earliest expiry among its certificates.
func (p *Proxy) FileExpiries(service string) map[string]time.Time {
	if f := p.frontend(service); f != nil {
		return f.tls.Load().FileExpiries()
	}
	return nil
}
