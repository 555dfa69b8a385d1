package proxy

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"pen/internal/base/wait"
	"pen/proxy/internal/certs"
)

// The old process of a hot upgrade gets no settings after the handover, but may keep a client's
// connection for days. So the new process sends it the certificate revocation lists.

// successorsLists is the message in which the new process of a hot upgrade sends its certificate
// revocation lists to the old process.
type successorsLists struct {
	Services []string               `json:"services"` // the services that have ssl_crl_file
	Lists    []certs.RevokedSerials `json:"lists"`

	parsed *certs.Revocations
}

// of returns the new process's revocation lists if they apply to f, or nil. They apply to the services
// that the message names, and to any service with lists of its own, since it may have been renamed in
// the new process. s may be nil.
func (s *successorsLists) of(f *frontend) *certs.Revocations {
	return s.ofNamed(f.name, f.revocations() != nil)
}

func (s *successorsLists) ofNamed(service string, hasLists bool) *certs.Revocations {
	if s == nil || (!hasLists && !slices.Contains(s.Services, service)) {
		return nil
	}
	return s.parsed
}

// ExportRevocations calls send with a message for ImportRevocations whenever the certificate revocation
// lists have changed, until this process has imported a newer one's. It returns when ctx ends or send
// fails.
func (p *Proxy) ExportRevocations(ctx context.Context, send func([]byte) error) error {
	var sent map[string]*certs.Revocations
	for wait.Sleep(ctx, trustCheckEvery) {
		now := p.revocations()
		// Once this process has itself handed over to a newer one, the newer process's lists are
		// passed on instead of this process's own.
		if maps.Equal(now, sent) || p.engine.successorsLists.Load() != nil {
			continue
		}
		message, err := json.Marshal(successorsLists{
			Services: slices.Collect(maps.Keys(now)),
			Lists:    certs.ExportRevocations(slices.Collect(maps.Values(now))),
		})
		if err != nil {
			return err
		}
		if err := send(message); err != nil {
			return err
		}
		sent = now
	}
	return nil
}

// ImportRevocations resets the connections of the clients that the new process refuses as revoked.
func (p *Proxy) ImportRevocations(message []byte) (err error) {
	var s successorsLists
	if err := json.Unmarshal(message, &s); err != nil {
		return err
	}
	s.parsed, err = certs.ImportRevocations(s.Lists)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.engine.successorsLists.Store(&s)
	p.closeRevoked()
	return nil
}
