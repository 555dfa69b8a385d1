package textfmt

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestTruncate(t *testing.T) {
	for _, c := range []struct {
		s     string
		limit int
		want  string
	}{
		{"abc", 3, "abc"},
		{"abc", 2, "ab"},
		{"abc", 0, ""},
		{"aäb", 2, "a"},
		{"aäb", 3, "aä"},
		{"😀", 3, ""},
		{"\x80\x80\x80\x80\x80\x80", 5, "\x80\x80\x80\x80\x80"},
	} {
		if got := Truncate(c.s, c.limit); got != c.want {
			t.Errorf("Truncate(%q, %d) = %q, want %q", c.s, c.limit, got, c.want)
		}
	}
}

func FuzzTruncate(f *testing.F) {
	f.Add("aä€😀", uint8(7))
	f.Fuzz(func(t *testing.T, s string, n uint8) {
		limit := int(n)
		got := Truncate(s, limit)
		if !strings.HasPrefix(s, got) || len(got) > limit || len(got) <= min(len(s), limit)-utf8.UTFMax {
			t.Errorf("Truncate(%q, %d) = %q", s, limit, got)
		}
		if utf8.ValidString(s) && !utf8.ValidString(got) {
			t.Errorf("Truncate(%q, %d) = %q, which ends within a character", s, limit, got)
		}
	})
}

func TestPrintable(t *testing.T) {
	if got, want := Printable("ä\n\x00\x1b[2J\x7f\u202e\xff"), "ä   [2J  \ufffd"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLists(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{And(nil), ""},
		{And([]string{"a"}), "a"},
		{And([]string{"a", "b"}), "a and b"},
		{Or([]string{"a", "b", "c"}), "a, b or c"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}

func TestEscapeControls(t *testing.T) {
	for in, want := range map[string]string{
		"a \"é\" \\\t\n": "a \"é\" \\\t\n",
		"\x1b[2J\r":      `\x1b[2J\r`,
		"\u202e\u00a0":   `\u202e\u00a0`,
		"\xff\ufffd":     `\xff` + "\ufffd",
	} {
		if got := EscapeControls(in); got != want {
			t.Errorf("%q: got %q, want %q", in, got, want)
		}
	}
}

func TestWrap(t *testing.T) {
	for _, c := range []struct {
		text  string
		width int
		want  string
	}{
		{"één twéé", 8, "één twéé\n"},
		{"one twos three\nfour\n", 8, "one twos\n  three\nfour\n"},
		{"abcdefghijklmno", 8, "abcdefgh\n  ijklmn\n  o\n"},
		{"one two three", 0, "one two three"},
	} {
		if got := Wrap(c.text, c.width, "  "); got != c.want {
			t.Errorf("%q at %d: got %q, want %q", c.text, c.width, got, c.want)
		}
	}
}
