package linefile

import (
	"strings"
	"testing"
)

func TestAnIdleLineIsNamedAndItsFileLoadsWhole(t *testing.T) {
	const key = "0123456789abcdef"
	for _, c := range []struct {
		kind       Kind
		line, want string
	}{
		{Texts, "Sogou\u00a0spider", "no-break space"},
		{Texts, "\"GPT\u200bBot\"", "invisible"},
		{Texts, "“GPTBot”", "curly quotes"},
		{Texts, "User-agent: GPTBot", "robots.txt"},
		{Texts, "Disallow: /", "robots.txt"},
		{Texts, "GPTBot\u00a0", ""},
		{Texts, "GPTBot # “the\u00a0first”", ""},
		{Texts, `"User-Agent: Mozilla"`, ""},
		{Texts, "Sitemap", ""},
		{Texts, "\U0001f469\u200d\U0001f4bb", ""},
		{Texts, "https://example.com/allow:", ""},
		{Texts, "Bücher’s bot", ""},
		{Keys, `bob "` + key + `"`, "quotes"},
		{Keys, `bob '` + key + `' # May`, "quotes"},
		{Keys, `bob !"` + key + `"`, ""},
		{Keys, `bob ` + key + ` # "May"`, ""},
	} {
		contents, err := Parse(c.kind, []byte("ann another-key-0123456789\n"+c.line))
		if err != nil {
			t.Fatalf("%q: %v", c.line, err)
		}
		switch idle := contents.Idle; {
		case c.want == "" && len(idle) == 0:
		case c.want == "" || len(idle) != 1 || idle[0].Number != 2 || !strings.Contains(idle[0].Why, c.want):
			t.Errorf("%q: got %+v, want %q", c.line, idle, c.want)
		case len(contents.Entries()) != 2:
			t.Errorf("%q: got the entries %q, want both", c.line, contents.Entries())
		}
	}
}
