package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// MaxHealthHeaders bounds the headers that one service adds to its HTTP checks.
const MaxHealthHeaders = MaxHeaderRules

// HealthHeader is a header that HTTP checks send. Its value has no variables.
type HealthHeader struct{ Name, Value string }

// HealthHeaders are the headers of a service's checks, one for each Key and sorted by it.
type HealthHeaders []HealthHeader

// SetHealthHeader adds a header to the checks of a service or replaces the one of that name.
// An empty value removes it.
type SetHealthHeader struct {
	Service string
	Header  HealthHeader
}

func (SetHealthHeader) op() opcode { return opSetHealthHeader }

func (o SetHealthHeader) String() string {
	return servicePrefix(o.Service) + quoteText(o.Header.String())
}

func (c *coder) setHealthHeader(o *SetHealthHeader) {
	c.text(&o.Service)
	c.text(&o.Header.Name)
	c.text(&o.Header.Value)
}

// Key is the header's name in lower case.
func (h HealthHeader) Key() string { return strings.ToLower(h.Name) }

// String returns the header as a line of a file.
func (h HealthHeader) String() string {
	if h.Value == "" {
		return "no health_header " + h.Name
	}
	return "health_header " + h.Name + " " + h.Value
}

// Check returns an error if the header is malformed, or is one that the health check itself controls,
// such as Host.
func (h HealthHeader) Check() error {
	switch name := strings.Map(cgiLetter, h.Name); {
	case name == "host":
		return fmt.Errorf("%s is set by health_host", h.Name)
	case name == "expect", slices.Contains(connectionHeaders, name):
		return fmt.Errorf("%s concerns the framing or the connection, which the check controls", h.Name)
	}
	return cmp.Or(checkHeaderName(h.Name), checkHeaderValue(h.Value))
}

// Find returns the position of the header with that Key, or else where it would be inserted.
func (all HealthHeaders) Find(key string) (at int, found bool) {
	return slices.BinarySearchFunc(all, key, func(h HealthHeader, key string) int { return cmp.Compare(h.Key(), key) })
}

// with returns the headers after a SetHealthHeader of h, and nil if none is left. It does not modify
// the receiver.
func (all HealthHeaders) with(h HealthHeader) HealthHeaders {
	at, found := all.Find(h.Key())
	rest := all[at:]
	if found {
		rest = rest[1:]
	}
	if h.Value == "" {
		return slices.Concat(all[:at], rest)
	}
	return slices.Concat(all[:at], HealthHeaders{h}, rest)
}

func (d *viewDraft) setHealthHeader(o SetHealthHeader) error {
	if err := o.Header.Check(); err != nil {
		return err
	}
	s, err := d.writableService(o.Service)
	if err != nil {
		return err
	}
	s.HealthHeaders = s.HealthHeaders.with(o.Header)
	if len(s.HealthHeaders) > MaxHealthHeaders {
		return fmt.Errorf("at most %d health_header lines are allowed", MaxHealthHeaders)
	}
	return nil
}

// diffHealthHeaders returns the operations that turn the check headers of from into those of to.
// Removals come first, to make room.
func diffHealthHeaders(from, to *Service) (ops []SetHealthHeader) {
	for _, h := range from.HealthHeaders {
		if _, stays := to.HealthHeaders.Find(h.Key()); !stays {
			ops = append(ops, SetHealthHeader{to.Name, HealthHeader{Name: h.Name}})
		}
	}
	for _, h := range to.HealthHeaders {
		if !slices.Contains(from.HealthHeaders, h) {
			ops = append(ops, SetHealthHeader{to.Name, h})
		}
	}
	return ops
}

// mergeHealthHeaders is Merge for the check headers of a service. Each header counts as one setting.
func mergeHealthHeaders(base, want, have *Service) HealthHeaders {
	merged := have.HealthHeaders
	for _, o := range diffHealthHeaders(base, want) {
		merged = merged.with(o.Header)
	}
	return merged
}
