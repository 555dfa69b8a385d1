package config

import (
	"slices"
	"strings"

	"pen/state"
)

// A listener that ends TLS passes on the clients of `passthrough` and `@nontls` unopened. It sees neither
// their requests nor their certificates.

// A way leads from a listener to a target, both by name.
type way struct{ from, to string }

// ways records how the clients of listeners reach their targets. A way may be in both sets.
type ways struct {
	passing    map[way]bool    // by `passthrough` or `@nontls`, in a listener that has TLS or http
	usual      map[way]bool    // by any other route, or by `divert`
	expectsTLS map[string]bool // the targets of `passthrough`
	bySNI      map[string]bool // the targets of names in a listener without TLS and http, which get TLS too
}

func waysOf(v *state.View) ways {
	all := ways{passing: map[way]bool{}, usual: map[way]bool{}, expectsTLS: map[string]bool{}, bySNI: map[string]bool{}}
	for _, s := range v.Services {
		readsOnlySNI := s.Listen.Text != "" && !s.HTTP.Heads && !s.TLS.Enabled()
		for pattern, r := range s.Routes {
			if r.Answer != "" {
				continue
			}
			if r.Passthrough {
				all.expectsTLS[r.To] = true
			}
			if readsOnlySNI && pattern != "*" && pattern != state.NonTLS {
				all.bySNI[r.To] = true
			}
			if passes(s, pattern) {
				all.passing[way{s.Name, r.To}] = true
			} else {
				all.usual[way{s.Name, r.To}] = true
			}
		}
		for _, d := range s.Diverts {
			all.usual[way{s.Name, d.To}] = true
		}
	}
	return all
}

// passes reports whether a route of s exempts its clients from the TLS or HTTP of s.
func passes(s *state.Service, pattern string) bool {
	return s.Routes[pattern].IsUnopened(pattern) && (s.TLS.Enabled() || s.HTTP.Heads)
}

// readsRequests reports whether the listener from parses the requests of all clients that it sends to the
// setting's service.
func (s *setting) readsRequests(from *state.Service) bool {
	return from.HTTP.Heads && !s.all.ways.passing[way{from.Name, s.Name}]
}

// passingRoute reports a `passthrough` or `@nontls` route whose target cannot take unopened clients.
func (c *checkRun) passingRoute(at position, from, to *state.Service) {
	switch {
	case to.TLS.Enabled() || to.HTTP.Heads || to.ServerTLS.Mode != state.ServerTLSOff:
		c.errorf(at, "%s passes its clients on unopened, so service %s cannot have http, ssl_certificate or ssl_servers", at.word, to.Name)
	case to.TLS.AsksClients():
		c.errorf(at, "%s passes its clients on unopened, so service %s cannot have ssl_client_certificate: let its servers check the certificates", at.word, to.Name)
	case !from.TLS.Enabled() && !redirectsToHTTPS(from, to):
		c.errorf(at, "%s: passthrough needs ssl_certificate or acme here; on a port of plain HTTP, add `redirect https` or remove the route", at.word)
	default:
		c.emptyTarget(at, to)
	}
}

// decryptedWay refuses a way from a listener that ends TLS to servers that get TLS by a route of SNI.
func (c *checkRun) decryptedWay(at position, from, to *state.Service) {
	if from.TLS.Enabled() && c.ways.bySNI[to.Name] {
		c.refusef(at, "%s would send plain text to service %s, whose servers get unopened TLS by another route: "+
			"route a whole name there with passthrough, or use a second service with ssl_servers", at.word, to.Name)
	}
}

func redirectsToHTTPS(from, to *state.Service) bool {
	return from.HTTP.RedirectPort != 0 || to.HTTP.RedirectPort != 0
}

// passthrough reports the restrictions and routes of s that would miss its unopened clients.
func (c *checkRun) passthrough(s *state.Service) {
	if !s.TLS.Enabled() || !s.Routes.HasUnopened() {
		return
	}
	for _, word := range openedOnly(s) {
		c.errorf(position{s.Name, word, 0}, "%s cannot apply to the clients of passthrough and %s: move it to the targets of the other routes", word, state.NonTLS)
	}
	for _, r := range c.parsedRoutes(s) {
		if r.pattern == r.name {
			continue
		}
		if whole := c.wholeNameRoute(s, r.name); whole.Passthrough {
			c.pathBelowPassthrough(position{s.Name, "route " + r.pattern, 0}, r.name, whole.pattern)
		}
	}
}

// openedOnly returns the restrictions of s that need a client's requests or certificate.
func openedOnly(s *state.Service) (words []string) {
	for _, r := range s.Restrictions {
		words = append(words, r.Subject())
	}
	for _, o := range s.OpenedOnly() {
		words = append(words, o.String())
	}
	return words
}

func (c *checkRun) pathBelowPassthrough(at position, name, passing string) {
	if name == passing {
		c.errorf(at, "%s can never match, since route %s has passthrough: keep one", at.word, passing)
	} else {
		c.errorf(at, "%s can never match, since route %s has passthrough: add a route for %s without a path", at.word, passing, name)
	}
}

// wholeNameRoute returns the route that a handshake finds for the hosts of a pattern's name; the zero value
// if there is none. Routes for only some of these hosts do not count.
func (c *checkRun) wholeNameRoute(s *state.Service, name string) (best parsedRoute) {
	if r, found := s.Routes[name]; found {
		return parsedRoute{Route: r, pattern: name, name: name}
	}
	for _, r := range c.parsedRoutes(s) {
		covers := r.pattern == r.name && strings.Contains(r.name, "*") && state.NameMatches(r.name, name)
		if covers && (!best.Exists() || state.CompareNames(r.name, best.name) < 0) {
			best = r
		}
	}
	return best
}

// maintenanceLacksRequests is lacksRequests for `maintenance`, which resets the clients that a listener
// passes through.
func maintenanceLacksRequests(s *setting) bool {
	if s.Listen.Text != "" {
		return lacksRequests(s)
	}
	return slices.ContainsFunc(s.entries(), func(from *state.Service) bool {
		return !from.HTTP.Heads && s.all.ways.usual[way{from.Name, s.Name}]
	})
}
