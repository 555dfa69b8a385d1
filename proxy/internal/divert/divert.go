// Package divert finds the first `divert` line that an HTTP request matches. It reads the head once,
// however many lines there are, and allocates nothing for a request.
package divert

import (
	"bytes"
	"slices"
	"strings"

	"pen/proxy/internal/http1"
	"pen/proxy/internal/textset"
	"pen/state"
)

// None is the result of First for a request that matches no line.
const None = -1

// Table holds the conditions of a service's `divert` lines. It is immutable.
type Table struct {
	lines   int
	methods []methodTest // in the order of their lines
	headers []headerTest // in the order of their lines
}

type methodTest struct {
	line    int
	methods []string
}

type headerTest struct {
	line int
	name string
	text *textset.Set
}

// New compiles the conditions of lines.
func New(lines state.Diverts) *Table {
	t := &Table{lines: len(lines)}
	for i, d := range lines {
		if d.Methods != "" {
			t.methods = append(t.methods, methodTest{i, strings.Fields(d.Methods)})
		} else {
			t.headers = append(t.headers, headerTest{i, d.Header, textset.Of(d.Text)})
		}
	}
	return t
}

// First returns the position of the first line whose condition the request meets, or None. head is one
// that an http1.RequestParser has passed on.
func (t *Table) First(head []byte) int {
	first := t.firstByHeader(head, t.firstByMethod(head))
	if first == t.lines {
		return None
	}
	return first
}

// firstByMethod returns the first line that lists the request's method, or else t.lines. Letter case is
// ignored, since Flask and Django execute `delete` as DELETE.
func (t *Table) firstByMethod(head []byte) int {
	method, _, _ := bytes.Cut(head, []byte(" "))
	for _, test := range t.methods {
		if slices.ContainsFunc(test.methods, func(listed string) bool { return http1.EqualFold(method, listed) }) {
			return test.line
		}
	}
	return t.lines
}

// firstByHeader returns the first line before the line first that a header matches, or else first.
func (t *Table) firstByHeader(head []byte, first int) int {
	if len(t.headers) == 0 {
		return first
	}
	for name, value := range http1.Fields(head) {
		for i := range t.headers {
			if test := &t.headers[i]; test.line < first && http1.EqualFold(name, test.name) && test.text.OccursIn(value) {
				first = test.line
			}
		}
	}
	return first
}
