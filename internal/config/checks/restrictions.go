package checks

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// restrictions reports the restrictions that cannot act. These are errors wherever the line comes from,
// since its author believes that something is protected.
func (c *checkRun) restrictions(service *state.Service) {
	for _, r := range service.Restrictions {
		at := position{service.Name, r.Subject(), 0}
		s := &setting{service, r.Subject(), c}
		if why := c.whyPowerless(s, r); why != "" && !c.broken {
			c.errorf(at, "%s %s", at.word, why)
		}
		if asked := c.View.Service(r.Value); r.SetsHost() && asked != nil && len(asked.Headers.Of("request host")) == 0 {
			c.warnf(at, "%s: host has no effect, since service %s has no header request set Host", at.word, asked.Name)
		}
		c.clause(at, s, r)
	}
	c.sharedAuthorization(service)
}

// unroutedRestrictions reports a restriction in a route's target if no route brings requests for its
// path there. Lines from `defaults` and from saved files are exempt.
func (c *checkRun) unroutedRestrictions(statements []config.Statement) {
	for i := range statements {
		line := &statements[i]
		s := c.View.Service(line.Service)
		if !line.IsRestriction() ||
			line.No ||
			line.Inherited ||
			line.Generated ||
			s == nil ||
			s.Listen.Text != "" ||
			len(c.entriesOf[s.Name]) == 0 {
			continue
		}
		r := line.NamedRestriction()
		path := strings.ToLower(state.ParsePath(r.Path).Prefix)
		mayLead := func(route parsedRoute) bool {
			prefix := strings.ToLower(route.path.Prefix)
			return route.Strip || strings.HasPrefix(path, prefix) || strings.HasPrefix(prefix, path)
		}
		divertsHere := func(d state.Divert) bool { return d.To == s.Name }
		bringsPath := func(from *state.Service) bool {
			return slices.ContainsFunc(c.routesTo(from, s), mayLead) || slices.ContainsFunc(from.Diverts, divertsHere)
		}
		if !slices.ContainsFunc(c.entriesOf[s.Name], bringsPath) {
			c.addIdleGuard(line.Pos, config.InService(s.Name, r.Subject()+" has no effect, since no route brings that path here"+belongsIn(c.entriesOf[s.Name])))
		}
	}
}

// isAsked reports whether an `auth forward` names the service.
func (s *setting) isAsked() bool {
	return slices.ContainsFunc(s.all.View.Services, func(other *state.Service) bool {
		return slices.Contains(other.Restrictions.Values(state.RestrictForward), s.Name)
	})
}

// whyPowerless returns why the restriction r cannot take effect, as the part of the message that
// follows its subject. It returns "" if r takes effect.
func (c *checkRun) whyPowerless(s *setting, r state.Restriction) string {
	switch unreached := onItsSide(config.AtClients)(s); {
	case len(s.listeners()) == 0 && s.isAsked():
		return "has no effect on the queries of auth forward: move it to the protected service, or undo defaults with no " + s.word
	case unreached != "" && !s.isParked():
		return unreached
	case lacksRequests(s):
		return "needs http over TCP, without dsr_if and dummy"
	case r.When.Client != "" && c.whyNoAllowList(r.When.List()) != "":
		return c.whyNoAllowList(r.When.List())
	case r.When.Client != "" && withAddresses(s) != "":
		return "cannot test clients on a Unix socket, which have no address: remove the condition, or name them with proxy_in"
	case r.Kind == state.RestrictACL && len(config.EntriesOf(c.View, r.List())) == 0:
		return fmt.Sprintf("needs an access list with entries: acl %v permit ADDRESS", r.List())
	case r.Kind == state.RestrictACL, r.Kind == state.RestrictRate:
		return withAddresses(s)
	case r.Kind != state.RestrictForward:
		return ""
	}
	switch asked := c.View.Service(r.Value); {
	case asked == nil:
		return "asks the unknown service " + r.Value
	case !config.ConnectsPerClient(asked) || asked.HTTP.AnswersAll() || asked.Serverless():
		return "asks service " + r.Value + ", which can admit nobody: it needs servers of TCP, and no respond, redirect to, dummy or dsr_if"
	}
	return ""
}

// clause reports a condition of r, a line of s, that does not act as it reads.
func (c *checkRun) clause(at position, s *setting, r state.Restriction) {
	if i := slices.IndexFunc(r.Identity(), config.BeginsClause); i >= 0 {
		c.refusef(at, "%s: `%s` is no valid condition, and would name headers: write method and METHOD in capitals, or client LIST",
			at.word, strings.Join(r.Identity()[i:], " "))
	}
	if r.When.IsZero() {
		return
	}
	if r.When.Header != "" {
		c.clauseHeader(at, s, r.When.Condition)
	}
	if i, found := s.Restrictions.Find(r.Head()); found && isSameWithoutClause(r, s.Restrictions[i]) {
		// A warning, since commands must add the narrower line before they remove the wider one.
		what := at.word + " has no effect beside the same line without a condition: remove that with `no " + r.Head() + "`"
		f := c.finding(false, c.positions[at], config.InService(s.Name, what))
		f.Idle = true
		c.findings = append(c.findings, f)
	}
}

