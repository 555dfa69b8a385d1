package preflight

import (
	"errors"
	"fmt"
	"slices"

	"pen/internal/config"
	"pen/proxy"
	"pen/state"
)

// lineFileProblems checks the files of `path` and `auth`. A running process ignores one that it uses already,
// and that has only become unreadable.
func lineFileProblems(c *subject, s *state.Service) (all []config.Problem) {
	for i, r := range s.Restrictions {
		if r.File() == "" || readsFileOf(s.Restrictions[:i], r) {
			continue
		}
		switch n, err := c.checkLineFile(s, r); {
		case err == nil && n == 0:
			all = append(all, config.Problem{Keyword: r.Subject(), Err: emptyFileError(r), Warning: true})
		case err != nil && (c.running == nil || !c.running.NotReadable(err) || !c.running.hasFileOf(s, r)):
			all = append(all, problem(r.Subject(), err)...)
		}
	}
	return all
}

// idleLineProblems reports the lines of keys and texts that match no client. Only --check refuses them here,
// since a file that was in force must load whole. For a change, see CheckAddedLines.
func idleLineProblems(c *subject) (all []config.Problem) {
	for _, idle := range proxy.AddedIdleLines(nil, c.view) {
		all = append(all, config.Problem{Service: idle.Service, Keyword: idle.Line.Subject(), Err: idle, Warning: isForUpgrade()})
	}
	return all
}

// CheckAddedLines returns an error if a change brings a line of keys or texts into force that matches no client.
// Both settings need their Files.
func CheckAddedLines(before, after *state.View) error {
	var errs []error
	for _, idle := range proxy.AddedIdleLines(before, after) {
		errs = append(errs, idle)
	}
	return errors.Join(errs...)
}

// lineFile identifies the file of a line, and the purpose for which it is read.
type lineFile struct {
	stored *state.Files
	name   string
	kind   state.RestrictionKind
}

type checkedLineFile struct {
	entries int
	err     error
}

// checkLineFile is proxy.CheckLineFile for a line of the service.
func (s *subject) checkLineFile(service *state.Service, r state.Restriction) (int, error) {
	checked := s.lineFiles.of(lineFile{service.Files, r.File(), r.Kind}, func() (c checkedLineFile) {
		c.entries, c.err = proxy.CheckLineFile(service.Files, r)
		return c
	})
	return checked.entries, checked.err
}

func emptyFileError(r state.Restriction) error {
	switch r.Kind {
	case state.RestrictBasic:
		return fmt.Errorf("auth basic: %s has no users, so nobody is admitted", r.File())
	case state.RestrictBearer:
		return fmt.Errorf("auth bearer: %s has no keys, so nobody is admitted", r.File())
	}
	return fmt.Errorf("if header: %s has no texts, so the line applies to nobody", r.File())
}

// readsFileOf reports whether one of the lines reads the file of r for the same purpose.
func readsFileOf(lines state.Restrictions, r state.Restriction) bool {
	return slices.ContainsFunc(lines, func(other state.Restriction) bool { return other.File() == r.File() && other.Kind == r.Kind })
}

// changedLineFiles checks only the files that a change adds to the lines of s, so that a damaged file that
// is already in use blocks no command.
func changedLineFiles(c *subject, s *state.Service) []config.Problem {
	changed := *s
	changed.Restrictions = slices.DeleteFunc(slices.Clone(s.Restrictions), func(r state.Restriction) bool {
		return c.running.hasFileOf(s, r)
	})
	return lineFileProblems(c, &changed)
}

// hasFileOf reports whether the process already uses the file of r, a line of s.
func (p *Process) hasFileOf(s *state.Service, r state.Restriction) bool {
	old := p.View.Service(s.Name)
	return old != nil && (!state.IsStored(r.File()) || old.Files == s.Files) && readsFileOf(old.Restrictions, r)
}
