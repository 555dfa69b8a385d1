package importer

import (
	"slices"
	"strings"

	"pen/internal/config"
)

// conditions are the open .if blocks of haproxy's file, outermost first.
type conditions struct{ open []condition }

type condition struct {
	at    config.Pos
	met   bool // the current branch is active
	taken bool // one of its branches has been active
}

// met reports whether the current line is in the active branch of every open block.
func (c *conditions) met() bool {
	return !slices.ContainsFunc(c.open, func(o condition) bool { return !o.met })
}

// directive carries out a line that begins with a dot, and reports whether s is one.
func (c *conditions) directive(h *haproxy, s *statement) bool {
	name := s.arg(0)
	if !strings.HasPrefix(name, ".") {
		return false
	}
	if (name == ".elif" || name == ".else" || name == ".endif") && len(c.open) == 0 {
		h.notes.mistake(s.pos(0), "%s without .if", name)
		return true
	}
	switch name {
	case ".if":
		met := c.met() && h.holds(s)
		c.open = append(c.open, condition{at: s.pos(0), met: met, taken: met})
	case ".elif":
		last := &c.open[len(c.open)-1]
		last.met = !last.taken && h.holds(s)
		last.taken = last.taken || last.met
	case ".else":
		last := &c.open[len(c.open)-1]
		last.met = !last.taken
		last.taken = true
	case ".endif":
		c.open = c.open[:len(c.open)-1]
	case ".diag", ".notice", ".warning", ".alert":
		h.notes.add(needless, s.at, name, "only prints a message in haproxy")
	default:
		h.notes.mistake(s.pos(0), "unknown directive %q", name)
	}
	return true
}

func (c *conditions) end(h *haproxy) {
	for _, o := range c.open {
		h.notes.mistake(o.at, ".if without .endif")
	}
	c.open = nil
}

// holds reports whether a condition is true. What depends on the build of haproxy can not be known
// here, and counts as true.
func (h *haproxy) holds(s *statement) bool {
	text := strings.ReplaceAll(s.text(1), " ", "")
	inner, not := strings.CutPrefix(text, "!")
	name, isDefined := strings.CutPrefix(inner, "defined(")
	var holds bool
	switch {
	case inner == "" || inner == "0" || inner == "false":
	case inner == "1" || inner == "true":
		holds = true
	case isDefined && strings.IndexByte(name, ')') == len(name)-1:
		name = strings.TrimSuffix(name, ")")
		if _, holds = h.env.value(name); !holds {
			h.notes.add(blocking, s.at, "$"+name, unsetVariable)
		}
	default:
		h.notes.add(blocking, s.at, s.arg(0), "the import cannot evaluate this condition, and assumes that it is true")
		return true
	}
	return holds != not
}
