package checks

import (
	"fmt"

	"pen/internal/config"
	"pen/state"
)

// position identifies a setting. checkRun.positions maps it to the last statement that set it.
type position struct {
	service, word string
	index         int
}

// positionOf returns the position of the setting that a statement is about. All servers of a service count as one.
func positionOf(s *config.Statement) position {
	if s.Keyword.Name == "acl" && len(s.Args) > 0 {
		return listPosition(s.List())
	}
	p := position{word: s.Subject()}
	if s.Keyword.PerService {
		p.service = s.Service
	}
	return p
}

// listPosition returns the key of an access list in checkRun.positions.
func listPosition(l state.List) position {
	if l.Name != "" {
		return position{word: "acl " + l.Name}
	}
	return position{word: "acl", index: l.Number}
}

// positionsOf returns the value of checkRun.positions.
func positionsOf(statements []config.Statement, v *state.View) map[position]config.Pos {
	all, seen := map[position]config.Pos{}, map[string]int{}
	called := map[string]int{} // servers by service and name
	for _, s := range statements {
		p := positionOf(&s)
		switch {
		case p.word == "server" && len(s.Args) > 0:
			p.index = s.Args[0].Int
			if i, found := called[p.service+" "+s.Args[0].Text]; found {
				p.index = i
			} else if service := config.ServiceOrEmpty(v, s.Service); s.Args[0].IsName() {
				p.index = service.Numbers.Of(service.FindServer(s.Args[0].Text))
			}
			for i := 1; i+1 < len(s.Args); i += 2 {
				if s.Args[i].Text == "name" {
					called[p.service+" "+s.Args[i+1].Text] = p.index
				}
			}
		case s.Keyword.Name == "header":
			all[position{p.service, "header", 0}] = s.Pos // for findings about all header rules of the service
		case s.Keyword.Repeatable && p.word == s.Keyword.Name:
			p.index = seen[p.word]
			seen[p.word]++
		}
		all[p] = s.Pos
		for _, spelled := range s.Keyword.StandsFor {
			all[position{p.service, spelled, 0}] = s.Pos
		}
	}
	return all
}

func (c *checkRun) add(severity string, at position, what string, args ...any) {
	if severity == config.SeverityWarning && c.ineffective[at] {
		return
	}
	pos := c.positions[at]
	c.findings = append(c.findings, config.Finding{
		File:     pos.File,
		Line:     pos.Line,
		Column:   pos.Column,
		Severity: severity,
		What:     config.InService(at.service, fmt.Sprintf(what, args...)),
	})
}

func (c *checkRun) errorf(at position, what string, args ...any) {
	c.add(config.SeverityError, at, what, args...)
}

func (c *checkRun) warnf(at position, what string, args ...any) {
	c.add(config.SeverityWarning, at, what, args...)
}

// warnOfLinef warns of a line's own words, whatever the line sets.
func (c *checkRun) warnOfLinef(line *config.Statement, what string, args ...any) {
	c.findings = append(c.findings, c.finding(false, line.Pos, fmt.Sprintf(what, args...)))
}

// refusef adds a strict finding about a setting, unless the setting is idle and so has one already. The
// text must give the remedy. It must stay the same while the fault does, since that is how a command or a
// `replace` is found to add none.
func (c *checkRun) refusef(at position, what string, args ...any) {
	if !c.ineffective[at] {
		f := c.finding(true, c.positions[at], config.InService(at.service, fmt.Sprintf(what, args...)))
		c.findings = append(c.findings, f)
	}
}

// reportf is refusef if strict is set, and else warnf.
func (c *checkRun) reportf(strict bool, at position, what string, args ...any) {
	if strict {
		c.refusef(at, what, args...)
	} else {
		c.warnf(at, what, args...)
	}
}

// idlef reports a setting that another one cancels. That is a fault only of a line or command of the service
// itself, since a service may override `defaults`, and commands change one setting at a time.
func (c *checkRun) idlef(at position, what string, args ...any) {
	if c.ineffective[at] {
		return
	}
	line := c.writerOf(at)
	f := c.finding(line != nil && !line.Inherited, c.positions[at], config.InService(at.service, fmt.Sprintf(what, args...)))
	f.Idle = true
	c.findings = append(c.findings, f)
}

// mismatchf reports settings that do not fit the servers of their service. With strict, that is a fault of a
// file. It is never one of a command or of the running settings, whose servers come and go.
func (c *checkRun) mismatchf(strict bool, at position, what string, args ...any) {
	if c.ineffective[at] {
		return
	}
	line := c.writerOf(at)
	inFile := line != nil && line.Context != config.InControl
	f := c.finding(strict && inFile, c.positions[at], config.InService(at.service, fmt.Sprintf(what, args...)))
	f.OfServers = true
	c.findings = append(c.findings, f)
}

// writerOf returns the statement with which an operator has made a setting; nil if there is none.
func (c *checkRun) writerOf(at position) *config.Statement {
	if pos, isSet := c.positions[at]; isSet {
		return c.writers[pos]
	}
	return nil
}

// writersOf returns the value of checkRun.writers. A file of `write` only records what commands have left.
func writersOf(statements []config.Statement) map[config.Pos]*config.Statement {
	all := map[config.Pos]*config.Statement{}
	for i := range statements {
		if s := &statements[i]; !s.Generated {
			all[s.Pos] = s
		}
	}
	return all
}

// finding returns a warning or, with strict, a fault that refuses new text. What the classic pen accepts
// is never refused.
func (c *checkRun) finding(strict bool, at config.Pos, what string) config.Finding {
	if strict && !c.classic {
		return c.fault(at, what)
	}
	return config.Finding{File: at.File, Line: at.Line, Column: at.Column, Severity: config.SeverityWarning, What: what}
}

// fault returns a strict finding, even for what the classic pen accepts.
func (c *checkRun) fault(at config.Pos, what string) config.Finding {
	f := config.Finding{File: at.File, Line: at.Line, Column: at.Column, Severity: config.SeverityError, What: what, Strict: true}
	if c.saved[at.File] {
		f.Severity = config.SeverityWarning
	}
	return f
}

// savedFiles returns the value of checkRun.saved.
func savedFiles(statements []config.Statement) map[string]bool {
	if !config.Saved(statements) {
		return nil
	}
	files := map[string]bool{"": true}
	for i := range statements {
		if statements[i].Generated {
			files[statements[i].Pos.File] = true
		}
	}
	return files
}

// mentions reports whether any statement set the setting.
func (c *checkRun) mentions(at position) bool { _, explicit := c.positions[at]; return explicit }

// addIdleGuard reports a line that is meant to refuse clients, and does not.
func (c *checkRun) addIdleGuard(at config.Pos, what string) {
	c.findings = append(c.findings, c.finding(true, at, what))
}

// refuseWordsf is refusef for a mistake in a line's own words. It also applies to an idle line, since a
// command can put that into effect without repeating it.
func (c *checkRun) refuseWordsf(at position, what string, args ...any) {
	c.findings = append(c.findings, c.finding(true, c.positions[at], config.InService(at.service, fmt.Sprintf(what, args...))))
}
