package docs_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// composed are the messages that the program puts together from several strings, and the
// strings to look for.
var composed = map[string][]string{
	"no answer of a neighbour (no router is known)": {"no answer of %v", "a neighbour (no router is known)"},
	"no answer of the gateway ADDR":                 {"no answer of %v", "the gateway %v"},
	"the other node is heard by gossip":             {"the other node is heard by ", "gossip"},
	"refused ...: wrong key":                        {"refused %v (last ", "wrong key"},
	"disk: a sync takes 3 s":                        {"disk: a %s takes %d s"},
	"disk: write FILE: input/output error":          {"disk: %v %v"},
	"metrics: not from there":                       {"%v: not from there"},
	"web: not from there":                           {"%v: not from there"},
}

// reason matches what the table of `cluster` says with a fixed beginning and one of many reasons.
var reason = regexp.MustCompile(`^(no: |not formed yet, )(.+)`)

// TestQuotedMessagesExist looks for each message in the first column of the tables of messages
// among the strings of the source.
func TestQuotedMessagesExist(t *testing.T) {
	source, found := sourceStrings(t), 0
	for _, page := range pages(t) {
		for _, message := range quotedMessages(read(t, page)) {
			found++
			parts, ok := composed[message]
			if !ok {
				parts = []string{message}
				if m := reason.FindStringSubmatch(message); m != nil {
					parts = m[1:]
				}
			}
			for _, part := range parts {
				if !slices.ContainsFunc(source, hasMessage(part)) {
					t.Errorf("%s: `%s`: the program does not say %q", page, message, part)
				}
			}
		}
	}
	if found < 60 {
		t.Errorf("got %d messages, want 60 at least", found)
	}
}

func quotedMessages(page string) (all []string) {
	tables := regexp.MustCompile(`(?m)^\| (?:message|the node says) \|.*\n(?:\|.*\n)+`)
	quote := regexp.MustCompile("`([^`]+)`")
	for _, table := range tables.FindAllString(page, -1) {
		for row := range strings.Lines(table) {
			for _, m := range quote.FindAllStringSubmatch(strings.Split(row, "|")[1], -1) {
				all = append(all, m[1])
			}
		}
	}
	return all
}

// exampleValue is what the pages write where a format string has a verb.
var exampleValue = regexp.MustCompile(`\b(?:pen\d and pen\d|pen\d|eth\d|\d+(?:\.\d+)*(?: s)?|web$|ADDR|FILE|A|B)\b`)

// hasMessage returns a function that reports whether a format string has the message. Dots stand
// for any text.
func hasMessage(message string) func(format string) bool {
	message = exampleValue.ReplaceAllString(message, "\x00")
	fixed := strings.Split(strings.ReplaceAll(message, "...", "\x00"), "\x00")
	longest := slices.MaxFunc(fixed, func(a, b string) int { return len(a) - len(b) })
	pattern := regexp.MustCompile(strings.NewReplacer("\x00", `(?:%[.\d]*[a-z]|\d+)`, `\.\.\.`, ".*").Replace(regexp.QuoteMeta(message)))
	return func(format string) bool { return strings.Contains(format, longest) && pattern.MatchString(format) }
}
