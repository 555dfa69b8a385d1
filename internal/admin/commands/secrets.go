package commands

import "regexp"

// secretValue matches a setting that sends servers a text which may be a credential. Its group is all
// before that text.
var secretValue = regexp.MustCompile(`((?:^|\s)(?:` +
	`header\s+request\s+(?:set|add)\s+\S+\s+|` +
	`health_header\s+\S+\s+|` +
	`health\s+(?:tcp|udp)\s+|` +
	`health\s+https?\s[^?]*\?` +
	`))\S.*`)

// withoutSecrets returns a line of settings, or a command, without what may be a credential. Such lines
// appear in the log and on the status page, whose readers need no token.
func withoutSecrets(line string) string {
	return secretValue.ReplaceAllString(line, "${1}(hidden)")
}
