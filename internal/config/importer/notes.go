package importer

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"pen/internal/config"
)

// severity says how much a note matters to the operator.
type severity uint8

const (
	mistake  severity = iota // the source has an error
	missing                  // the new file lacks a setting of the source
	needless                 // nothing is lost without it
	danger                   // traffic goes elsewhere; from here on, pen refuses the new file
	blocking                 // what was kept from the servers could reach them
)

func (s severity) String() string {
	return [...]string{config.SeverityError, config.SeverityWarning, "note", "danger", "danger"}[s]
}

// Notes collects the messages about the source's lines. Lines with the same message share one note.
type Notes struct {
	all      []*note
	byText   map[noteKey]*note
	lines    map[config.Pos]bool // the source lines that have a note
	mistakes int
	dangers  []remark // for the UNRESOLVED lines of the new file
}

// remark is a message about one line of the source.
type remark struct {
	severity      severity
	at            config.Pos
	subject, text string
}

type noteKey struct {
	severity   severity
	file, text string
	at         config.Pos // set only for a mistake, so that each has its own note
}

type note struct {
	severity severity
	subjects []string // the words of the source that it is about
	text     string
	at       []config.Pos
	seen     map[config.Pos]bool // the positions in at
}

const (
	maxMistakes = 100
	maxSubjects = 6
)

// add adds a note about the line at, whose keyword or option is subject. Equal texts of one severity
// in one file become one note.
func (n *Notes) add(s severity, at config.Pos, subject, text string) {
	if n.lines == nil {
		n.lines, n.byText = map[config.Pos]bool{}, map[noteKey]*note{}
	}
	n.lines[lineOf(at)] = true
	key := noteKey{severity: s, file: at.File, text: text}
	if s == mistake {
		key.at = at
		if n.byText[key] != nil { // a line of defaults is read for each section
			return
		}
		n.mistakes++
		if n.mistakes > maxMistakes {
			return
		}
	} else {
		at = lineOf(at)
	}
	if s >= danger {
		n.dangers = append(n.dangers, remark{s, at, subject, text})
	}
	o := n.byText[key]
	if o == nil {
		o = &note{severity: s, text: text, seen: map[config.Pos]bool{}}
		n.all, n.byText[key] = append(n.all, o), o
	}
	if !o.seen[at] {
		o.at, o.seen[at] = append(o.at, at), true
	}
	if subject != "" && len(o.subjects) <= maxSubjects && !slices.Contains(o.subjects, subject) {
		o.subjects = append(o.subjects, subject)
	}
}

// lineOf returns a position without its column.
func lineOf(at config.Pos) config.Pos { return config.Pos{File: at.File, Line: at.Line} }

// mistake reports an error in the source itself.
func (n *Notes) mistake(at config.Pos, format string, args ...any) {
	n.add(mistake, at, "", fmt.Sprintf(format, args...))
}

// hasNote reports whether there is a note about a line.
func (n *Notes) hasNote(at config.Pos) bool { return n.lines[lineOf(at)] }

// Complete reports whether all that the source asks for is in the new file.
func (n *Notes) Complete() bool {
	return !slices.ContainsFunc(n.all, func(o *note) bool { return o.severity != needless })
}

// WriteTo writes a line for each note. Dangers come last, where they stay on the screen.
func (n *Notes) WriteTo(w io.Writer) (int64, error) {
	all := slices.Clone(n.all)
	for _, o := range all {
		slices.SortFunc(o.at, comparePos)
	}
	slices.SortStableFunc(all, func(a, b *note) int {
		return cmp.Or(cmp.Compare(a.severity, b.severity), comparePos(a.at[0], b.at[0]))
	})
	var b strings.Builder
	for _, o := range all {
		b.WriteString(o.String() + "\n")
	}
	if more := n.mistakes - maxMistakes; more > 0 {
		fmt.Fprintf(&b, "%d more errors\n", more)
	}
	written, err := io.WriteString(w, b.String())
	return int64(written), err
}

func comparePos(a, b config.Pos) int {
	return cmp.Or(
		cmp.Compare(a.File, b.File),
		cmp.Compare(a.Line, b.Line),
		cmp.Compare(a.Column, b.Column),
	)
}

// String is "file:line: severity: words: text (also lines 4, 7-9)".
func (o *note) String() string {
	text := o.text
	if subjects := o.subjects; len(subjects) > 0 {
		more := ""
		if len(subjects) > maxSubjects {
			subjects, more = subjects[:maxSubjects], " and others"
		}
		text = strings.Join(subjects, ", ") + more + ": " + text
	}
	if o.severity >= danger {
		text += "; pen refuses the file until you delete its " + config.Unresolved + " line"
	}
	if rest := lineRanges(o.at[1:]); rest != "" {
		text += " (also " + rest + ")"
	}
	text = strings.ReplaceAll(text, "\n", `\n`) // a word of the source may have one; Error escapes the rest
	return (&config.Error{Pos: o.at[0], What: o.severity.String() + ": " + text}).Error()
}

// lineRanges names lines: "line 4", "lines 4, 7-9".
func lineRanges(at []config.Pos) string {
	if len(at) == 0 {
		return ""
	}
	var ranges []string
	for i := 0; i < len(at); {
		end := i
		for end+1 < len(at) && at[end+1].Line <= at[end].Line+1 {
			end++
		}
		part := fmt.Sprint(at[i].Line)
		if at[end].Line > at[i].Line {
			part += fmt.Sprintf("-%d", at[end].Line)
		}
		ranges = append(ranges, part)
		i = end + 1
	}
	if len(at) == 1 {
		return "line " + ranges[0]
	}
	return "lines " + strings.Join(ranges, ", ")
}
