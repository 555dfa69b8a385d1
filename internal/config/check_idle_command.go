package config

import "pen/state"

// IdleWarning returns why an access or TLS command has no effect, or "" if it has one. after is the
// state with the command applied.
//
// Unlike a line of a file, such a command is never refused. Commands come one at a time, and the safe
// order puts client_acl or ssl_certificate before the listen that it needs.
func (s *Statement) IdleWarning(after *state.View, local *Local) string {
	service := after.Service(s.Service)
	if !declarations[s.Keyword.Name].guards || service == nil || after.IsUnusedDefault(service) { // the reply already warns of an unused default service
		return ""
	}
	c := checks{Plan: &Plan{View: after, Local: *local}, entriesOf: entriesByTarget(after), ineffective: map[position]bool{}}
	if found := c.idleLines([]Statement{*s}); len(found) > 0 {
		return found[0].What
	}
	return ""
}
