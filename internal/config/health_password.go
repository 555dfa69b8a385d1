package config

import (
	"fmt"
	"iter"
	"os"
	"slices"

	"pen/internal/base/textfmt"
	"pen/state"
)

// A health check sends its password to a server, in some protocols as clear text. A user who could
// choose the file could read any file, and one who could choose the server could read the password. So
// a password is only used with the file and server that the node's own file names (Local.PasswordUses),
// and `write` refuses to save other combinations. The keys of ACME follow the same rules.

func passwordFileKeyword(o state.Option, help string) Keyword {
	k := fileKeyword(o, "FILE", help)
	k.namesPassword = true
	k.check = func(s *Statement) *Error {
		if s.Context == InControl && len(s.Args) > 0 {
			return passwordFileRefused(s)
		}
		return nil
	}
	return k
}

func passwordFileRefused(s *Statement) *Error {
	return &Error{Pos: s.Pos, What: s.Keyword.Name + " can only be set in the configuration file: edit it and reload"}
}

// allowPasswords records the uses of passwords if the plan comes from the node's own file. A file that
// is included later may only name password files that are already in use, as a file saved by `write`
// does.
func (p *Plan) allowPasswords(from Planner, statements []Statement) (errs Errors) {
	switch {
	case from.Rebuild:
	case from.Running:
		for i := range statements {
			s := &statements[i]
			if s.Keyword.namesPassword && len(s.Args) > 0 &&
				!slices.ContainsFunc(p.Local.PasswordUses, func(u state.PasswordUse) bool { return u.File == s.file() }) {
				errs = append(errs, passwordFileRefused(s))
			}
		}
	default:
		p.Local.PasswordUses = p.View.Global.ACME.KeyUses()
		for _, use := range passwordUses(p.View) {
			p.Local.PasswordUses = append(p.Local.PasswordUses, use)
		}
	}
	return errs
}

// checkPasswordUses returns an error if a file with the settings of v would send a password to more
// places than the node's own file does.
func (l *Local) checkPasswordUses(v *state.View) error {
	for s, use := range passwordUses(v) {
		if !slices.Contains(l.PasswordUses, use) {
			return fmt.Errorf("the password in %s would go to %s port %d (health %s), which this node's file does not say: edit the file and reload, or undo that change",
				use.File, textfmt.Printable(use.Host), use.Port, s.Health.Check)
		}
	}
	for _, use := range v.Global.ACME.KeyUses() {
		if !slices.Contains(l.PasswordUses, use) {
			return fmt.Errorf("the key in %s would be used with %s port %d, which this node's file does not say: edit the file and reload, or undo that change",
				use.File, textfmt.Printable(use.Host), use.Port)
		}
	}
	return nil
}

// IsPasswordFile reports whether name is, under any of its paths, the password file of a check or a
// key file of ACME.
func (l *Local) IsPasswordFile(name string) bool {
	named, err := os.Stat(name)
	same := func(file string) bool {
		secret, err := os.Stat(file)
		return err == nil && os.SameFile(named, secret)
	}
	return err == nil &&
		(same(l.Tracking.PasswordFile) ||
			slices.ContainsFunc(l.PasswordUses, func(u state.PasswordUse) bool { return same(u.File) }))
}

// passwordUses yields the use of a password for each server that has one, with its service.
func passwordUses(v *state.View) iter.Seq2[*state.Service, state.PasswordUse] {
	return func(yield func(*state.Service, state.PasswordUse) bool) {
		for _, s := range v.Services {
			servers := []*state.Server{s.Abuse, s.Emergency}
			for i := range s.Servers {
				servers = append(servers, s.Configuration(i))
			}
			for _, d := range s.Discoveries.Sorted() {
				servers = append(servers, d.Server())
			}
			for _, server := range servers {
				if server == nil || server.IP.IsUnspecified() {
					continue
				}
				if use, ok := s.PasswordUse(server); ok && !yield(s, use) {
					return
				}
			}
		}
	}
}
