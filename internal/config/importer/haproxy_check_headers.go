package importer

import (
	"regexp"
	"slices"
	"strings"

	"pen/state"
)

const plainRequest = "a check sends no body, and a header only by `health_header NAME VALUE`, whose value is literal and not secret: " +
	"if the servers need more, `health exec` can run your own check"

// secretHeader matches the name of a header whose value may be a credential.
var secretHeader = regexp.MustCompile(`(?i)auth|login|pass|key|token|secret|cookie|session|signature|credential`)

// addHeader adds a header to the check, and reports whether the servers then get it as they did from
// haproxy. It refuses a value with a %, which begins a variable, and a credential, which
// `health_header` would show to every viewer.
func (c *check) addHeader(name, value string) bool {
	header := state.HealthHeader{Name: name, Value: value}
	switch {
	case strings.EqualFold(name, "connection"):
		return strings.EqualFold(value, "close") // as in every check
	case value == "", header.Check() != nil, len(c.headers) == state.MaxHealthHeaders:
		return false
	case strings.Contains(value, "%"), strings.Join(strings.Fields(value), " ") != value, secretHeader.MatchString(name):
		return false
	case slices.ContainsFunc(c.headers, func(other state.HealthHeader) bool { return other.Key() == header.Key() }):
		return false
	}
	c.headers = append(c.headers, header)
	return true
}

// addHeadersAfterVersion reads the lines that follow the VERSION of `option httpchk`, apart from Host.
// It reports whether the check sends all of them.
func (c *check) addHeadersAfterVersion(text string) (complete bool) {
	head, body, _ := strings.Cut(text, "\r\n\r\n")
	lines := strings.Split(strings.TrimSuffix(head, "\r\n"), "\n")
	hasHeader := func(text string) bool { return otherHeader.MatchString(hostHeader.ReplaceAllString(text, "")) }
	if !hasHeader(text) {
		return true
	}
	complete = body == "" && !hasHeader(lines[0])
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ":")
		if strings.EqualFold(name, "host") {
			continue
		}
		added := c.addHeader(name, strings.TrimSpace(value))
		complete = complete && added
	}
	return complete
}
