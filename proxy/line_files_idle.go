package proxy

import (
	"fmt"
	"slices"
	"strings"

	"pen/proxy/internal/linefile"
	"pen/state"
)

// IdleLines are the lines of one file of keys or texts that match no client.
type IdleLines struct {
	Service string            // the first one that reads the file
	Line    state.Restriction // the first one that names it
	lines   []linefile.IdleLine
}

// Error names the file, its first idle line and the remedy.
func (l IdleLines) Error() string {
	name := strings.TrimPrefix(l.Line.File(), state.StoredPrefix)
	text := fmt.Sprintf("%s: line %d of %s matches no client: %s", linefile.KindOf(l.Line), l.lines[0].Number, name, l.lines[0].Why)
	if len(l.lines) > 1 {
		text += fmt.Sprintf(" (%d such lines, up to line %d)", len(l.lines), l.lines[len(l.lines)-1].Number)
	}
	return text
}

// IdleLines returns the idle lines in the files that are in force.
func (p *Proxy) IdleLines(v *state.View) []IdleLines {
	return idleLinesOf(v, func(s *state.Service, line state.Restriction) *linefile.Contents {
		if f := p.frontend(s.Name); f != nil {
			return f.policy.ContentsOf(line)
		}
		return nil
	})
}

// AddedIdleLines reads the files of after, and returns those of their idle lines that no file of before has.
// before may be nil. Both need their Files. A file that cannot be read has no such lines.
func AddedIdleLines(before, after *state.View) (added []IdleLines) {
	load := func(s *state.Service, line state.Restriction) *linefile.Contents {
		contents, _ := lineFileKeyOf(s.Files, line).load()
		return contents
	}
	all := idleLinesOf(after, load)
	if len(all) == 0 || before == nil {
		return all
	}
	known := map[[32]byte]bool{}
	for _, file := range idleLinesOf(before, load) {
		for _, line := range file.lines {
			known[line.ID] = true
		}
	}
	for _, file := range all {
		file.lines = slices.DeleteFunc(file.lines, func(line linefile.IdleLine) bool { return known[line.ID] })
		if len(file.lines) > 0 {
			added = append(added, file)
		}
	}
	return added
}

// idleLinesOf asks for the contents of each file of keys or texts once. They may be nil.
func idleLinesOf(v *state.View, contentsOf func(*state.Service, state.Restriction) *linefile.Contents) (all []IdleLines) {
	seen := map[lineFileKey]bool{}
	for _, s := range v.Services {
		for _, line := range s.Restrictions {
			key := lineFileKeyOf(nil, line)
			if line.File() == "" || key.kind == linefile.Users || seen[key] {
				continue
			}
			seen[key] = true
			if contents := contentsOf(s, line); contents != nil && len(contents.Idle) > 0 {
				all = append(all, IdleLines{Service: s.Name, Line: line, lines: contents.Idle})
			}
		}
	}
	return all
}
