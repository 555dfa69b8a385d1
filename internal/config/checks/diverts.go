package checks

import (
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// diverts reports the `divert` lines of s that cannot act, or whose target cannot serve the request.
func (c *checkRun) diverts(s *state.Service) {
	for i, d := range s.Diverts {
		at := position{s.Name, "divert " + d.Key(), 0}
		switch to := c.View.Service(d.To); {
		case to == nil:
			c.errorf(at, "%s: unknown service %s", at.word, d.To)
		case s.Listen.Text == "" || !s.HTTP.Heads:
			c.errorf(at, "%s needs listen and http in its own service: a service behind a route cannot divert", at.word)
		case !config.ConnectsPerClient(s) || !config.ConnectsPerClient(to):
			c.errorf(at, "%s: requests are diverted between services of TCP, without dsr_if and dummy", at.word)
		default:
			c.routeTarget(at, "", s, to)
			c.divertCondition(at, d.Condition, s, to)
			c.headerPhrase(at, "divert header "+d.Header, d.Condition, "write a line for each")
			c.coveredDivert(at, d, s.Diverts[:i])
			c.divertedCookie(at, to, s, s.Diverts[:i])
			c.divertedWithoutPrefix(at, to)
			c.divertSkipsRoutes(at, s, to)
			c.routesSkipDivert(at, s, to)
		}
	}
}

// routesSkipDivert reports the requests that reach the servers by a route, and so are not diverted. That is
// a fault if the target would have restricted them.
func (c *checkRun) routesSkipDivert(at position, from, to *state.Service) {
	if entries := c.entriesOf[from.Name]; len(entries) > 0 {
		c.reportf(c.restrictsMore(to, from), at, "%s has no effect on the requests that service %s sends here, since a request moves only once: "+
			"give that service its own servers and this line, or restrict this service", at.word, entries[0].Name)
	}
	if shareServer(from, to) {
		return
	}
	for _, routed := range c.View.Reachable(from) {
		isDivertTarget := slices.ContainsFunc(from.Diverts, func(d state.Divert) bool { return d.To == routed.Name })
		if !isDivertTarget && shareServer(routed, to) && c.restrictsMore(to, routed) {
			c.refusef(at, "%s has no effect on the requests that a route sends to service %s, which has the servers of service %s without its restrictions: "+
				"give service %[2]s a listener of its own with this line, or restrict it", at.word, routed.Name, to.Name)
		}
	}
}

// shareServer compares names too, so that a text has the same faults whether or not they are resolved.
func shareServer(a, b *state.Service) bool {
	return slices.ContainsFunc(a.Servers, func(one state.Server) bool {
		return slices.ContainsFunc(b.Servers, func(other state.Server) bool {
			sameName := one.Host != "" && one.Host == other.Host
			sameAddress := one.Usable() && one.Address == other.Address
			return one.Port == other.Port && (sameName || sameAddress)
		})
	})
}

// divertCondition refuses a header whose value an operator would take for that of pen, or of a gateway.
func (c *checkRun) divertCondition(at position, condition state.Condition, from, to *state.Service) {
	for _, r := range slices.Concat(from.Restrictions, to.Restrictions) {
		if slices.ContainsFunc(r.Reserved(), condition.IsAbout) {
			c.errorf(at, "%s: auth forward reserves %s, and divert would see only what the client has sent: test another header", at.word, condition.Header)
			return
		}
	}
	switch name := condition.Header; {
	case config.DropsHeader(from, name):
		c.refusef(at, "%s can never match, since a client's %s is dropped: test another header, or write `http_forwarded append` behind a trusted proxy", at.word, name)
	case hasRequestRule(from, name, state.HeaderSet, state.HeaderAdd) && !condition.IsAbout("Host"):
		c.refusef(at, "%s: this service sets %s, and divert would see only what the client has sent: test another header", at.word, name)
	}
}

// headerPhrase warns of a text that reads like the list of `method`. Credentials have two words. line is how the
// message names the line.
func (c *checkRun) headerPhrase(at position, line string, condition state.Condition, remedy string) {
	words := strings.Fields(condition.Text)
	isPunctuated := strings.ContainsAny(condition.Text, ",;:=()")
	if len(words) > 1 && !isPunctuated && !strings.HasSuffix(strings.ToLower(condition.Header), "authorization") {
		c.warnf(at, "%s: %q is one phrase, not a list: to match any of these words, %s", line, condition.Text, remedy)
	}
}

// coveredDivert reports a line whose requests are all taken by an earlier one.
func (c *checkRun) coveredDivert(at position, d state.Divert, earlier state.Diverts) {
	if i := slices.IndexFunc(earlier, func(first state.Divert) bool { return first.Covers(d.Condition) }); i >= 0 {
		c.refusef(at, "%s can never match, since `%v` takes its requests: put it above that line", at.word, earlier[i])
	}
}

// divertedCookie refuses a target whose cookie would replace that of the listening service, or that of
// the target of an earlier line. All of them answer for the same names and paths.
func (c *checkRun) divertedCookie(at position, to, from *state.Service, earlier state.Diverts) {
	others := []*state.Service{from}
	for _, d := range earlier {
		others = append(others, c.View.Service(d.To))
	}
	for _, other := range others {
		if setsCookie(to) && setsCookie(other) && other.HTTP.Cookie == to.HTTP.Cookie && other.Name != to.Name && !shareCookie(to, other) {
			c.errorf(at, "%s: the services %s and %s both set the cookie %s, so clients would lose their server: "+
				"use two names, or let the services follow each other and name their servers", at.word, other.Name, to.Name, to.HTTP.Cookie)
			return
		}
	}
}

// divertedWithoutPrefix reports a target that a route confines to the paths below a prefix. That is a fault
// unless the target has `path` or `auth` lines, which may close the other paths.
func (c *checkRun) divertedWithoutPrefix(at position, to *state.Service) {
	for _, from := range c.View.Services {
		for _, pattern := range from.Routes.Patterns() {
			if r := from.Routes[pattern]; r.To == to.Name && r.Prefix != "" {
				c.reportf(len(to.Restrictions) == 0, at, "%s gives service %s every path, although route %s keeps requests below %s: "+
					"close the others there with `path`, or use another service", at.word, to.Name, pattern, r.Prefix)
				return
			}
		}
	}
}

// divertSkipsRoutes is skippedRoutes for a `divert` line, which acts like a route for all names and
// paths.
func (c *checkRun) divertSkipsRoutes(at position, from, to *state.Service) {
	if !hasOwnRoutes(to, from) {
		return
	}
	everything := parsedRoute{To: to.Name, pattern: "*"}
	everything.name, everything.path = everything.Split(everything.pattern)
	if skip := c.worstSkip(from, []parsedRoute{everything}, to); skip != nil {
		c.reportf(skip.guards, at, "%s skips route %s of service %s, since a request moves only once: add `route %s %v` here",
			at.word, skip.skipped.pattern, to.Name, skip.lacking, skip.skipped.Route)
	}
}