func isSameWithoutClause(r, other state.Restriction) bool {
	r.When = state.Clause{}
	return r == other
}

// whyNoAllowList returns why the list of a `client` condition cannot serve as one, as the part of the message
// that follows the line's subject. It returns "" if it can.
func (c *checkRun) whyNoAllowList(l state.List) string {
	switch {
	case !c.hasEntries(l):
		return "needs an access list with entries: acl " + l.String() + " permit ADDRESS"
	case !c.View.IsAllowList(l):
		return "needs an access list that refuses unlisted clients, of IPv4 and IPv6: name the clients with `acl " + l.String() + " permit ADDRESS`, " +
			"and put deny entries first; a block list belongs in client_acl"
	}
	return ""
}

// clauseText refuses a text that was hardly meant literally, and so would match no client. A file of texts
// can still have a file's name or a bar.
func (c *checkRun) clauseText(at position, condition state.Condition) {
	switch text := condition.Text; {
	case strings.HasPrefix(condition.Header, "!"):
		c.refuseWordsf(at, "%s: ! would be part of the header's name; any client can send a header, so require a key with `auth bearer`", at.word)
	case isInQuotes(text):
		c.refuseWordsf(at, "%s: the quotes in %s would be part of the text: remove them, also around several words", at.word, text)
	case slices.Contains([]string{".txt", ".lst", ".list"}, path.Ext(text)):
		c.refuseWordsf(at, "%s tests for the text %s: for the lines of that file, write `header %s in %[2]s`", at.word, text, condition.Header)
	case strings.Contains(text, "|"):
		c.refuseWordsf(at, "%s: %s is one text, not a regular expression: write a line for each, or list them in a file", at.word, text)
	default:
		c.headerPhrase(at, at.word, condition, "write a line for each, or list them in a file")
	}
}

// clauseHeader refuses a header whose value an operator would take for that of pen, or of a gateway.
func (c *checkRun) clauseHeader(at position, s *setting, condition state.Condition) {
	c.clauseText(at, condition)
	name, listeners := condition.Header, s.listeners()
	isReserved := func(r state.Restriction) bool { return slices.ContainsFunc(r.Reserved(), condition.IsAbout) }
	for _, on := range append(slices.Clip(listeners), s.Service) {
		switch {
		case slices.ContainsFunc(on.Restrictions, isReserved):
			c.refusef(at, "%s: auth forward reserves %s, and the condition would see only what the client has sent: test another header", at.word, name)
		case config.DropsHeader(on, name):
			c.refusef(at, "%s can never match, since a client's %s is dropped: test another header, or write `http_forwarded append` behind a trusted proxy", at.word, name)
		case hasRequestRule(on, name, state.HeaderSet, state.HeaderAdd) && !condition.IsAbout("Host"):
			c.refusef(at, "%s: service %s sets %s, and the condition would see only what the client has sent: test another header", at.word, on.Name, name)
		default:
			continue
		}
		return
	}
}

// remainingClauses warns of a `no path` or `no auth` in a file that removes nothing, while lines with other
// conditions stay.
func (c *checkRun) remainingClauses(statements []config.Statement) {
	written := map[position]bool{}
	for i := range statements {
		line := &statements[i]
		if !line.IsRestriction() || line.Context != config.InFile {
			continue
		}
		at := positionOf(line)
		if line.No && !written[at] && !line.Inherited {
			r := line.NamedRestriction()
			if others := config.OtherClauses(config.ServiceOrEmpty(c.View, line.Service), r); others != "" {
				c.warnf(at, "no %s removes nothing, and leaves %s: name the line's condition", at.word, others)
			}
		}
		written[at] = true
	}
}

// literalPaths refuses each path that its author has probably meant as a pattern.
func (c *checkRun) literalPaths(statements []config.Statement) {
	for _, line := range c.linesInForce(statements) {
		if line.Keyword.Name != "path" || line.Generated || c.View.Service(line.Service) == nil {
			continue
		}
		if escaped, isNeeded := line.EscapedPath(); isNeeded {
			at := positionOf(line)
			c.refuseWordsf(at, "%s is taken literally, not as a pattern: write * for any text, or %s if you mean these characters",
				at.word, escaped)
		}
	}
}

// A request has one Authorization header, and must pass all lines that cover it. So it cannot pass both
// `auth basic` and `auth bearer`.

// sharedAuthorization reports each line of s that can cover a request together with a line of the other
// scheme, in s or in a listening service that leads to s.
func (c *checkRun) sharedAuthorization(s *state.Service) {
	for _, r := range s.Restrictions {
		if !r.HasCredentials() {
			continue
		}
		if owner, rival := c.rivalOf(s, r); owner != nil {
			c.errorf(position{s.Name, r.Subject(), 0}, "%s and `%s` of service %s can cover one request, which cannot have both a password and a key: "+
				"give them separate paths, or add except to the wider line", r.Subject(), rival.Subject(), owner.Name)
		}
	}
}

