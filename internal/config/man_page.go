package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// sections of pen.conf(5), by what the words are for.
var sections = []struct {
	title string
	rows  []Keyword
}{
	{"Services and servers", serverKeywords},
	{"Choosing a server", selectionKeywords},
	{"Health checks", healthKeywords},
	{"Connections", trafficKeywords},
	{"Limits for each client", clientLimitKeywords},
	{"Waiting for a server", queueKeywords},
	{"The PROXY protocol", proxyKeywords},
	{"TLS", tlsKeywords},
	{"Certificates by ACME", acmeKeywords},
	{"TLS to servers", serverTLSKeywords},
	{"Direct server return", directKeywords},
	{"HTTP requests", httpKeywords},
	{"Header rules, cookies and fixed responses", ruleKeywords},
	{"Responses without a server", answerKeywords},
	{"Access lists and all services", listKeywords},
	{"The process", processKeywords},
	{"Logs", logKeywords},
	{"The cluster", clusterKeywords},
	{"Tracking a local program", trackKeywords},
	{"Not in this version, or without effect", unsupportedKeywords},
}

// WordsRoff is the words of the file as sections of a manual page, in man's macros. The page's
// introduction says that words are options too, and tell their value.
func WordsRoff() string {
	var b strings.Builder
	for _, section := range sections {
		fmt.Fprintf(&b, ".SS %s\n", section.title)
		omitted := []string{noteTellsValue}
		if !slices.ContainsFunc(section.rows, func(k Keyword) bool { return !k.PerService && k.Kind != KindIgnored }) {
			b.WriteString("These keywords apply to one service.\n")
			omitted = append(omitted, notePerService)
		}
		for _, k := range section.rows {
			b.WriteString(k.roffEntry(append(omitted, k.optionNote())...))
		}
	}
	return b.String()
}

// CommandsRoff is the words that ask and act, for a manual page.
func CommandsRoff() string {
	var b strings.Builder
	b.WriteString(".SS Queries and actions\nThese work only on the control port, unless an option is named.\n")
	for _, k := range queryKeywords {
		b.WriteString(k.roffEntry(noteControlOnly))
	}
	return b.String()
}

// roffEntry is what `help` says about k, without the notes that the page gives once for many words.
func (k *Keyword) roffEntry(omitted ...string) string {
	var usages []string
	for _, usage := range k.usages() {
		usages = append(usages, roffUsage(usage, k.Name)+"\n")
	}
	entry := ".TP\n" + strings.Join(usages, ".TQ\n") + sentence(k.Help, nil)
	for _, note := range slices.Concat(k.details, k.scope()) {
		if !slices.Contains(omitted, note) {
			entry += sentence(note, k.literals())
		}
	}
	return entry + k.roffNotes()
}

var codeSpan = regexp.MustCompile("`([^`]+)`")

// roffNotes returns the keyword's notes, indented below its entry.
func (k *Keyword) roffNotes() string {
	var b strings.Builder
	for _, line := range k.noteLines() {
		request := ".PP\n"
		if item, ok := strings.CutPrefix(line, itemMark); ok {
			request, line = ".IP \\(bu 2\n", item
		} else if heading, ok := strings.CutPrefix(line, headingMark); ok {
			request, line = ".PP\n.I\n", heading
		}
		b.WriteString(request + wrapRoff(codeSpan.ReplaceAllString(roff(line), `\fB$1\fR`), " ", "") + "\n")
	}
	if b.Len() == 0 {
		return ""
	}
	return ".RS\n" + b.String() + ".RE\n"
}

// OptionsRoff is the letters of the command line for a manual page.
func OptionsRoff() string {
	var b strings.Builder
	for _, o := range sortedLetters() {
		b.WriteString(".TP\n")
		if o.arg == "" {
			fmt.Fprintf(&b, ".B \\-%c\n", o.letter)
		} else {
			fmt.Fprintf(&b, ".BI \\-%c \" %s\"\n", o.letter, roff(o.arg))
		}
		b.WriteString(sentence(o.help, nil))
	}
	return b.String()
}

// sortedLetters are the options that do something, the small letter of a pair first.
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

// literals are the case-sensitive words that a note on k may begin with: those of its usage, and
// those that notes name though the usage does not.
func (k *Keyword) literals() []string {
	return append(lowerWord.FindAllString(strings.Join(k.usages(), " "), -1), "auto", "backup", "listen")
}

var lowerWord = regexp.MustCompile(`[a-z][a-z0-9_]*`)

// sentence makes a line of roff of s.
func sentence(s string, literals []string) string {
	return wrapRoff(roff(capitalized(s, literals))+".", " ", "") + "\n"
}

// capitalized begins s with a capital unless the first word is to be typed as it is: one of
// literals, or one with a digit or an underscore.
func capitalized(s string, literals []string) string {
	if first := lowerWord.FindString(s); !slices.Contains(literals, first) && !strings.ContainsAny(first, "0123456789_") {
		s = strings.ToUpper(s[:1]) + s[1:]
	}
	return s
}

// wrapRoff breaks a line of more than 100 columns after the last of the characters in breaks that
// fits, if there is one, and ends the part before with joint. Without a joint the line break stands
// for the blank.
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

// roff escapes roff's special characters.
func roff(s string) string { return asText(strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(s)) }

// asText keeps roff from reading a line as a request.
func asText(line string) string {
	if strings.HasPrefix(line, ".") || strings.HasPrefix(line, "'") {
		return `\&` + line
	}
	return line
}

// roffUsage sets the fixed words bold. A backslash continues it, since a tag is one input line.
func roffUsage(usage, name string) string {
	before, after, _ := strings.Cut(usage, name)
	return wrapRoff(`\fB`+roff(before+name)+`\fR`+roff(after), " |", `\`)
}
