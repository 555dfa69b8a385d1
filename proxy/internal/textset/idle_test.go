package textset

import (
	"strings"
	"testing"
)

func TestWhyALineMatchesNoClient(t *testing.T) {
	for line, want := range map[string]string{
		"GPTBot":               "",
		"GPT\u00a0Bot":         "no-break space",
		"GPT\u200bBot":         "invisible character",
		"GPT\u200dBot":         "",
		"“GPTBot”":             "curly quotes",
		`"“GPTBot”"`:           "",
		"User-agent: GPTBot":   "robots.txt",
		`"User-agent: GPTBot"`: "",
		"sitemap":              "",
		"rv:11":                "",
	} {
		if _, got := WhyIdle(line); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}
