package plaintext

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestMarkSelectsTheEncoding(t *testing.T) {
	for _, c := range []struct{ name, contents, want string }{
		{"empty", "", ""},
		{"shorter than a mark", "a", "a"},
		{"only a mark", "\ufeff", ""},
		{"UTF-8", "é\r\n", "é\r\n"},
		{"UTF-8 with a mark", "\ufeffé\r\n", "é\r\n"},
		{"UTF-16LE", "\xff\xfe\xe9\x00\n\x00", "é\n"},
		{"UTF-16BE", "\xfe\xff\x00\xe9\x00\n", "é\n"},
		{"Latin-1, as in a password", "caf\xe9", "caf\xe9"},
		{"a later mark", "a\n\ufeffb", "a\n\ufeffb"},
	} {
		if got := Of([]byte(c.contents)); got != c.want {
			t.Errorf("Of, %s: got %q, want %q", c.name, got, c.want)
		}
		got, err := io.ReadAll(Reader(iotest.OneByteReader(strings.NewReader(c.contents))))
		if string(got) != c.want || err != nil {
			t.Errorf("Reader, %s: got %q, %v, want %q", c.name, got, err, c.want)
		}
	}
}

func TestJoinedFilesLoseEveryMark(t *testing.T) {
	if got, want := OfJoined([]byte("\ufeffa\n\ufeffb\n")), "a\nb\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
