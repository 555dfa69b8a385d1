package importer

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"

	"pen/internal/base/plaintext"
	"pen/internal/config"
)

// source is the text of a file, as lines.
type source struct {
	name  string
	lines []string
}

// word is a word of a line, without its quotes.
type word struct {
	text   string
	column int
	quoted bool
}

// statement is a line, or for keepalived what stands before a brace or the end of a line.
type statement struct {
	at    config.Pos
	words []word
}

// pos returns the position of word i, or of the statement if there is no such word.
func (s *statement) pos(i int) config.Pos {
	at := s.at
	if i < len(s.words) {
		at.Column = s.words[i].column
	}
	return at
}

// arg returns word i, or "" if there is none. The keyword is word 0.
func (s *statement) arg(i int) string {
	if i < len(s.words) {
		return s.words[i].text
	}
	return ""
}

// text is the words from the i-th on, joined by blanks.
func (s *statement) text(i int) string { return strings.Join(s.args(i), " ") }

// args are the words from the i-th on.
func (s *statement) args(i int) (all []string) {
	for ; i < len(s.words); i++ {
		all = append(all, s.words[i].text)
	}
	return all
}

// maxSource bounds a source file, in bytes. A file for pen's maximum of 256 services is far smaller.
const maxSource = 4 << 20

// readSource reads a file whole.
func readSource(name string) (*source, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxSource+1))
	if err != nil {
		return nil, err
	}
	return newSource(name, data)
}

func newSource(name string, data []byte) (*source, error) {
	if len(data) > maxSource {
		return nil, fmt.Errorf("%s: more than %d bytes", name, maxSource)
	}
	text := plaintext.Of(data)
	if strings.Contains(text, "\x00") {
		return nil, fmt.Errorf("%s: has zero bytes, expected text", name)
	}
	if !strings.Contains(text, "\n") { // old Mac files end their lines with CR alone
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	s := &source{name: name}
	for line := range strings.Lines(text) {
		s.lines = append(s.lines, blankInvisible(strings.TrimRight(line, "\r\n")))
	}
	return s, nil
}

// blankInvisible replaces the Unicode spaces and invisible characters that come from web pages and
// word processors with blanks. It writes one blank for each byte, so that columns do not change.
func blankInvisible(line string) string {
	for i, c := range line {
		if c >= 0x80 && (unicode.IsSpace(c) || unicode.Is(unicode.Cf, c)) {
			size := len(string(c))
			line = line[:i] + strings.Repeat(" ", size) + line[i+size:]
		}
	}
	return line
}

// isPen reports whether the text is a valid configuration of pen. isHaproxy alone cannot tell, since
// both languages have `listen` and `defaults`.
func (s *source) isPen() bool {
	statements, err := config.ParseReader(s.name, strings.NewReader(strings.Join(s.lines, "\n")))
	return err == nil && len(statements) > 0
}
