package config

import (
	"fmt"
	"strings"
)

// WithoutOverridden leaves out the lines of a file that lose against an option. A file that
// people have written comes after the options. In one that `write` has made a line
// may stand only because `write` saved it: there an option wins where the original's
// `write` saves nothing, so that it wins there, too.
func (c *CommandLine) WithoutOverridden(file []Statement) []Statement {
	given := c.overridingOptions()
	var all []Statement
	for _, s := range file {
		if !s.isOverridden(given) {
			all = append(all, s)
		}
	}
	return all
}

// overridingOptions are the options that a file could overrule, by what they are about. The last
// one counts.
func (c *CommandLine) overridingOptions() map[string]*Statement {
	all := map[string]*Statement{}
	for i := range c.Statements {
		if s := &c.Statements[i]; s.replacesEarlier() {
			all[subjectOf(s.Service, s.Keyword.Name)] = s
		}
	}
	return all
}

// replacesEarlier reports whether the last statement about this takes the place of all before it,
// wherever they stand. What matters only at the start, -e and -B come after the file;
// servers, routes and access lists are made of many.
func (s *Statement) replacesEarlier() bool {
	switch s.Keyword.Name {
	case "acl", "emergency", "abuse", "include", "route", "server", "service":
		return false
	}
	return (s.Keyword.Kind == KindReplicated || s.Keyword.Kind == KindLocal) && !s.Keyword.StartOnly && (s.No || s.Keyword.BareAllowed || len(s.Args) > 0)
}

// isOverridden reports whether the line has to give way to one of the options. The original
// saves tcp_nodelay, too, but begins with the other value: there the option for what we
// begin with, or against it, is never lost.
func (s *Statement) isOverridden(given map[string]*Statement) bool {
	if !s.generated || !s.replacesEarlier() || originalKeywords[s.Keyword.Name] && s.Keyword.Name != "tcp_nodelay" {
		return false
	}
	return given[subjectOf(s.Service, s.Keyword.Name)] != nil
}

// Conflicts are warnings about options and lines of the file that say different
// things, of which only one can count.
func (c *CommandLine) Conflicts(file []Statement) (all Report) {
	given, last := c.overridingOptions(), map[string]int{}
	for i := range file {
		if file[i].replacesEarlier() {
			last[subjectOf(file[i].Service, file[i].Keyword.Name)] = i
		}
	}
	for i := range file {
		s := &file[i]
		about := subjectOf(s.Service, s.Keyword.Name)
		option := given[about]
		if option == nil || !s.replacesEarlier() || last[about] != i || option.canonical() == s.canonical() {
			continue
		}
		what := fmt.Sprintf("%s overrules %s", s.canonical(), option.typedOption)
		if s.isOverridden(given) {
			what = fmt.Sprintf("%s is overruled by %s", s.canonical(), option.typedOption)
		}
		all = append(all, Finding{File: s.Pos.File, Line: s.Pos.Line, Column: s.Pos.Column, Severity: SeverityWarning, What: what})
	}
	return all
}

// canonical is the statement as `write` would have it.
func (s *Statement) canonical() string {
	return strings.Join(append([]string{s.what()}, s.texts(0)...), " ")
}

// With puts the statements of the command line and those of the file into the
// order in which they are carried out at start. As in the original a file comes
// after the options, and the positional words, -e and -B after the file. What
// matters only at start is an exception: there the command line wins. The other one
// is a file that was not written by people, see WithoutOverridden.
func (c *CommandLine) With(file []Statement) []Statement {
	first, last := c.aroundFile()
	all := append(first, c.WithoutOverridden(file)...)
	all = append(all, last...)
	return append(all, c.positional...)
}

// ForReload is the order of a file that is read again: it comes last.
func (c *CommandLine) ForReload(file []Statement) []Statement {
	first, last := c.aroundFile()
	all := append(first, last...)
	all = append(all, c.positional...)
	return append(all, c.WithoutOverridden(file)...)
}

// aroundFile are the options that come before the file at start, and those after it.
func (c *CommandLine) aroundFile() (first, last []Statement) {
	for _, s := range c.Statements {
		if s.Keyword.StartOnly || s.Keyword.Name == "emergency" || s.Keyword.Name == "abuse" {
			last = append(last, s)
		} else {
			first = append(first, s)
		}
	}
	return first, last
}
