package config

import (
	"cmp"
	"slices"
	"strings"

	"pen/state"
)

// Secrets are the words that Public hides in some lines. A message about these lines may quote them. The
// requester gets such a message whole, and the log and the status page get it through Hide.
type Secrets []secret

// A secret is a hidden word, or the hidden end of one.
type secret struct {
	before string // what precedes it in its line: the beginning of its word, or else the word before
	text   string
}

// SecretsOf returns the secrets of the settings of v, which may be nil, and of further lines.
func SecretsOf(v *state.View, lines ...string) Secrets {
	all := Secrets(nil).with(lines...)
	if v == nil {
		return all
	}
	settings := globalLines(v)
	for _, s := range v.Services {
		settings = append(settings, serviceLines(s)...)
	}
	for _, line := range settings {
		all = append(all, secretsIn(line.text)...)
	}
	return all
}

// with returns a copy of s that also has the secrets of these lines.
func (s Secrets) with(lines ...string) Secrets {
	s = slices.Clip(s)
	for _, line := range lines {
		s = append(s, secretsIn(line)...)
	}
	return s
}

// secretsIn returns the secrets of a line, in their order. A line without a keyword has none: its message
// is about the first word, which the reader must see.
func secretsIn(line string) (all Secrets) {
	if !IsStatement(line) {
		return nil
	}
	all = secretsAmong(strings.Fields(line))
	if strings.ContainsFunc(line, isInvisible) {
		all = append(all, secretsAmong(parserWords(line))...)
	}
	return all
}

func secretsAmong(words []string) (all Secrets) {
	for i, shown := range publicWords(words) {
		if shown != words[i] {
			start := strings.TrimSuffix(shown, hidden)
			all = append(all, secret{before: cmp.Or(start, words[max(i-1, 0)]+" "), text: words[i][len(start):]})
		}
	}
	return all
}

// Hide returns a message without the secrets.
func (s Secrets) Hide(message string) string { return s.Filter()(message) }

// Texts returns the secrets that no ordinary text has by chance, for a search in texts of any kind.
func (s Secrets) Texts() (all []string) {
	for _, one := range s {
		if !commonWord.MatchString(one.text) {
			all = append(all, one.text)
		}
	}
	return all
}

// HideError is Hide for the text of err. It also hides the secrets of the lines that err is about.
func (s Secrets) HideError(err error) string {
	return s.with(linesOf(err)...).Hide(err.Error())
}

// HideFindings is HideError for each finding. It leaves r as it is.
func (s Secrets) HideFindings(r Report) Report {
	hide := slices.Concat(s, r.Secrets()).Filter()
	r = slices.Clone(r)
	for i := range r {
		f := &r[i]
		f.What = hide(f.What)
		f.Expected = hide(f.Expected)
		f.Hint = hide(f.Hint)
	}
	return r
}

// Secrets returns those of the lines that the findings are about.
func (r Report) Secrets() (all Secrets) {
	for _, f := range r {
		all = append(all, secretsIn(f.line)...)
	}
	return all
}

// linesOf returns the line of each Error that err wraps.
func linesOf(err error) (lines []string) {
	switch e := err.(type) { //nolint:errorlint // this function does the unwrapping
	case *Error:
		return append(linesOf(e.Err), e.line)
	case interface{ Unwrap() error }:
		return linesOf(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, one := range e.Unwrap() {
			lines = append(lines, linesOf(one)...)
		}
	}
	return lines
}

// lineWithSecrets returns the line if it has secrets, and else "".
func lineWithSecrets(line string) string {
	if len(secretsIn(line)) == 0 {
		return ""
	}
	return line
}

// AttachLines gives each finding the line that it is about.
func (r Report) AttachLines(statements []Statement) {
	if len(r) == 0 {
		return
	}
	lines := map[Pos]string{}
	for i := range statements {
		s := &statements[i]
		lines[Pos{File: s.Pos.File, Line: s.Pos.Line}] = s.Text
	}
	for i, f := range r {
		r[i].line = lineWithSecrets(lines[Pos{File: f.File, Line: f.Line}])
	}
}
