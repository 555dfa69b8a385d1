package importer

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// dialogue reads the send and expect rules of tcp-check. pen can hold one HTTP exchange, or a
// dialogue with Redis.
func (h *haproxy) dialogue(c *check, rules []*statement) {
	http := h.httpDialogue(c, rules)
	redis := slices.ContainsFunc(rules, func(rule *statement) bool {
		command := strings.ToLower(strings.TrimSpace(rule.arg(2)))
		return rule.arg(1) == "send" && (command == "ping" || command == "info replication") || rule.arg(1) == "expect" && rule.arg(3) == "+PONG"
	})
	if redis {
		c.words = []string{"redis"}
	}
	for _, rule := range rules {
		if http || rule.arg(1) == "connect" || rule.arg(1) == "comment" || redis && h.redisRule(c, rule) {
			h.markTranslated(rule.at)
		} else {
			h.notes.add(danger, rule.at, "tcp-check", lostCheck)
		}
	}
}

var spelledRequest = regexp.MustCompile(`^(GET|HEAD|OPTIONS) (/\S*) HTTP/1\.[01]\r?\n(?i:Host: *([^\s:]+)\S*\r?\n|(?:Connection|User-Agent):.*\n)*\s*$`)

// httpDialogue reports whether the rules send an HTTP request and expect one text, and sets the check.
func (h *haproxy) httpDialogue(c *check, rules []*statement) bool {
	rules = slices.DeleteFunc(slices.Clone(rules), func(s *statement) bool { return s.arg(1) == "connect" || s.arg(1) == "comment" })
	sent := ""
	for ; len(rules) > 0 && rules[0].arg(1) == "send"; rules = rules[1:] {
		sent += rules[0].arg(2)
	}
	m := spelledRequest.FindStringSubmatch(sent)
	if m == nil || len(rules) != 1 {
		return false
	}
	rule := rules[0]
	text := map[string]string{"string": regexp.QuoteMeta(rule.arg(3)), "rstring": rule.arg(3)}[rule.arg(2)]
	expression, err := regexp.Compile(strings.TrimSpace(text))
	var e expectation
	for status := 200; status <= 599 && err == nil && text != ""; status++ {
		if end := strings.Replace(fmt.Sprint(status), "200", "200 OK", 1); expression.MatchString("HTTP/1.0 "+end) || expression.MatchString("HTTP/1.1 "+end) {
			e.statuses = append(e.statuses, status)
		}
	}
	if e.statuses == nil && (strings.Contains(text, "HTTP/") || !e.add(rule, m[1])) {
		return false
	}
	c.words, c.host = append([]string{"http", m[1], m[2]}, e.words()...), cmp.Or(m[3], c.host)
	h.notes.add(missing, rule.at, rule.subject(2), "`health http` tests the status or the body, and haproxy searched the whole response")
	return true
}

// redisRule reports whether `health redis` does what a rule asks for, and adjusts the check.
func (h *haproxy) redisRule(c *check, rule *statement) bool {
	switch rule.arg(1) + " " + rule.arg(2) {
	case "expect string", "expect rstring":
		answer := strings.TrimSpace(rule.arg(3))
		if answer == "role:master" {
			c.words = []string{"redis", "primary"}
		}
		return slices.Contains([]string{"role:master", "+PONG", "PONG", "+OK", "OK"}, answer)
	}
	command := strings.Fields(rule.arg(2))
	if rule.arg(1) != "send" || len(command) == 0 {
		return false
	}
	if !strings.EqualFold(command[0], "auth") {
		return slices.Contains([]string{"ping", "info", "quit"}, strings.ToLower(command[0]))
	}
	if c.password = true; len(command) > 2 {
		c.user = command[1]
	}
	h.notes.add(missing, rule.at, "tcp-check send AUTH", "the password is not copied: put it into the file that `health_password_file` names, on each node")
	return true
}
