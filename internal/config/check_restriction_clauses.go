package config

import (
	"path"
	"slices"
	"strings"

	"pen/state"
)

// clause reports a condition of r, a line of s, that does not act as it reads.
func (c *checkRun) clause(at position, s *setting, r state.Restriction) {
	if i := slices.IndexFunc(r.Identity(), BeginsClause); i >= 0 {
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
		f := c.finding(false, c.positions[at], InService(s.Name, what))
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
		case DropsHeader(on, name):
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
func (c *checkRun) remainingClauses(statements []Statement) {
	written := map[position]bool{}
	for i := range statements {
		line := &statements[i]
		if !line.IsRestriction() || line.Context != InFile {
			continue
		}
		at := positionOf(line)
		if line.No && !written[at] && !line.Inherited {
			r := line.NamedRestriction()
			if others := OtherClauses(ServiceOrEmpty(c.View, line.Service), r); others != "" {
				c.warnf(at, "no %s removes nothing, and leaves %s: name the line's condition", at.word, others)
			}
		}
		written[at] = true
	}
}
