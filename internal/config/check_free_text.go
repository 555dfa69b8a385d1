package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"pen/state"
)

// A header's value and the body of `respond` are the rest of their line. Words that have a meaning there in
// haproxy or nginx would be sent as text, and the line would not protect what its author believes.

// finalCondition finds words that read like a condition, rather than like a sentence: one of `path`, an
// anonymous or negated one of haproxy, or the name of a single ACL.
var finalCondition = regexp.MustCompile(`(?:^| )(if|unless) +(?:(?:method|client|header) |[{!]|[\w.:-]*\w$)`)

// protectingHeaders are the response headers that protect a site's users, and that browsers ignore if the
// value is malformed.
var protectingHeaders = []string{
	"cache-control", "content-security-policy", "referrer-policy", "strict-transport-security", "x-content-type-options", "x-frame-options",
}

// misspeltProtection finds the quotes, and the word `always` of nginx, in a value of protectingHeaders.
var misspeltProtection = regexp.MustCompile(`^["']| always;?$`)

// freeTexts refuses the bodies and header values of s that were hardly meant as text.
func (c *checkRun) freeTexts(s *state.Service) {
	c.conditionAsText(position{s.Name, "respond", 0}, s.HTTP.RespondBody)
	for _, rule := range s.Headers {
		at := position{s.Name, "header " + rule.Header(), 0}
		c.conditionAsText(at, rule.Value)
		if spoilsProtection(rule) {
			c.refuseWordsf(at, "browsers would ignore %s, since the rest of the line is its value: remove the quotes and any `always`", rule.Name)
		}
	}
}

func (c *checkRun) conditionAsText(at position, text string) {
	if found := finalCondition.FindStringSubmatch(text); found != nil {
		c.refuseWordsf(at, "%s takes no condition, so `%s` would be sent as text, whoever the client is: use path, route or divert; "+
			"if it is text, write that word with a capital letter", at.word, found[1])
	}
}

func spoilsProtection(rule state.HeaderRule) bool {
	return rule.Response &&
		(rule.Action == state.HeaderSet || rule.Action == state.HeaderAdd) &&
		slices.Contains(protectingHeaders, strings.ToLower(rule.Name)) &&
		misspeltProtection.MatchString(rule.Value)
}

// refuseWordsf is refusef for a mistake in a line's own words. It also applies to an idle line, since a
// command can put that into effect without repeating it.
func (c *checkRun) refuseWordsf(at position, what string, args ...any) {
	c.findings = append(c.findings, c.finding(true, c.positions[at], InService(at.service, fmt.Sprintf(what, args...))))
}
