package importer

import (
	"slices"
	"strings"
)

// dialogue reads the send and expect rules of tcp-check. The one dialogue that pen can hold is
// that with Redis.
func (h *haproxy) dialogue(c *check, rules []*statement) {
	redis := slices.ContainsFunc(rules, func(rule *statement) bool {
		command := strings.ToLower(strings.TrimSpace(rule.arg(2)))
		return rule.arg(1) == "send" && (command == "ping" || command == "info replication") || rule.arg(1) == "expect" && rule.arg(3) == "+PONG"
	})
	if redis {
		c.words = []string{"redis"}
	}
	for _, rule := range rules {
		if rule.arg(1) == "connect" || rule.arg(1) == "comment" || redis && h.redisRule(c, rule) {
			h.markTranslated(rule.at)
		} else {
			h.notes.add(danger, rule.at, "tcp-check", lostCheck)
		}
	}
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
