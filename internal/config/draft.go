package config

import (
	"io"
	"slices"
	"strings"

	"pen/internal/base/textfmt"
	"pen/state"
)

// Draft builds a configuration file for people to edit further. It holds only the lines that were
// added, in one block per service, with shared lines in `defaults`. To save an existing state, use
// Write.
type Draft struct {
	head     []string // global lines
	services []*draftService
}

type draftService struct {
	name  string
	lines []draftLine
}

type draftLine struct {
	text   string
	shared string // the line's keyword, if the line may move to `defaults`
}

// Add adds a line to a service, or a global line if service is empty. The line is parsed as in a
// file; an invalid one returns an error and is not added. A bare time is in seconds.
func (d *Draft) Add(service string, words ...string) error {
	text := withUnit(strings.Join(words, " "))
	for _, w := range words {
		if err := checkText("", w); err != nil || w == "" {
			return &Error{What: "an empty argument or one with spaces in " + text, Err: err}
		}
	}
	r := newParser(InFile)
	if service != "" {
		r.name(field{text: service})
	}
	r.line(text)
	switch {
	case len(r.errs) > 0:
		return r.errs
	case len(text) > MaxLine && wrapped(text) == text:
		return &Error{What: "line too long"}
	case service == "":
		d.head = append(d.head, text)
		return nil
	}
	line := draftLine{text: text}
	if k := r.statements[0].Keyword; k.CanBeDefault() && !k.Repeatable && !r.statements[0].hasClause() {
		line.shared = k.Name
	}
	s := d.service(service)
	s.lines = append(s.lines, line)
	return nil
}

// Unresolved begins a line that makes a file invalid until the operator deletes it. It is not a
// keyword, so that every release refuses it.
const Unresolved = "UNRESOLVED"

// Comment adds a comment line.
func (d *Draft) Comment(service, text string) { d.addText(service, "# "+text) }

// Block adds an Unresolved line.
func (d *Draft) Block(service, text string) { d.addText(service, Unresolved+" "+text) }

func (d *Draft) addText(service, text string) {
	text = textfmt.Truncate(textfmt.EscapeControls(strings.ReplaceAll(text, "\n", " ")), MaxLine)
	if service == "" {
		d.head = append(d.head, text)
		return
	}
	s := d.service(service)
	s.lines = append(s.lines, draftLine{text: text})
}

func (d *Draft) service(name string) *draftService {
	i := slices.IndexFunc(d.services, func(s *draftService) bool { return s.name == name })
	if i < 0 {
		d.services = append(d.services, &draftService{name: name})
		i = len(d.services) - 1
	}
	return d.services[i]
}

// WriteTo writes the file. A single service needs no name.
func (d *Draft) WriteTo(w io.Writer) (int64, error) {
	var b strings.Builder
	block := func(lines ...string) {
		if b.Len() > 0 && len(lines) > 0 {
			b.WriteByte('\n')
		}
		for _, l := range lines {
			b.WriteString(wrapped(l) + "\n")
		}
	}
	block(d.head...)
	common := d.common()
	if len(common) > 0 {
		block(append([]string{defaultsKeyword.Name}, common...)...)
	}
	for _, s := range d.services {
		var lines []string
		if len(d.services) > 1 || len(common) > 0 {
			lines = append(lines, "service "+s.name)
		}
		for _, l := range s.lines {
			if l.shared == "" || !slices.Contains(common, l.text) {
				lines = append(lines, l.text)
			}
		}
		block(lines...)
	}
	n, err := io.WriteString(w, b.String())
	return int64(n), err
}

// common returns the lines for `defaults`: for each keyword that every service sets, the most
// frequent line.
func (d *Draft) common() []string {
	if len(d.services) < 2 {
		return nil
	}
	var all []string
	for _, first := range d.services[0].lines {
		if first.shared == "" {
			continue
		}
		count := map[string]int{}
		best := ""
		for _, s := range d.services {
			text, once := s.find(first.shared)
			if !once {
				best = ""
				break
			}
			count[text]++
			if count[text] > count[best] || best == "" {
				best = text
			}
		}
		if best != "" && count[best] > 1 {
			all = append(all, best)
		}
	}
	return all
}

// find returns the service's line with the given keyword, and whether there is exactly one.
func (s *draftService) find(word string) (text string, once bool) {
	for _, l := range s.lines {
		if l.shared != word {
			continue
		}
		if once {
			return "", false
		}
		text, once = l.text, true
	}
	return text, once
}

// PlainServiceName turns any text into a valid service name.
func PlainServiceName(text string) string {
	name := strings.Map(func(c rune) rune {
		if plainName(string(c), 4) {
			return c
		}
		return '-'
	}, text)
	if name = name[:min(len(name), 64)]; name == "" {
		return state.DefaultService
	}
	return name
}
