package importer

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pen/internal/config"
)

// block is a statement of keepalived with what stands between its braces.
type block struct {
	statement
	inner []*block
}

// last returns the last statement in b that begins with the word, or nil. b may be nil.
func (b *block) last(word string) (found *block) {
	if b == nil {
		return nil
	}
	for _, s := range b.inner {
		if s.arg(0) == word {
			found = s
		}
	}
	return found
}

// maxNesting bounds braces within braces; keepalived knows four.
const maxNesting = 16

// keepalivedParser makes a tree of lines and braces.
type keepalivedParser struct {
	notes     *Notes
	values    map[string]string // $NAME=VALUE
	open      []*block          // outermost first; the first one is the file
	including []string
	files     int
	lines     []config.Pos
}

// parse reads a file into the innermost open block.
func (k *keepalivedParser) parse(s *source) {
	k.including = append(k.including, s.name)
	defer func() { k.including = k.including[:len(k.including)-1] }()
	outside := len(k.open)
	for i := 0; i < len(s.lines); i++ {
		at := config.Pos{File: s.name, Line: i + 1}
		text := s.lines[i]
		for strings.HasSuffix(text, "\\") && i+1 < len(s.lines) { // goes on in the next line
			i++
			text = strings.TrimSuffix(text, "\\") + " " + strings.TrimSpace(s.lines[i])
		}
		k.line(at, text)
	}
	for len(k.open) > outside {
		last := k.open[len(k.open)-1]
		k.notes.mistake(last.pos(0), "%s { is not closed", last.arg(0))
		k.open = k.open[:len(k.open)-1]
	}
}

func (k *keepalivedParser) line(at config.Pos, text string) {
	words, column := scanKeepalived(text)
	if column > 0 {
		at.Column = column
		k.notes.mistake(at, "the quote is not closed")
		return
	}
	if len(words) == 0 {
		return
	}
	if strings.Trim(words[0].text, "{}") != "" || words[0].quoted {
		k.lines = append(k.lines, at)
	}
	if first := words[0].text; !words[0].quoted {
		switch name, value, isValue := strings.Cut(first, "="); {
		case strings.HasPrefix(first, "$") && isValue:
			for _, w := range words[1:] {
				value = strings.TrimSpace(value + " " + w.text)
			}
			k.values[strings.TrimPrefix(name, "$")] = k.expand(value)
			k.notes.add(needless, at, name, "its value is substituted where it is used")
			return
		case strings.HasPrefix(first, "@"):
			k.notes.add(danger, at, first, "is for one node only (option -i): write what that node needs into its own file")
			return
		case strings.HasPrefix(first, "~"):
			k.notes.add(danger, at, first, "sequences are not expanded: write them out, and import again")
			return
		}
	}
	now := &block{at: at}
	end := func() {
		if len(now.words) > 0 {
			k.add(now)
		}
		now = &block{at: at}
	}
	for _, w := range words {
		switch {
		case w.text == "{" && !w.quoted:
			k.begin(now, w)
			now = &block{at: at}
		case w.text == "}" && !w.quoted:
			end()
			if len(k.open) == 1 {
				at := at
				at.Column = w.column
				k.notes.mistake(at, "a } without its {")
				continue
			}
			k.open = k.open[:len(k.open)-1]
		default:
			w.text = k.expand(w.text)
			now.words = append(now.words, w)
		}
	}
	end()
}

// add puts a statement into the innermost open block.
func (k *keepalivedParser) add(b *block) {
	if strings.HasPrefix(b.arg(0), "include") && len(b.words) == 2 {
		k.include(b)
		return
	}
	in := k.open[len(k.open)-1]
	in.inner = append(in.inner, b)
}

// begin opens a block. The brace may stand on a line of its own.
func (k *keepalivedParser) begin(b *block, brace word) {
	in := k.open[len(k.open)-1]
	switch {
	case len(k.open) > maxNesting:
		at := b.at
		at.Column = brace.column
		k.notes.mistake(at, "more than %d nested braces", maxNesting)
	case len(b.words) > 0:
		in.inner = append(in.inner, b)
	case len(in.inner) > 0 && in.inner[len(in.inner)-1].inner == nil:
		b = in.inner[len(in.inner)-1]
	default:
		at := b.at
		at.Column = brace.column
		k.notes.mistake(at, "a { without a keyword before it")
	}
	k.open = append(k.open, b)
}

