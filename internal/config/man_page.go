package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// WordsRoff returns the configuration keywords as sections of a manual page, in man macros.
func WordsRoff() string { return topicsRoff(false) }

// CommandsRoff returns the control commands as sections of a manual page, in man macros.
func CommandsRoff() string { return topicsRoff(true) }

func topicsRoff(commands bool) string {
	var b strings.Builder
	for _, t := range topics() {
		var body strings.Builder
		if !commands {
			body.WriteString(roffText(t.intro))
		}
		for _, n := range t.notes {
			if k := n.keyword(); k.isCommand == commands {
				body.WriteString(k.roffEntry(n))
			}
		}
		if body.Len() > 0 {
			fmt.Fprintf(&b, ".SS %s\n%s", t.title, strings.TrimPrefix(body.String(), ".PP\n"))
		}
	}
	return b.String()
}

func (k *Keyword) roffEntry(n note) string {
	var usages []string
	for _, usage := range k.usages() {
		usages = append(usages, roffUsage(usage, k.Name)+"\n")
	}
	entry := ".TP\n" + strings.Join(usages, ".TQ\n") + sentence(k.Help)
	if fields := k.fieldsBelowUsage(""); fields != "" {
		entry += ".IP\n.nf\n" + roff(fields) + ".fi\n"
	}
	if n.text != "" {
		entry += ".RS\n" + roffText(n.text) + ".RE\n"
	}
	return entry
}

var codeSpan = regexp.MustCompile("`([^`]+)`")

// roffText converts the Markdown of the notes.
func roffText(markdown string) string {
	var b strings.Builder
	for _, line := range plainLines(markdown) {
		request := ".PP\n"
		if item, ok := strings.CutPrefix(line, itemMark); ok {
			request, line = ".IP \\(bu 2\n", item
		} else if heading, ok := strings.CutPrefix(line, headingMark); ok {
			request, line = ".PP\n.I\n", heading
		}
		b.WriteString(request + wrapRoff(codeSpan.ReplaceAllString(roff(line), `\fB$1\fR`), " ", "") + "\n")
	}
	return b.String()
}

// OptionsRoff returns the short options as a part of a manual page, in man macros.
func OptionsRoff() string {
	var b strings.Builder
	for _, o := range sortedLetters() {
		b.WriteString(".TP\n")
		if o.arg == "" {
			fmt.Fprintf(&b, ".B \\-%c\n", o.letter)
		} else {
			fmt.Fprintf(&b, ".BI \\-%c \" %s\"\n", o.letter, roff(o.arg))
		}
		b.WriteString(sentence(o.help))
	}
	return b.String()
}

// sortedLetters returns the documented short options in alphabetical order, with -a before -A.
func sortedLetters() []option {
	var all []option
	for _, o := range shortFlags {
		if o.help != "" {
			all = append(all, o)
		}
	}
	slices.SortFunc(all, func(a, b option) int {
		if d := int(a.letter|0x20) - int(b.letter|0x20); d != 0 {
			return d
		}
		return int(b.letter) - int(a.letter)
	})
	return all
}

var lowerWord = regexp.MustCompile(`[a-z][a-z0-9_]*`)

// sentence returns s as a sentence in roff: capitalized, escaped, wrapped, and with a period.
func sentence(s string) string {
	return wrapRoff(roff(capitalized(s))+".", " ", "") + "\n"
}

// capitalized capitalizes s, unless its first word has a digit or an underscore, and so is probably a
// keyword.
func capitalized(s string) string {
	if !strings.ContainsAny(lowerWord.FindString(s), "0123456789_") {
		s = strings.ToUpper(s[:1]) + s[1:]
	}
	return s
}

// wrapRoff wraps a line at 100 columns. It breaks after the last character from breaks that fits, and
// appends joint to the broken line. With an empty joint, the line break replaces the space. A line
// without such a character stays long.
func wrapRoff(line, breaks, joint string) string {
	const width = 100
	if len(line) <= width {
		return line
	}
	end := strings.LastIndexAny(line[:width-len(joint)], breaks) + 1
	if end == 0 {
		return line
	}
	return strings.TrimSuffix(line[:end]+joint, " ") + "\n" + wrapRoff(asText(line[end:]), breaks, joint)
}

// roff escapes roff's special characters, and all non-ASCII characters, since groff does not read
// UTF-8.
func roff(s string) string {
	var escaped strings.Builder
	for _, r := range strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(s) {
		if r > unicode.MaxASCII {
			fmt.Fprintf(&escaped, `\[u%04X]`, r)
		} else {
			escaped.WriteRune(r)
		}
	}
	return asText(escaped.String())
}

// asText keeps roff from reading a line as a request.
func asText(line string) string {
	if strings.HasPrefix(line, ".") || strings.HasPrefix(line, "'") {
		return `\&` + line
	}
	return line
}

// roffUsage formats a usage line, with the keyword in bold. A long one is continued with a backslash,
// since the tag of a .TP paragraph must be a single input line.
func roffUsage(usage, name string) string {
	before, after, _ := strings.Cut(usage, name)
	return wrapRoff(`\fB`+roff(before+name)+`\fR`+roff(after), " |", `\`)
}