// rivalOf returns a line of the other scheme that shares requests with r, a line of s. owner is nil if there
// is none. Of two rivals within s, only the line of `auth bearer` has the other as its rival.
func (c *checkRun) rivalOf(s *state.Service, r state.Restriction) (owner *state.Service, rival state.Restriction) {
	for _, from := range append(slices.Clip(c.entriesOf[s.Name]), s) {
		for _, other := range from.Restrictions {
			isReportedThere := from == s && other.Kind == state.RestrictBearer
			if !other.HasCredentials() || other.Kind == r.Kind || isReportedThere || other.When.Excludes(r.When) {
				continue
			}
			bringsBoth := func(way parsedRoute) bool { return way.bringsBoth(r, other, c.parsedRoutes(from)) }
			if slices.ContainsFunc(c.waysTo(from, s), bringsBoth) {
				return from, other
			}
		}
	}
	return nil, rival
}

// waysTo returns the routes by which from sends requests to the service to. A `divert` line, and the service
// itself, count as a route for all paths.
func (c *checkRun) waysTo(from, to *state.Service) []parsedRoute {
	if from == to || slices.ContainsFunc(from.Diverts, func(d state.Divert) bool { return d.To == to.Name }) {
		return []parsedRoute{{}}
	}
	return c.routesTo(from, to)
}

// bringsBoth reports whether some request of r, one of the routes, is covered by both lines. It leaves out
// the unusual spellings of paths, which more lines cover.
func (r *parsedRoute) bringsBoth(a, b state.Restriction, routes []parsedRoute) bool {
	for _, ofA := range r.subtreesOf(a) {
		for _, ofB := range r.subtreesOf(b) {
			both, overlap := ofA.meet(ofB)
			routed, isRouted := both.meet(subtreeOf(r.path))
			if overlap && isRouted && !routed.isExceptedBy(a) && !routed.isExceptedBy(b) && !r.losesAll(routed, routes) {
				return true
			}
		}
	}
	return false
}

// losesAll reports whether another of the routes, for the same name, takes all of a subtree from r.
func (r *parsedRoute) losesAll(t subtree, routes []parsedRoute) bool {
	return r.To != "" && slices.ContainsFunc(routes, func(other parsedRoute) bool {
		return other.name == r.name && other.path.Compare(r.path) < 0 && t.isWithin(other.path)
	})
}

// subtreesOf returns the paths, as clients send them, that a line covers before and after the route's strip.
func (r *parsedRoute) subtreesOf(line state.Restriction) []subtree {
	path := state.ParsePath(line.Path)
	all := []subtree{subtreeOf(path)}
	if sent, reaches := r.asSent(path); reaches && r.Strip {
		all = append(all, subtreeOf(sent))
	}
	return all
}

// A subtree is a path and all below it.
type subtree struct {
	prefix    string
	isPartial bool // the prefix ends at a wildcard, so its last name may go on
}

func subtreeOf(p state.Path) subtree {
	return subtree{p.Prefix, p.Kind != state.PathSegments && p.Kind != state.PathExact}
}

// nameCharacters continue a name in a path, in lower case. A dot does not: /admin also covers /admin.php.
const nameCharacters = "abcdefghijklmnopqrstuvwxyz0123456789-_"

// meet returns the narrower of two subtrees, and whether the other contains it.
func (t subtree) meet(other subtree) (_ subtree, overlap bool) {
	if len(other.prefix) < len(t.prefix) || (len(other.prefix) == len(t.prefix) && other.isPartial) {
		t, other = other, t
	}
	rest, overlap := strings.CutPrefix(strings.ToLower(other.prefix), strings.ToLower(t.prefix))
	endsName := rest == "" || !strings.Contains(nameCharacters, rest[:1])
	return other, overlap && (t.isPartial || endsName)
}

// isWithin reports whether a pattern matches what is below the subtree's path.
func (t subtree) isWithin(p state.Path) bool {
	if t.isPartial {
		return p.Matches([]byte(t.prefix + "any"))
	}
	return p.Matches([]byte(t.prefix + "/any"))
}

func (t subtree) isExceptedBy(line state.Restriction) bool {
	return slices.ContainsFunc(strings.Fields(line.Except), func(open string) bool { return t.isWithin(state.ParsePath(open)) })
}

// hasRequestRule reports whether s has a rule for a request's header with one of the actions.
func hasRequestRule(s *state.Service, name string, actions ...state.HeaderAction) bool {
	return slices.ContainsFunc(s.Headers, func(r state.HeaderRule) bool {
		return !r.Response && config.HeaderKey(r.Name) == config.HeaderKey(name) && slices.Contains(actions, r.Action)
	})
}
