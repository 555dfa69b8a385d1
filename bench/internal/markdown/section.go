package markdown

import (
	"fmt"
	"os"
	"strings"
)

// A Section is the part of a document that one program writes: what stands between two marker
// lines. The rest belongs to people and to the other programs.
type Section struct{ Begin, End string }

// Check returns an error if Rewrite would not find the section in the file. Call it before the time
// for measuring is spent.
func (s Section) Check(path string) error {
	_, _, err := s.around(path)
	return err
}

// Rewrite replaces the section in the file by text, wrapped.
func (s Section) Rewrite(path, text string) error {
	before, after, err := s.around(path)
	if err != nil {
		return err
	}
	section := s.Begin + "\n\n" + Wrap(strings.TrimSpace(text)) + "\n\n" + s.End + "\n"
	return os.WriteFile(path, []byte(before+section+after), 0o644)
}

// around returns what the file has before and after the section and its markers.
func (s Section) around(path string) (before, after string, err error) {
	document, err := os.ReadFile(path)
	if err != nil {
		return "", "", err
	}
	before, rest, ok := strings.Cut(string(document), s.Begin+"\n")
	if !ok {
		return "", "", fmt.Errorf("%s: no line %q", path, s.Begin)
	}
	if _, after, ok = strings.Cut(rest, s.End+"\n"); !ok {
		return "", "", fmt.Errorf("%s: no line %q after the first", path, s.End)
	}
	return before, after, nil
}
