package proxy

import (
	"crypto/tls"
	"fmt"
	"time"

	"pen/proxy/internal/certs"
	"pen/state"
)

// certsKey is what certificates were read for.
type certsKey struct {
	service string
	set     state.TLS
}

func certsKeyOf(sv *state.Service) certsKey { return certsKey{sv.Name, sv.TLS} }

// CheckTLS tells what keeps this machine from talking TLS as a service's settings
// ask: a file that does not read, a key of another certificate. Nil if they ask
// for no TLS.
func CheckTLS(sv *state.Service) error {
	if sv.TLS.Certificate == "" {
		return nil
	}
	return certs.Check(sv, nil)
}

// CanKeepTLS reports whether a service that uses TLS can do so as these settings ask where
// its certificate can not be read again.
func (p *Proxy) CanKeepTLS(sv *state.Service) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.certsFor(certsKeyOf(sv)) != nil {
		return true
	}
	return certs.Check(sv, p.currentCert(sv)) == nil
}

// currentCert is the certificate that the service has now, if sv names the same files. The caller
// holds mu.
func (p *Proxy) currentCert(sv *state.Service) *tls.Certificate {
	if f := p.frontend(sv.Name); f != nil {
		return f.tls.Load().Certificate(&sv.TLS)
	}
	return nil
}

// prepareTLS reads what the services of view need and what is not there yet. The
// caller holds mu.
func (p *Proxy) prepareTLS(view *state.View) (map[certsKey]*certs.Store, error) {
	fresh := map[certsKey]*certs.Store{}
	for _, sv := range view.Services {
		id := certsKeyOf(sv)
		if sv.TLS.Certificate == "" || p.certsFor(id) != nil {
			continue
		}
		t, err := certs.New(p.log, sv, &p.ticketRing, p.currentCert(sv))
		if err != nil {
			return nil, withServiceName(sv, err)
		}
		fresh[id] = t
	}
	return fresh, nil
}

// withServiceName names the service that an error is about, if there may be others.
func withServiceName(sv *state.Service, err error) error {
	if sv.Name == state.DefaultService {
		return err
	}
	return fmt.Errorf("service %s: %w", sv.Name, err)
}

// certsFor finds those that were read for id, if they are good. The caller holds mu.
func (p *Proxy) certsFor(id certsKey) *certs.Store {
	if t := p.preparedCerts[id]; t != nil {
		return t
	}
	if f := p.frontend(id.service); f != nil {
		if t := f.tls.Load(); t != nil && t.Serves(&id.set) {
			return t
		}
	}
	return nil
}

// configureTLS lets a service talk TLS as its settings ask, or plain. If what it needs is
// not to be had, it goes on as before if that was TLS, and otherwise turns clients
// away. The caller holds mu.
func (p *Proxy) configureTLS(f *frontend, sv *state.Service) error {
	if sv.TLS.Certificate == "" {
		f.tls.Store(nil)
		return nil
	}
	t, err := p.certsFor(certsKeyOf(sv)), error(nil)
	if t == nil {
		t, err = certs.New(p.log, sv, &p.ticketRing, p.currentCert(sv))
	}
	if err != nil {
		if old := f.tls.Load(); old == nil {
			f.tls.Store(certs.NewRejecting(p.log, sv, &p.ticketRing))
		}
		return withServiceName(sv, err)
	}
	f.tls.Store(t)
	return nil
}

// CertificateEnd is when the first of a service's certificates ends; zero: it has none.
func (p *Proxy) CertificateEnd(service string) time.Time {
	if f := p.frontend(service); f != nil {
		return f.tls.Load().End()
	}
	return time.Time{}
}
