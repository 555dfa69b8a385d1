package config

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"pen/state"
)

// savedAgain are the ways in which people, editors and spreadsheets save a file again, and
// the cause that is named where it can not be read the same.
var savedAgain = []struct {
	name  string
	save  func(text string) string
	cause string
}{
	{"as it was", func(s string) string { return s }, ""},
	{"byte order mark", func(s string) string { return "\ufeff" + s }, ""},
	{"Windows", func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }, ""},
	{"Windows, twice", func(s string) string { return strings.ReplaceAll(s, "\n", "\r\r\n") }, ""},
	{"two systems", func(s string) string { return strings.Replace(s, "\n", "\r\n", strings.Count(s, "\n")/2) }, ""},
	{"no last line end", func(s string) string { return strings.TrimSuffix(s, "\n") }, ""},
	{"empty lines at the end", func(s string) string { return s + "\n\r\n  \n\t\n" }, ""},
	{"end of file of DOS", func(s string) string { return s + "\x1a" }, `unknown keyword "\x1a"`},
	{"blanks at the ends of lines", func(s string) string { return strings.ReplaceAll(s, "\n", " \t \n") }, ""},
	{"indented", func(s string) string { return "    " + strings.ReplaceAll(s, "\n", "\n\t") }, ""},
	{"tabs for blanks", func(s string) string { return strings.ReplaceAll(s, " ", "\t") }, ""},
	{"columns", func(s string) string { return strings.ReplaceAll(s, " ", "    ") }, ""},
	{"comments in other scripts", func(s string) string { return "# Büro, 渋谷, офис, 👩‍💻 №\u00a042\n" + s }, ""},
	{"a comment in Latin-1", func(s string) string { return "# B\xfcro\n" + s }, ""},
	{"old Mac", func(s string) string { return strings.ReplaceAll(s, "\n", "\r") }, "a carriage return (CR) without a line feed"},
	{"UTF-16", func(s string) string { return inUTF16(binary.LittleEndian, "\ufeff"+s) }, ""},
	{"UTF-16, the other way", func(s string) string { return inUTF16(binary.BigEndian, "\ufeff"+s) }, ""},
	{"UTF-16 without a mark", func(s string) string { return inUTF16(binary.LittleEndian, s) }, "zero byte"},
	{"zeros after a crash", func(s string) string { return strings.Repeat("\x00", len(s)) }, "a zero byte, expected text"},
	{"blanks of a web page", func(s string) string { return inStatements(s, " ", "\u00a0") }, "invisible character (U+00A0)"},
	{"nothing that is there", func(s string) string { return inStatements(s, "server", "\u200bserver") }, "invisible character (U+200B)"},
	{"quoted lines of a spreadsheet", func(s string) string { return inStatements(s, "server", `"server`) }, `"\"server", expected a keyword and its arguments`},
	{"columns of a spreadsheet", func(s string) string { return inStatements(s, " ", ",") }, "expected a keyword and its arguments"},
	{"columns of a European one", func(s string) string { return inStatements(s, " ", ";") }, "expected a keyword and its arguments"},
	{"capitals of a phone", func(s string) string { return inStatements(s, "server", "Server") }, `unknown keyword "Server", did you mean "server"`},
}

// inStatements replaces something outside of comments.
func inStatements(text, old, by string) string {
	lines := strings.Split(text, "\n")
	for i, l := range lines {
		if !strings.HasPrefix(l, "#") {
			lines[i] = strings.ReplaceAll(l, old, by)
		}
	}
	return strings.Join(lines, "\n")
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, c := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, c)
	}
	return string(b)
}

// A sample that is saved again is read the same, or refused with the cause: as the file of
// a start, and as one that is included.
func TestSamplesSavedAgain(t *testing.T) {
	samples := map[string]string{}
	for _, name := range []string{"one", "three", "tls", "access"} {
		text, err := os.ReadFile(filepath.Join("..", "..", "deploy", "examples", name+".conf"))
		if err != nil {
			t.Fatal(err)
		}
		samples[name] = string(text)
	}
	t.Chdir(t.TempDir())
	for sample, text := range samples {
		want := comesTo(t, text, "pen.conf")
		for _, c := range savedAgain {
			saved := c.save(text)
			for _, through := range []string{"pen.conf", "more.conf"} {
				got := comesTo(t, saved, through)
				if c.cause == "" && got != want || c.cause != "" && !strings.Contains(got, c.cause) {
					t.Errorf("%s, %s, through %s: got\n%s\nwant %s\n%s", sample, c.name, through, got, c.cause, want)
				}
				if c.cause != "" && strings.Count(got, "\n") > strings.Count(text, "\n")+2 {
					t.Errorf("%s, %s: more messages than lines:\n%s", sample, c.name, got)
				}
			}
		}
	}
}

// comesTo is what a file asks for, or why it can not be read.
func comesTo(t *testing.T, text, through string) string {
	t.Helper()
	if err := os.WriteFile("pen.conf", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("more.conf", []byte("include pen.conf\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	statements, err := ParseFile(through)
	if err != nil {
		return err.Error()
	}
	p := plan(t, statements)
	return ops(state.Ops(p.View)) + write(t, p.View, p.Local)
}
