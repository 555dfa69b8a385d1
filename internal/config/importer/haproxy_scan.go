package importer

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"pen/internal/config"
)

// environment holds the environment variables that haproxy would see.
type environment struct {
	set    map[string]string // the variables that the file itself sets
	lookup func(string) (string, bool)
}

func (e *environment) value(name string) (string, bool) {
	if v, ok := e.set[name]; ok {
		return v, true
	}
	return e.lookup(name)
}

// scanner cuts a line of haproxy into words (section 2.2 of its manual): blanks separate, a
// backslash and quotes keep what follows, '#' begins a comment, and variables count within
// double quotes.
type scanner struct {
	line string
	at   int
	env  *environment

	word    strings.Builder
	words   []word
	quote   byte
	unknown []string // variables that are not set, even if the line has a default
	values  int      // bytes that the values of variables have added to the line
}

// maxValues bounds what variables add to a line, in bytes.
const maxValues = 64 << 10

// scanError is a line that can not be cut into words.
type scanError struct {
	column int
	what   string
}

func (e *scanError) Error() string { return e.what }

func scanHaproxy(line string, env *environment) ([]word, []string, error) {
	s := scanner{line: line, env: env}
	begun, quoted, column := false, false, 0
	end := func() {
		if begun {
			s.words = append(s.words, word{text: s.word.String(), column: column, quoted: quoted})
		}
		s.word.Reset()
		begun, quoted = false, false
	}
	opened := 0
	for s.at < len(line) {
		c := line[s.at]
		blank := c == ' ' || c == '\t' || c == '\r' || c == '\v' || c == '\f'
		if s.quote == 0 && (blank || c == '#') {
			end()
			if c == '#' {
				return s.words, s.unknown, nil
			}
			s.at++
			continue
		}
		if !begun {
			begun, column = true, s.at+1
		}
		switch {
		case c == s.quote:
			s.quote = 0
			s.at++
		case s.quote == 0 && (c == '"' || c == '\''):
			s.quote, quoted, opened = c, true, s.at+1
			s.at++
		case c == '\\' && s.quote != '\'':
			if err := s.escape(); err != nil {
				return nil, nil, err
			}
		case c == '$' &&
			(s.quote == '"' || (s.quote == 0 && (strings.HasPrefix(line[s.at:], "${") || s.inAddress()))):
			if err := s.variable(); err != nil {
				return nil, nil, err
			}
		default:
			s.word.WriteByte(c)
			s.at++
		}
	}
	if s.quote != 0 {
		return nil, nil, &scanError{opened, fmt.Sprintf("the quote %c is not closed", s.quote)}
	}
	end()
	return s.words, s.unknown, nil
}

// inAddress reports whether the word is an address, in which variables count without quotes too.
func (s *scanner) inAddress() bool {
	return (len(s.words) == 1 && s.words[0].text == "bind") ||
		(len(s.words) == 2 && s.words[0].text == "server")
}

// escape reads an escape sequence. Before a character that it does not escape, a backslash stands for
// itself.
func (s *scanner) escape() error {
	rest := s.line[s.at+1:]
	if rest == "" {
		return &scanError{s.at + 1, "a backslash ends the line"}
	}
	used := 2
	switch c := rest[0]; c {
	case ' ', '\\', '#', '"', '\'', '$':
		s.word.WriteByte(c)
	case 'n', 'r', 't':
		s.word.WriteByte(map[byte]byte{'n': '\n', 'r': '\r', 't': '\t'}[c])
	case 'x':
		n, err := strconv.ParseUint(rest[1:min(len(rest), 3)], 16, 8)
		if err != nil || len(rest) < 3 {
			return &scanError{s.at + 1, `\x without two hexadecimal digits`}
		}
		s.word.WriteByte(byte(n))
		used = 4
	default:
		s.word.WriteByte('\\')
		used = 1
	}
	s.at += used
	return nil
}

// variable reads $NAME, ${NAME} and ${NAME-DEFAULT}.
func (s *scanner) variable() error {
	rest := s.line[s.at+1:]
	braces := strings.HasPrefix(rest, "{")
	if braces {
		rest = rest[1:]
	}
	n := 0
	for n < len(rest) &&
		(rest[n] == '_' ||
			(rest[n] >= '0' && rest[n] <= '9') ||
			(rest[n]|0x20 >= 'a' && rest[n]|0x20 <= 'z')) {
		n++
	}
	name, used := rest[:n], 1+n
	value, known := s.env.value(name)
	if braces {
		end := strings.IndexByte(rest, '}')
		if end < n || n == 0 {
			return &scanError{s.at + 1, "a variable without its closing brace"}
		}
		used = 1 + end + 2
		if instead, ok := strings.CutPrefix(rest[n:end], "-"); ok && !known {
			value = instead
		}
	}
	if !known && name != "" {
		s.unknown = append(s.unknown, name)
	}
	s.values += len(value)
	if s.values > maxValues {
		return &scanError{s.at + 1, "the values of its variables make the line too long"}
	}
	s.word.WriteString(value)
	s.at += used
	return nil
}

// haproxySections are the words that begin a section.
var haproxySections = map[string]bool{
	"global": true, "defaults": true, "listen": true, "frontend": true, "backend": true,
	"peers": true, "resolvers": true, "userlist": true, "mailers": true, "program": true, "cache": true, "ring": true,
	"log-forward": true, "http-errors": true, "fcgi-app": true, "crt-store": true, "traces": true, "acme": true, "log-profile": true, "ruleset": true,
}

// unsetVariable is the note for a variable without a value. haproxy's unit may set variables that the
// operator's shell lacks.
const unsetVariable = "is not set: import again with haproxy's environment variables, unless they lack it too"

// scan splits the lines of a file into words, and passes each statement to h.line unless a conditional
// directive excludes it.
func (h *haproxy) scan(s *source) {
	for i, text := range s.lines {
		at := config.Pos{File: s.name, Line: i + 1}
		words, unknown, err := scanHaproxy(text, &h.env)
		if e, ok := errors.AsType[*scanError](err); ok {
			at.Column = e.column
			h.notes.mistake(at, "%s", e.what)
			continue
		}
		if len(words) == 0 {
			continue
		}
		line := &statement{at: at, words: words}
		if (h.conditions.met() && !isUnneeded(line)) || line.arg(0) == ".elif" {
			for _, name := range unknown {
				h.notes.add(blocking, at, "$"+name, unsetVariable)
			}
		}
		if !h.conditions.directive(h, line) && h.conditions.met() {
			h.line(line)
		}
	}
	h.conditions.end(h)
}