// include reads other files; a pattern stands for several.
func (k *keepalivedParser) include(b *block) {
	pattern := b.arg(1)
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(filepath.Dir(k.including[len(k.including)-1]), pattern)
	}
	names, err := filepath.Glob(pattern)
	if err != nil || len(names) == 0 {
		k.notes.add(danger, b.at, b.subject(2), "file not found: import on the machine that has it")
		return
	}
	k.notes.add(needless, b.at, "include", "the included file is imported too")
	for _, name := range names {
		k.files++
		if k.files > config.MaxFiles || len(k.including) >= config.MaxDepth {
			k.notes.mistake(b.pos(0), "too many includes")
			return
		}
		s, err := readSource(name)
		if err != nil {
			k.notes.mistake(b.pos(1), "%v", err)
			continue
		}
		k.parse(s)
	}
}

// expand replaces $NAME and ${NAME} with their values. It leaves a variable that is unknown, or whose
// value would make the text longer than config.MaxLine.
func (k *keepalivedParser) expand(text string) string {
	if len(k.values) == 0 || !strings.Contains(text, "$") || len(text) > config.MaxLine {
		return text
	}
	length := len(text)
	return os.Expand(text, func(name string) string {
		value, ok := k.values[name]
		length += len(value)
		if !ok || length > config.MaxLine {
			return "${" + name + "}"
		}
		return value
	})
}

// scanKeepalived splits a line into words. Braces are words; '#' and '!' begin a comment. unclosed is
// the column of a quote that is not closed, or 0.
func scanKeepalived(line string) (words []word, unclosed int) {
	for i := 0; i < len(line); {
		start := i
		switch line[i] {
		case ' ', '\t', '\r':
			i++
			continue
		case '#', '!':
			return words, 0
		case '{', '}':
			words = append(words, word{text: line[i : i+1], column: i + 1})
			i++
			continue
		case '"':
			end := closingQuote(line[i+1:])
			if end < 0 {
				return nil, i + 1
			}
			words = append(words, word{
				text:   strings.ReplaceAll(line[i+1:i+1+end], `\"`, `"`),
				column: i + 1,
				quoted: true,
			})
			i += end + 2
			continue
		}
		for i < len(line) &&
			!strings.ContainsRune(" \t\r#!\"}", rune(line[i])) &&
			(line[i] != '{' || (i > start && line[i-1] == '$')) {
			i++
			if line[i-1] == '{' { // the brace of ${NAME}, which belongs to the word
				for i < len(line) && line[i-1] != '}' {
					i++
				}
			}
		}
		words = append(words, word{text: line[start:i], column: start + 1})
	}
	return words, 0
}

// closingQuote returns the index of the first double quote that no backslash escapes, or -1.
func closingQuote(text string) int {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i
		}
	}
	return -1
}

// isKeepalived reports whether a text has blocks of keepalived.
func (s *source) isKeepalived() bool {
	return s.beginsLine("vrrp_instance", "virtual_server", "global_defs", "vrrp_script", "vrrp_sync_group", "virtual_server_group", "static_ipaddress", "include")
}

// isHaproxy reports whether a text has sections of haproxy.
func (s *source) isHaproxy() bool {
	return s.beginsLine("global", "defaults", "listen", "frontend", "backend")
}

// isNginx reports whether the text has a block of nginx, whose `listen` would pass for haproxy's.
func (s *source) isNginx() bool {
	return slices.ContainsFunc(s.lines, nginxBlock.MatchString)
}

var nginxBlock = regexp.MustCompile(`^\s*(http|stream|events|server|upstream\s+\S+)\s*\{\s*$`)

// beginsLine reports whether a line begins with one of the words.
func (s *source) beginsLine(words ...string) bool {
	return slices.ContainsFunc(s.lines, func(line string) bool {
		fields := strings.Fields(line)
		return len(fields) > 0 && slices.Contains(words, strings.TrimSuffix(fields[0], "{"))
	})
}
