package report

import (
	"strings"
	"testing"
)

func TestWrap(t *testing.T) {
	long := strings.Repeat("µ", 96)
	for _, c := range []struct{ name, text, want string }{
		{"full line", long + " one\n\n", long + " one\n\n"},
		{"paragraph", long + " one two\n", long + " one\ntwo\n"},
		{"list item", "- " + long + " one", "- " + long + "\n  one"},
		{"code span", long + " `go run`, then", long + "\n`go run`, then"},
		{"table", "| " + long + " | one |", "| " + long + " | one |"},
		{"heading", "# " + long + " one", "# " + long + " one"},
	} {
		if got := wrap(c.text); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
