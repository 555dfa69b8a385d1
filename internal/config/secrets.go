package config

import "regexp"

// secretValue matches a setting with a text that may be a credential: one that servers get, or that a
// condition looks for. Its group is all before that text.
var secretValue = regexp.MustCompile(`((?:^|\s)(?:` +
	`header\s+request\s+(?:set|add)\s+\S+\s+|` +
	`health_header\s+\S+\s+|` +
	`if\s+header\s+\S+\s+|` +
	`health\s+(?:tcp|udp)\s+|` +
	`health\s+https?\s[^?]*\?` +
	`))\S.*`)

// WithoutSecrets returns a line of settings, or a command, without what may be a credential. Such lines
// appear in the log and on the status page, whose readers need no token.
func WithoutSecrets(line string) string {
	return secretValue.ReplaceAllString(line, "${1}(hidden)")
}
