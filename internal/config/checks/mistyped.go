package checks

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"pen/internal/config"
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

// cutValues warns about each comment that looks like a part of the value before it, as in
// `color: #fff`.
func (c *checkRun) cutValues(statements []config.Statement) {
	warned := map[config.Pos]bool{} // each service has a copy of the lines of `defaults`
	for i := range statements {
		s := &statements[i]
		spelling := s.HashSpelling()
		if spelling == "" || s.No || s.Context != config.InFile || warned[s.Pos] {
			continue
		}
		if _, comment := s.Words(); len(comment) > 0 && strings.Trim(comment[0], "#") != "" {
			warned[s.Pos] = true
			c.warnOfLinef(s, "%s: %.40q begins a comment: if it belongs to the value, %s; otherwise put a space after the #", s.Keyword.Name, comment[0], spelling)
		}
	}
}

// bareTimes refuses the times that need a unit. A classic option has none, and `write` means seconds.
func (c *checkRun) bareTimes(statements []config.Statement) {
	reported := map[config.Pos]bool{} // a line of `defaults` has a copy in each service
	for i := range statements {
		s := &statements[i]
		isExempt := s.Generated || s.IsClassicArgument() || reported[s.Pos]
		if isExempt || len(s.Args) != 1 || !s.Keyword.LacksUnit(s.Args[0].Text) {
			continue
		}
		words, _ := s.Words() // Args has the time in seconds, however it was written
		if value := words[len(words)-1]; s.Keyword.LacksUnit(value) {
			reported[s.Pos] = true
			taken, _ := time.ParseDuration(value + "s") // 0 if it is out of range
			what := fmt.Sprintf("%s %s would be %v: write %[2]sms, or %[2]ss", s.Keyword.Name, value, taken)
			c.findings = append(c.findings, c.finding(true, s.Pos, what))
		}
	}
}

// mayEndInSemicolon has the headers whose values are lists with that separator.
var mayEndInSemicolon = []string{
	"content-security-policy", "content-security-policy-report-only", "cookie", "feature-policy", "set-cookie", "strict-transport-security",
}

// applicationCookies are the session cookies of Java, PHP and Keycloak. Guides to stickiness often name
// them, so operators may give one to `cookie` by mistake.
var applicationCookies = []string{"JSESSIONID", "PHPSESSID", "AUTH_SESSION_ID"}

func isInQuotes(text string) bool {
	return len(text) > 1 && (text[0] == '"' || text[0] == '\'') && text[len(text)-1] == text[0]
}

// rules reports values that are probably mistyped.
func (c *checkRun) rules(s *state.Service) {
	c.freeTexts(s)
	if isInQuotes(s.HTTP.RespondBody) {
		c.warnf(position{s.Name, "respond", 0}, "respond: the quotes are sent as part of the body")
	}
	for _, rule := range s.Headers {
		at := position{s.Name, "header " + rule.Header(), 0}
		if inside := strings.Trim(rule.Value, `"`); rule.Value == `"`+inside+`"` &&
			!spoilsProtection(rule) &&
			!strings.Contains(inside, `"`) &&
			strings.ContainsAny(inside, " =$") {
			c.warnf(at, "header %s: the quotes are sent as part of the value", rule.Name)
		}
		if strings.HasSuffix(rule.Value, ";") && !slices.Contains(mayEndInSemicolon, strings.ToLower(rule.Name)) {
			c.warnf(at, "header %s: the final semicolon is sent as part of the value", rule.Name)
		}
	}
	if slices.Contains(applicationCookies, s.HTTP.Cookie) && !s.HashesKey() {
		c.warnf(position{s.Name, "cookie", 0}, "pen sets the cookie %s itself, so it overwrites the application's, and users lose their sessions: "+
			"use another name, as in `sticky cookie route`", s.HTTP.Cookie)
	}
	c.sharedCookies(s)
}

// ignoredLines warns of the lines that are accepted only for the sake of old files.
func (c *checkRun) ignoredLines(statements []config.Statement) {
	for i := range statements {
		s := &statements[i]
		switch why := s.WhyIgnored(); {
		case s.Quiet:
		case why != "":
			c.warnOfLinef(s, "%q does nothing: %s", s.Text, why)
		case s.Keyword.Kind == config.KindIgnored && !s.No:
			c.warnOfLinef(s, "%q does nothing; remove it", s.Text)
		}
	}
}

// noHTTPErrors refuses `no http_errors`, which says the opposite of what happens.
func (c *checkRun) noHTTPErrors(statements []config.Statement) {
	reported := map[config.Pos]bool{} // a line of `defaults` has a copy in each service
	for i := range statements {
		if s := &statements[i]; s.No && s.Keyword.Name == "http_errors" && !s.Omitted && !reported[s.Pos] {
			reported[s.Pos] = true
			c.addIdleGuard(s.Pos, "no http_errors has no effect, since clients always get status 502 or 503: remove the line")
		}
	}
}

// placeholders reports a host such as ${WEB}, which a template has left. No lookup is needed to refuse it.
func (c *checkRun) placeholders(statements []config.Statement) {
	for i := range statements {
		s := &statements[i]
		for _, host := range s.HostNames() {
			if strings.ContainsAny(host, "${}%<>@") {
				what := host + " is no host name, and pen expands no variables: write the name, or pass the file through envsubst"
				c.findings = append(c.findings, c.finding(true, s.Pos, config.InService(s.Service, what)))
			}
		}
	}
}
