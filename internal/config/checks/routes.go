package checks

import (
	"net/netip"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// routes reports routes that can never match or whose target can not serve the client.
func (c *checkRun) routes(s *state.Service) {
	c.sameButForCase(s)
	for _, pattern := range s.Routes.Patterns() {
		at, to := position{s.Name, "route " + pattern, 0}, c.View.Target(s.Routes[pattern])
		name, path := state.SplitPattern(pattern)
		_, noAddress := netip.ParseAddr(name)
		switch {
		case s.Routes[pattern].Answer != "":
			c.routeAnswer(at, s, s.Routes[pattern].OwnAnswer())
		case to == nil:
			c.errorf(at, "%s: unknown service %s", at.word, s.Routes[pattern].To)
		case !config.ConnectsPerClient(s) || !config.ConnectsPerClient(to):
			c.errorf(at, "%s: routes are between services of TCP, without dsr_if and dummy", at.word)
		case name == state.NonTLS && s.HTTP.Heads && !s.TLS.Enabled():
			c.errorf(at, "%s can never match: it is for a port of TLS, and this service has http without ssl_certificate", at.word)
		case path != "" && !s.HTTP.Heads:
			c.errorf(at, "%s can never match: a path is seen only with http, and behind TLS only with ssl_certificate", at.word)
		case noAddress == nil && (!s.HTTP.Heads || s.Routes[pattern].Passthrough):
			c.errorf(at, "%s can never match: clients of TLS send no address as a name; route * takes them", at.word)
		case s.Listen.Text == "":
		case passes(s, pattern):
			c.passingRoute(at, s, to)
		default:
			c.routeTarget(at, name, s, to)
		}
	}
}

// sameButForCase warns about a nocase route that never matches, because another nocase route has the
// same pattern in a different letter case.
func (c *checkRun) sameButForCase(s *state.Service) {
	first := map[string]string{}
	for _, pattern := range s.Routes.Patterns() {
		switch folded := strings.ToLower(pattern); {
		case !s.Routes[pattern].NoCase:
		case first[folded] == "":
			first[folded] = pattern
		default:
			c.warnf(position{s.Name, "route " + pattern, 0}, "route %s can never match: with nocase, route %s takes its requests", pattern, first[folded])
		}
	}
}

// routeTarget reports settings of the target service that would not apply to routed clients. name is
// the name of the route's pattern, and empty for `divert`.
func (c *checkRun) routeTarget(at position, name string, from, to *state.Service) {
	unopened := !from.HTTP.Heads && !from.TLS.Enabled()
	switch {
	case unopened && (to.TLS.Enabled() || to.HTTP.Heads || to.ServerTLS.Mode != state.ServerTLSOff):
		c.errorf(at, "%s: without http and ssl_certificate here TLS passes unopened, so service %s cannot have http, ssl_certificate or ssl_servers", at.word, to.Name)
	case to.HTTP.Heads && !from.HTTP.Heads:
		c.errorf(at, "%s would bypass http of service %s: only the service that listens reads requests", at.word, to.Name)
	case from.TLS.Enabled() && c.ways.expectsTLS[to.Name]:
		c.errorf(at, "%s would send plain text to service %s, whose servers expect the TLS of passthrough: "+
			"route a whole name there with passthrough, or use a second service with ssl_servers", at.word, to.Name)
	default:
		c.decryptedWay(at, from, to)
		c.certifiedWay(at, name, from, to)
		c.emptyTarget(at, to)
	}
}

// emptyTarget warns of a target that can do nothing for its clients.
func (c *checkRun) emptyTarget(at position, to *state.Service) {
	if !to.HasServers() && to.Emergency == nil && !answersItself(to) && !c.broken {
		c.warnf(at, "%s: service %s has no servers", at.word, to.Name)
	}
}

// answersItself reports whether a service answers routed clients without a server. Its own routes
// do not count: a client takes only one.
func answersItself(s *state.Service) bool {
	return s.HTTP.RedirectPort != 0 || s.HTTP.AnswersAll() || s.HTTP.ACMEDir != "" || s.HTTP.ErrorPage != ""
}

// routeText returns what follows the pattern of r, for a message that anybody may see.
func routeText(r state.Route) string {
	return strings.TrimPrefix(config.Public("route * "+r.String()), "route * ")
}

// routeAnswer reports an answer that no client could get, or that is probably mistyped.
func (c *checkRun) routeAnswer(at position, s *state.Service, a state.Answer) {
	switch {
	case !config.ConnectsPerClient(s) || !s.HTTP.Heads:
		c.errorf(at, "%s: an answer needs http in a service of TCP, and behind TLS also ssl_certificate", at.word)
	case isInQuotes(a.Body):
		c.warnf(at, "%s: the quotes are sent as part of the body", at.word)
	case a.Body == "nocase":
		c.refuseWordsf(at, "%s: nocase would be sent as the body: write it before respond", at.word)
	}
	c.conditionAsText(at, a.Body)
}

func takesDefaultRoutes(s *state.Service) bool { return s.Listen.Text != "" && s.HTTP.Heads }

// defaultRoutesPastRedirect refuses a route of `defaults` that serves plain HTTP requests in a service that
// otherwise redirects them to HTTPS.
func (c *checkRun) defaultRoutesPastRedirect(statements []config.Statement) {
	for _, line := range c.linesInForce(statements) {
		if !line.IsDefaultRoute() {
			continue
		}
		s, to := c.View.Service(line.Service), c.View.Target(line.Route())
		if s == nil || to == nil || !takesDefaultRoutes(s) || s.TLS.Enabled() || redirectsToTLS(to) || !to.HasServers() {
			continue
		}
		if s.Routes[line.RoutePattern()].Passthrough || !to.TLS.SparesClientsOf(&s.TLS, c.behindTLS[to.Name]) {
			continue // the name gets the redirect, or has another finding
		}
		at, redirects := position{s.Name, "redirect", 0}, redirectsToTLS(s)
		if route, has := s.Routes["*"]; has && route.To != to.Name {
			rest := c.View.Target(route)
			at.word = "route *"
			redirects = leadsToTLS(route.OwnAnswer()) || (rest != nil && redirectsToTLS(rest))
		}
		if redirects {
			c.refusef(at, "route %s of defaults bypasses the redirect to HTTPS: put this service before defaults, or repeat the route here if that is intended", line.RoutePattern())
		}
	}
}

func redirectsToTLS(s *state.Service) bool {
	return s.HTTP.RedirectPort != 0 || leadsToTLS(s.HTTP.Answer())
}

func leadsToTLS(a state.Answer) bool { return strings.HasPrefix(a.Redirect.URL, "https:") }

// answers reports responses that no client could get.
func (c *checkRun) answers(s *state.Service) {
	c.maintenance(s)
	if s.HTTP.Respond != 0 && s.HTTP.RedirectTo.URL != "" {
		c.errorf(position{s.Name, "respond", 0}, "respond and redirect to both answer every request: keep one")
	} else if s.HTTP.RedirectTo.URL != "" && s.HasServers() {
		c.warnf(position{s.Name, "redirect", 0}, "redirect to answers every request, so the servers get none: "+
			"to redirect only some names or paths, write `route NAME redirect to URL`")
	} else if c.redirectsAll(s) && s.HasServers() {
		c.warnf(position{s.Name, "redirect", 0}, "redirect https answers every request here, so the servers get none: "+
			"move them to the service that has the certificate")
	}
}

// redirectsAll reports whether s redirects to HTTPS, and no request can reach it that way. A proxy in front
// may have ended TLS.
func (c *checkRun) redirectsAll(s *state.Service) bool {
	maySeeHTTPS := func(l *state.Service) bool {
		return l.TLS.Enabled() || !l.ProxyIn.None() || l.HTTP.ClientFrom.Header != ""
	}
	return s.HTTP.RedirectPort != 0 && !(&setting{s, "redirect", c}).someListener(maySeeHTTPS)
}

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
