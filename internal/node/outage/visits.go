package outage

import (
	"slices"

	"pen/proxy"
	"pen/state"
)

// A visit is what becomes of a client that asks a listener for a sample, and follows `redirect https`.
type visit struct {
	sample
	proxy.Outcome
	entry   *state.Service // the listening service at which the client ends up
	usesTLS bool           // the client begins with TLS there
}

// isServed reports whether the client is served if the servers work.
func (v visit) isServed() bool {
	return v.Fate == proxy.SampleForwarded || v.Fate == proxy.SampleAnswered || v.Fate == proxy.SampleSentToHTTPS
}

// servers returns the service whose servers get the request, or "".
func (v visit) servers() string {
	if v.Fate != proxy.SampleForwarded {
		return ""
	}
	return v.Service.Name
}

// visit returns what becomes of a sample at the listening service entry. A redirect to a port on which s does
// not listen ends the visit, since that port may be another machine's.
func (s *site) visit(entry *state.Service, q sample) visit {
	asked := q.Sample
	if q.mayUseTLS {
		asked.TLS = entry.TLS.Enabled() || !entry.HTTP.Heads
	}
	o := s.routing.Follow(entry, asked)
	if secure := s.redirectTarget(entry, o); secure != nil {
		entry = secure
		asked.TLS = true
		o = s.routing.Follow(entry, asked)
	}
	return visit{q, o, entry, asked.TLS}
}

// redirectTarget returns the listening service to which an outcome at entry sends the client, or nil.
func (s *site) redirectTarget(entry *state.Service, o proxy.Outcome) *state.Service {
	if o.Fate != proxy.SampleSentToHTTPS {
		return nil
	}
	for _, addr := range proxy.ListenIPs(entry, s.virtual) {
		at := socket{protocol: state.TCP, addr: addr.Unmap(), port: uint16(o.Service.HTTP.RedirectPort)}
		if secure := s.listenerAt(at); secure != nil {
			return secure
		}
	}
	return nil
}

// servedAt returns the visits of a listening service that are served if the servers work. Its samples include
// those of the listeners to which it redirects, whose routes and certificates know the clients' names.
func (s *site) servedAt(entry *state.Service) []visit {
	if all, known := s.served[entry]; known {
		return all
	}
	var all []visit
	var others []*state.Service
	for _, q := range s.samplesOf(entry) {
		v := s.visit(entry, q)
		all = append(all, v)
		if v.entry != entry && !slices.Contains(others, v.entry) {
			others = append(others, v.entry)
		}
	}
	for _, secure := range others {
		for _, q := range s.samplesOf(secure) {
			q.TLS = false
			q.mayUseTLS = false
			all = append(all, s.visit(entry, q))
		}
	}
	s.served[entry] = slices.DeleteFunc(all, func(v visit) bool { return !v.isServed() })
	return s.served[entry]
}

// gatewaysOf returns the services that the `auth forward` lines of a visit's entry and target ask, by the
// subjects of these lines.
func (s *site) gatewaysOf(v visit) map[string]*state.Service {
	all := map[string]*state.Service{}
	for _, sv := range []*state.Service{v.entry, v.Service} {
		for _, line := range sv.Restrictions {
			if line.Kind != state.RestrictForward {
				continue
			}
			if asked := s.view.Service(line.Value); asked != nil {
				all[line.Subject()] = asked
			}
		}
	}
	return all
}
