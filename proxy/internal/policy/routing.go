package policy

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/http1"
	"pen/state"
)

// Routing tells where settings, which need not be in force, send a request. It runs the code that
// decides for real clients, as for a client whom no access list, rate, certificate or `path` and `auth`
// line holds up. It counts nothing.
type Routing struct {
	services map[string]*Service
}

// NewRouting compiles the routes and `divert` lines of view.
func NewRouting(view *state.View) *Routing {
	r := &Routing{services: map[string]*Service{}}
	for _, sv := range view.Services {
		r.services[sv.Name] = New(sv, backend.Detached(sv), slog.New(slog.DiscardHandler))
	}
	from := &Sources{Service: func(name string) *Service { return r.services[name] }}
	for _, sv := range view.Services {
		r.services[sv.Name].rules.Store(&rules{
			router:     newRouter(view, sv.Routes, from, nil),
			diverter:   newDiverter(view, sv.Diverts, from),
			dispatches: true,
		})
	}
	return r
}

// A Sample is what a client asks for. A listener without `http` sees only TLS and, with that, the name.
type Sample struct {
	Name   string // a host name or an IP address
	Path   string
	Method string // empty: GET
	Field  string // one more header line; may be empty

	TLS          bool // the client begins with a TLS handshake
	ProxiedHTTPS bool // a proxy in front says that its client uses HTTPS; it counts with client_from
}

// head returns the head of the sample's request.
func (s Sample) head() []byte {
	host := s.Name
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	head := fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: %s\r\n", cmp.Or(s.Method, http.MethodGet), s.Path, host)
	if s.Field != "" {
		head = fmt.Appendf(head, "%s\r\n", s.Field)
	}
	return append(head, "\r\n"...)
}

// A Fate is the kind of an Outcome.
type Fate uint8

// The fates.
const (
	Unmatched     Fate = iota // no service takes the request
	Forwarded                 // the request is for the service's servers
	Answered                  // pen gives a fixed answer, with a status below 400
	SentToHTTPS               // `redirect https` answers
	Refused                   // pen answers with an error status
	InMaintenance             // `maintenance` answers
	NeedsTLS                  // the listener ends TLS, and the client does not speak it
	LacksTLS                  // the client begins with TLS, and the listener expects plain HTTP
)

// An Outcome is what becomes of a Sample.
type Outcome struct {
	Fate    Fate
	Service *state.Service // the service that gets or answers the request, or else the entry
	Status  int            // the status of pen's own response; 0: there is none
	Routed  bool           // a route has matched
	EndsTLS bool           // the entry has ended the client's TLS, so the client has seen its certificate
}

// Follow returns what becomes of a sample at entry, a listening service of the view.
func (r *Routing) Follow(entry *state.Service, s Sample) Outcome {
	at := r.services[entry.Name]
	switch {
	case entry.Engine() != state.EngineStreams:
		return at.relayTo(at)
	case !entry.TLS.Enabled():
		return at.followOpened(s, false)
	}
	switch to, why := at.PassThrough(netip.Addr{}, []byte(s.Name), s.TLS); {
	case why == Maintenance:
		return Outcome{Fate: InMaintenance, Service: entry}
	case to != nil, why != 0:
		return at.relayTo(to)
	case !s.TLS:
		return Outcome{Fate: NeedsTLS, Service: entry}
	}
	o := at.followOpened(s, true)
	o.EndsTLS = true
	return o
}

// followOpened is Follow for a client that is past any handshake with the entry s.
func (s *Service) followOpened(sample Sample, endsTLS bool) Outcome {
	spec := s.backend.Spec()
	hasHello := sample.TLS && !endsTLS
	switch {
	case spec.Dummy:
		return Outcome{Fate: Answered, Service: spec}
	case spec.HTTP.Heads && hasHello:
		return Outcome{Fate: LacksTLS, Service: spec}
	case spec.HTTP.Heads:
		return s.followRequest(sample)
	case sample.TLS:
		return s.relayTo(s.RouteByName(netip.Addr{}, []byte(sample.Name), endsTLS))
	}
	return s.relayTo(cmp.Or(s.RouteWithoutTLS(netip.Addr{}), s.RouteByName(netip.Addr{}, nil, false)))
}

// relayTo returns the outcome of a connection that the entry s gives to a service, which may be nil.
func (s *Service) relayTo(to *Service) Outcome {
	if to == nil {
		return Outcome{Fate: Unmatched, Service: s.backend.Spec()}
	}
	return Outcome{Fate: Forwarded, Service: to.backend.Spec(), Routed: to != s}
}

// followRequest is Follow for an entry s with `http`.
func (s *Service) followRequest(sample Sample) Outcome {
	isHTTPS := sample.TLS || (sample.ProxiedHTTPS && s.backend.Spec().HTTP.ClientFrom.Header != "")
	var parser http1.Exchange
	parser.Init(http1.Rewriter{Secure: isHTTPS})
	q := inquiry{
		Request:  Request{Entry: s, Connection: &Connection{Secure: sample.TLS}, Parser: &parser, Head: sample.head()},
		Decision: &Decision{Destination: Destination{Service: s}},
		entry:    s.meet(netip.Addr{}),
	}
	q.target = q.entry
	q.runChecks()

	o := Outcome{Service: q.Target(s).backend.Spec(), Routed: q.routed}
	if q.Response != nil {
		o.Status = q.Response.Status
	}
	switch {
	case !q.isAnswered():
		o.Fate = Forwarded
	case q.Reason == NoRoute:
		o.Fate = Unmatched
	case q.Reason == Maintenance:
		o.Fate = InMaintenance
	case o.Status >= http.StatusBadRequest:
		o.Fate = Refused
	case q.sentToHTTPS:
		o.Fate = SentToHTTPS
	default:
		o.Fate = Answered
	}
	return o
}
