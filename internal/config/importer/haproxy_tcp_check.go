package importer

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"pen/internal/config"
)

// dialogue translates the send and expect rules of tcp-check. A check of pen can do one HTTP exchange,
// a dialogue with Redis, or one exchange of texts.
func (h *haproxy) dialogue(c *check, rules []*statement) {
	http := h.httpDialogue(c, rules)
	redis := slices.ContainsFunc(rules, func(rule *statement) bool {
		command := strings.ToLower(strings.TrimSpace(rule.arg(2)))
		return (rule.arg(1) == "send" && (command == "ping" || command == "info replication")) ||
			(rule.arg(1) == "expect" && rule.arg(3) == "+PONG")
	})
	if redis {
		c.words = []string{"redis"}
	}
	var rest []*statement
	for _, rule := range rules {
		if http || rule.arg(1) == "connect" || rule.arg(1) == "comment" || (redis && h.redisRule(c, rule)) {
			h.markTranslated(rule.at)
		} else {
			rest = append(rest, rule)
		}
	}
	exchanged := rest != nil && c.exchange(rules)
	for _, rule := range rest {
		if exchanged {
			h.markTranslated(rule.at)
		} else {
			h.notes.add(danger, rule.at, "tcp-check", lostCheck)
			h.notes.add(needless, rule.at, "tcp-check", "`health tcp SEND EXPECT` sends one text and waits for another")
		}
	}
}

// login matches a text that may have a password, which everybody who sees the check could read.
var login = regexp.MustCompile(`(?i)\b(auth|authorization|login|pass|password)\b`)

// exchange reports whether the rules send at most one text and then expect one, over a plain
// connection, and sets the check.
func (c *check) exchange(rules []*statement) bool {
	rules = slices.DeleteFunc(slices.Clone(rules), func(s *statement) bool { return s.arg(1) == "comment" })
	if rules[0].arg(1) == "connect" && !slices.Contains(rules[0].args(2), "send-proxy") {
		rules = rules[1:]
	}
	send, expect := "", literal(rules[len(rules)-1], "expect string", "expect binary")
	if len(rules) == 2 {
		send = literal(rules[0], "send", "send-binary")
	}
	if expect == "" || (len(rules) > 1 && send == "") || c.tls || c.wrapped || login.MatchString(send) {
		return false
	}
	word := func(text string) string { return cmp.Or(strings.ReplaceAll(escapeText(text), `"`, `\x22`), `""`) }
	if new(config.Draft).Add("", "health", "tcp", word(send), word(expect)) != nil {
		return false
	}
	c.words = []string{"tcp", word(send), word(expect)}
	return true
}

// literal returns the text of a rule whose words before the text are exactly plain, or the decoded
// text if they are exactly hexadecimal. Otherwise it returns "".
func literal(rule *statement, plain, hexadecimal string) string {
	args := rule.args(1)
	if len(args) == 0 {
		return ""
	}
	switch text := args[len(args)-1]; strings.Join(args[:len(args)-1], " ") {
	case plain:
		return text
	case hexadecimal:
		if decoded, err := hex.DecodeString(text); err == nil {
			return string(decoded)
		}
	}
	return ""
}

var spelledRequest = regexp.MustCompile(`^(GET|HEAD|OPTIONS) (/\S*) HTTP/1\.[01]\r?\n(?i:Host: *([^\s:]+)\S*\r?\n|(?:Connection|User-Agent):.*\n)*\s*$`)

// httpDialogue reports whether the rules send an HTTP request and expect one text, and sets the check.
func (h *haproxy) httpDialogue(c *check, rules []*statement) bool {
	rules = slices.DeleteFunc(slices.Clone(rules), func(s *statement) bool {
		return s.arg(1) == "connect" || s.arg(1) == "comment"
	})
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
	c.password = true
	if len(command) > 2 {
		c.user = command[1]
	}
	h.notes.add(missing, rule.at, "tcp-check send AUTH", "the password is not copied: put it into the file that `health_password_file` names, on each node")
	return true
}
