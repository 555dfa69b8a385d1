package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Bounds of `divert`. The length is in bytes.
const (
	MaxDiverts         = 16 // per service
	maxDivertCondition = 512
)

// Condition is what a `divert` line asks of a request: one of some methods, or else a header.
type Condition struct {
	Methods string // separated by single spaces; empty: the condition is about Header
	Header  string
	Text    string // what a line of Header must contain, in either letter case; empty: anything
}

// Divert is a `divert` line. It sends the requests that meet its condition to another
// service, instead of the listening service's own servers.
type Divert struct {
	Condition
	To string // name of the target service
}

// Diverts are the `divert` lines of a service, one for each condition. The first that matches counts.
type Diverts []Divert

// SetDivert appends a `divert` line to a service. If the service has a line with that condition, it
// replaces the line in its place, or removes it if the target is empty.
type SetDivert struct {
	Service string
	Rule    Divert
}

func (SetDivert) op() opcode { return opSetDivert }

func (o SetDivert) String() string { return servicePrefix(o.Service) + quoteText(o.Rule.String()) }

func (c *coder) setDivert(o *SetDivert) {
	c.text(&o.Service)
	c.text(&o.Rule.Methods)
	c.text(&o.Rule.Header)
	c.text(&o.Rule.Text)
	c.text(&o.Rule.To)
}

// String returns the condition as a line of a file has it.
func (c Condition) String() string {
	switch {
	case c.Methods != "":
		return "method " + c.Methods
	case c.Text == "":
		return "header " + c.Header
	}
	return "header " + c.Header + " " + c.Text
}

// Key identifies the condition. It is equal for spellings that match the same requests.
func (c Condition) Key() string {
	if c.Methods == "" {
		return lowerASCII(c.String())
	}
	methods := c.upperMethods()
	slices.Sort(methods)
	return "method " + strings.Join(slices.Compact(methods), " ")
}

// Covers reports whether every request that meets the condition other also meets c.
func (c Condition) Covers(other Condition) bool {
	if c.Methods == "" {
		return strings.EqualFold(c.Header, other.Header) && strings.Contains(lowerASCII(other.Text), lowerASCII(c.Text))
	}
	isMissing := func(method string) bool { return !slices.Contains(c.upperMethods(), method) }
	return other.Methods != "" && !slices.ContainsFunc(other.upperMethods(), isMissing)
}

func (c Condition) upperMethods() []string { return strings.Fields(strings.ToUpper(c.Methods)) }

func lowerASCII(s string) string {
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
	return string(b)
}

// IsAbout reports whether the condition tests that header, in any spelling that a server may take for
// it.
func (c Condition) IsAbout(header string) bool {
	return strings.Map(cgiLetter, c.Header) == strings.Map(cgiLetter, header)
}

// Check returns an error if the condition is malformed, or tests a header that pen itself sets.
func (c Condition) Check() error {
	switch text := c.String(); {
	case len(text) > maxDivertCondition:
		return fmt.Errorf("a condition has at most %d bytes", maxDivertCondition)
	case c.Methods != "" && c.Header+c.Text != "":
		return errors.New("a condition is about methods or about a header")
	case c.IsAbout("X-Forwarded-For"), c.IsAbout("X-Forwarded-Proto"):
		return fmt.Errorf("%s cannot be tested, since pen sets it", c.Header)
	case c.Methods == "":
		return cmp.Or(checkHeaderName(c.Header), checkHeaderValue(c.Text))
	}
	for method := range strings.SplitSeq(c.Methods, " ") {
		if !isToken(method) || strings.ContainsAny(method, "!*|") { // these would be meant as a negation or a pattern
			return fmt.Errorf("%.80q is not a method: list each one, as in `method PUT POST`", method)
		}
	}
	return nil
}

// String returns d as a line of a file, which removes its condition if d has no target.
func (d Divert) String() string {
	if d.To == "" {
		return "no divert " + d.Condition.String()
	}
	return "divert " + d.Condition.String() + " " + d.To
}

// Index returns the position of the line with that condition, or -1.
func (all Diverts) Index(c Condition) int {
	key := c.Key()
	return slices.IndexFunc(all, func(d Divert) bool { return d.Key() == key })
}

// with returns the lines after a SetDivert of d, and nil if none is left. It does not modify the
// receiver.
func (all Diverts) with(d Divert) Diverts {
	before, after := all, Diverts(nil)
	if i := all.Index(d.Condition); i >= 0 {
		before, after = all[:i], all[i+1:]
	}
	if d.To == "" {
		return slices.Concat(before, after)
	}
	return slices.Concat(before, Diverts{d}, after)
}

func (d *viewDraft) setDivert(o SetDivert) error {
	if err := cmp.Or(o.Rule.Check(), checkName(o.Rule.To)); err != nil {
		return err
	}
	s, err := d.writableService(o.Service)
	if err != nil {
		return err
	}
	s.Diverts = s.Diverts.with(o.Rule)
	if len(s.Diverts) > MaxDiverts {
		return fmt.Errorf("at most %d divert lines are allowed", MaxDiverts)
	}
	return nil
}

// diffDiverts returns the operations that turn the `divert` lines of from into those of to. A line can
// only be appended, so one that is out of order is removed first.
func diffDiverts(from, to *Service) (ops []SetDivert) {
	inOrder := 0 // how many of the first lines of to have kept their order
	for _, d := range from.Diverts {
		if to.Diverts.Index(d.Condition) == inOrder {
			inOrder++
		} else {
			ops = append(ops, SetDivert{to.Name, Divert{Condition: d.Condition}})
		}
	}
	for i, d := range to.Diverts {
		if i >= inOrder || !slices.Contains(from.Diverts, d) {
			ops = append(ops, SetDivert{to.Name, d})
		}
	}
	return ops
}

// mergeDiverts is Merge for the `divert` lines of a service. Each line counts as one setting. The file's
// lines get the file's order, and those that commands have added follow them.
func mergeDiverts(base, want, have *Service) Diverts {
	merged := slices.Clone(have.Diverts)
	for _, d := range base.Diverts {
		if want.Diverts.Index(d.Condition) < 0 {
			merged = merged.with(Divert{Condition: d.Condition})
		}
	}
	for _, d := range want.Diverts {
		if !slices.Contains(base.Diverts, d) {
			merged = merged.with(d)
		}
	}
	place := func(d Divert) int {
		if i := want.Diverts.Index(d.Condition); i >= 0 {
			return i
		}
		return len(want.Diverts)
	}
	slices.SortStableFunc(merged, func(a, b Divert) int { return cmp.Compare(place(a), place(b)) })
	return merged
}
